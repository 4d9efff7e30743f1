/**
 * One table of scenes for the JavaScript client, the Python client and `hp-p2p client`. Each plays every scene against a
 * real node, through proxies of its own, and all must see the same.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { HotPocketClientError } from '../../src/client/errors.ts'
import { HotPocketClient } from '../../src/client/node.ts'
import { callCli } from '../helpers/call-cli.ts'
import { runCli } from '../helpers/cli.ts'
import { type Call, COMMAND_USER, JAVASCRIPT_USER, type Seen, startPythonUser } from '../helpers/client-users.ts'
import { startCounters } from '../helpers/counter-cluster.ts'
import { type Faults, openFaultyProxy, type StreamMessage } from '../helpers/faulty-proxy.ts'
import { NEEDS_PYTHON } from '../helpers/needs.ts'
import { findFreePort } from '../helpers/ports.ts'

const cluster = await startCounters(
  { nodes: 1, config: { binsettings: ['resident=true', 'budget=60000'], exectimeout: 300_000 } },
  'scenes.mjs'
)
const node = cluster.node(0)
const network = (await node.waitFor('its status', () => true)).fullNetworkId as string
const DEAD_URL = `ws://127.0.0.1:${await findFreePort()}`
const USERS = [JAVASCRIPT_USER, COMMAND_USER, ...(NEEDS_PYTHON.skip ? [] : [startPythonUser()])]

const askNode = (verb: Call['verb'], message: string) => JAVASCRIPT_USER.call({ verb, message, urls: [node.userUrl] })
for (let count = 0; count < 3; count++) await askNode('request', 'add news')

interface Scene extends Omit<Call, 'urls'> {
  /** The client's addresses. The default is one proxy without faults. */
  nodes?: (Faults | 'dead')[]
  /** Spells the address of a proxy. */
  address?(port: number): string
  sees: Seen
  /** For `add`: how often the request has run in the end. */
  runs?: number
}

const proxyTo = (faults: Faults = {}) => openFaultyProxy(node.ports.pubport, faults)
const text = (text: string): Seen => ({ kind: 'text', text })
const json = (text: string): Seen => ({ kind: 'json', text })
const failure = (code: string, effect: Seen['effect'] = 'none'): Seen => ({ code, effect })
const hexOf = (text: string) => Buffer.from(text).toString('hex')

const READ = { verb: 'read', message: 'answer digits', sees: text('12') } as const
const ADD = { verb: 'request', message: 'add', sees: json('1'), runs: 1 } as const
const FOLLOW = { verb: 'follow', message: 'news', cursor: '0', count: 3 } as const
const ALL_EVENTS = ['event 1', 'event 2', 'event 3']
const NO_ADDRESS = { ...READ, sees: failure('connect_failed') }

const ADDRESSES: Record<string, Scene> = {
  'http://': { ...READ, address: (port) => `http://127.0.0.1:${port}` },
  'capital letters': { ...READ, address: (port) => `WS://LOCALHOST:${port}` },
  'a slash at the end': { ...READ, address: (port) => `http://localhost:${port}/` },
  'the path of the API': { ...READ, address: (port) => `ws://127.0.0.1:${port}/v1/` },
  'spaces and a line end': { ...READ, address: (port) => ` ws://127.0.0.1:${port} \r\n` },
  'a query and a fragment': { ...READ, address: (port) => `http://127.0.0.1:${port}/?from=mail#top` },
  "a proxy's path": { ...READ, nodes: [{ prefix: '/b%C3%BCro' }], address: (port) => `http://127.0.0.1:${port}/büro/` },
  "a proxy's path that ends like the API's": {
    ...READ,
    nodes: [{ prefix: '/shop/v1' }],
    address: (port) => `http://127.0.0.1:${port}/shop/v1`
  },
  "a proxy's login": {
    ...READ,
    nodes: [{ login: 'ann:p@ss:ä' }],
    address: (port) => `ws://ann:p%40ss:ä@127.0.0.1:${port}`
  },
  'no scheme': { ...NO_ADDRESS, address: (port) => `localhost:${port}` },
  'another scheme': { ...NO_ADDRESS, address: (port) => `ftp://127.0.0.1:${port}` },
  'a port that is no number': { ...NO_ADDRESS, address: (port) => `ws://127.0.0.1:${port}x` },
  'TLS at a plain port': { ...NO_ADDRESS, address: (port) => `https://127.0.0.1:${port}` },
  'nobody listens': { ...NO_ADDRESS, nodes: ['dead'] },
  'a proxy demands a login': { ...NO_ADDRESS, nodes: [{ status: 401 }] },
  "a network's id as it is pasted": { ...ADD, network: ` ${network.toUpperCase()}\n` },
  'the id of another network': {
    ...ADD,
    network: 'ab'.repeat(32) + network.slice(64),
    sees: failure('wrong_network'),
    runs: 0
  }
}

const ANSWERS: Record<string, Seen> = {
  'answer text': text('Grüße, 世界'),
  'answer empty': text(''),
  'answer lines': text('\ufeffone\ntwo'),
  'answer digits': text('12'),
  'answer json': json('{"list":[1.5,true,null],"name":"Müller"}'),
  'answer large': json('[12345678901234567890,-9007199254740993]'),
  'answer nothing': json('null'),
  'answer bytes': { kind: 'bytes', text: '0x00ff0a1e' },
  'Müller & 50% + \\n\n"?"': text(`got ${hexOf('Müller & 50% + \\n\n"?"')}`),
  refuse: failure('contract_error')
}

function file(name: string, type: string, hex: string, times = 1): [string, Scene] {
  const message = `file ${JSON.stringify({ name, type, hex, times })}`
  return [name, { verb: 'download', message, sees: { file: { name, type, hex: hex.repeat(times) } } }]
}

const FILES = Object.fromEntries([
  file('invoice.json', 'application/json', hexOf('{"total": 12345678901234567.10, "vat": 1.10}')),
  file('lines.json', 'application/json', hexOf('{"line": 1}\n{"line": 2}\n')),
  file('page.html', 'text/html', hexOf('<p>Hello')),
  file('Grüße "1"; 5%.txt', 'text/plain', hexOf('\ufeffone\r\n')),
  file('latin1.csv', 'text/csv', '4dfc6c6c6572'),
  file('empty.pdf', 'application/pdf', ''),
  file('answer.bin', 'application/octet-stream', '00ff'),
  file('two parts.png', 'image/png', '89001e0a5c0102030405', 110_000)
])

const lie = (status: string, code: string, more = {}): Faults => ({
  outcome: { status, code, reason: 'why', ...more } as NonNullable<Faults['outcome']>
})

const ERRORS: Record<string, Scene> = {
  'a request is refused': { ...ADD, nodes: [lie('refused', 'too_large')], sees: failure('input_refused'), runs: 0 },
  'a request expires': { ...ADD, nodes: [lie('not_executed', 'expired')], sees: failure('no_effect'), runs: 0 },
  'its ledger fails': {
    ...ADD,
    nodes: [lie('not_executed', 'failed', { seq: 2 })],
    sees: failure('no_effect'),
    runs: 0
  },
  'its answer is dropped': {
    ...ADD,
    nodes: [lie('unknown', 'answers_dropped', { seq: 2 })],
    sees: failure('answer_dropped', 'executed'),
    runs: 0
  },
  'its answer never comes': {
    ...ADD,
    nodes: [{ call: 'stall the answer' }],
    timeoutS: 8,
    sees: failure('timeout', 'unknown')
  },
  'a node serves no reads': { ...READ, nodes: [{ readError: 'off' }], sees: failure('unsupported') },
  'a read fails': { ...READ, nodes: [{ readError: 'failed' }], sees: failure('read_failed') },
  'a node lacks the state': { ...READ, nodes: [{ readError: 'unavailable' }], timeoutS: 8, sees: failure('busy') },
  'a node reports bytes that were never sent': {
    ...READ,
    nodes: [{ call: 'report' }],
    timeoutS: 8,
    sees: failure('timeout')
  }
}

const FORGER: Faults = { forge: ['Gr', 'Br'] }
const CUT_OFF = { ageMs: 90_000 }
const STALE_READ = { ...READ, acceptsStale: true, sees: { ...READ.sees, ...CUT_OFF } }
const REFUSED_READ: Scene = { ...READ, timeoutS: 3, sees: { code: 'busy', effect: 'none' } }

const FAILOVER: Record<string, Scene> = {
  'the first node is dead': { ...ADD, nodes: ['dead', {}] },
  'its proxy has lost it': { ...ADD, nodes: [{ status: 502 }, {}] },
  'a request is cut': { ...ADD, nodes: [{ call: 'cut' }, {}] },
  'its answer is cut': { ...ADD, nodes: [{ call: 'cut the answer' }, {}] },
  'its answer stalls': { ...ADD, nodes: [{ call: 'stall the answer' }, {}] },
  'a node is catching up': { ...ADD, nodes: [lie('refused', 'catching_up'), {}] },
  'a node has forgotten the request': { ...ADD, nodes: [lie('unknown', 'forgotten'), {}] },
  'a node lags': { ...ADD, nodes: [{ lagMs: 200 }] },
  'a read is cut': { ...READ, nodes: [{ call: 'cut the answer' }, {}] },
  'a read stalls behind false reports': { ...READ, nodes: [{ call: 'report' }, {}] },
  'the first node lacks the state': { ...READ, nodes: [{ readError: 'unavailable' }, {}] },
  'the first node is cut off': {
    verb: 'read',
    message: 'answer text',
    nodes: [{ ...CUT_OFF, ...FORGER }, {}],
    sees: text('Grüße, 世界')
  },
  'the only node is cut off': { ...REFUSED_READ, nodes: [CUT_OFF] },
  'one is cut off, and the other dead': { ...REFUSED_READ, nodes: [CUT_OFF, 'dead'] },
  'stale data of the only node is accepted': { ...STALE_READ, nodes: [CUT_OFF] },
  'stale data is accepted, and all nodes are cut off': { ...STALE_READ, nodes: [CUT_OFF, CUT_OFF, CUT_OFF] },
  'stale data is accepted, and the other node is dead': { ...STALE_READ, nodes: [CUT_OFF, 'dead'] },
  'stale data is accepted, and the other node lacks the state': {
    ...STALE_READ,
    nodes: [CUT_OFF, { readError: 'unavailable' }]
  }
}

const BEHIND = { type: 'behind', reason: 'why' }
/** A node begins each stream with its position, so that subscribing again seems to succeed. */
const stuckBefore = ({ seq }: StreamMessage) => ({ type: 'progress', isLive: false, cursor: `${Number(seq) - 1}` })
const gapFor = ({ cursor }: StreamMessage) => ({ type: 'gap', code: 'pruned', reason: 'why', cursor })
const atSecond = (edit: NonNullable<Faults['event']>): Faults => ({
  event: (event) => (event.value === 2 ? edit(event) : [event])
})
const following = (nodes: Faults[], heard = ALL_EVENTS): Scene => ({ ...FOLLOW, nodes, sees: { heard } })
const NO_EVENTS: Faults = { subscribeError: { code: 'off', reason: 'why', isFinal: false } }

const SUBSCRIPTIONS: Record<string, Scene> = {
  'a prefix': { ...following([{}]), message: 'ne*' },
  'the stream is cut after an event': following([atSecond((event) => [event, 'cut'])]),
  'the first node always cuts it': following([atSecond((event) => [stuckBefore(event), 'cut']), {}]),
  'an event comes twice': following([atSecond((event) => [event, event])]),
  'an event is malformed': following([atSecond(() => [{ type: 'event' }]), {}]),
  'a message is of a later release': following([atSecond((event) => [{ type: 'new' }, event])]),
  'the first node is behind': following([atSecond((event) => [stuckBefore(event), BEHIND, 'stall']), {}]),
  'the only node is behind': following(
    [atSecond((event) => [BEHIND, event])],
    ['event 1', 'behind', 'event 2', 'event 3']
  ),
  'the first node has a gap': following([atSecond((event) => [gapFor(event)]), {}]),
  'all nodes have the gap': {
    ...following(Array(2).fill(atSecond((event) => [gapFor(event)])), ['event 1', 'gap', 'event 3']),
    count: 2
  },
  'the first node serves no events': following([NO_EVENTS, {}]),
  'no node serves events': { ...FOLLOW, nodes: [NO_EVENTS], sees: { heard: [], ...failure('unsupported') } },
  'the contract refuses the read': {
    verb: 'follow',
    message: 'news',
    read: 'refuse',
    sees: { heard: [], ...failure('contract_error') }
  }
}

const answersTo = (verb: Call['verb']): Record<string, Scene> =>
  Object.fromEntries(
    Object.entries(ANSWERS).map(([message, sees]) => [JSON.stringify(message), { verb, message, sees }])
  )

const TABLE = {
  addresses: ADDRESSES,
  'answers to requests': answersTo('request'),
  'answers to reads': answersTo('read'),
  files: FILES,
  errors: ERRORS,
  failover: FAILOVER,
  subscriptions: SUBSCRIPTIONS
}

let counters = 0

async function play({ nodes = [{}], address, sees: _, runs, ...call }: Scene, user: (typeof USERS)[number]) {
  const proxies = await Promise.all(nodes.map((faults) => (faults === 'dead' ? null : proxyTo(faults))))
  const urls = proxies.map((proxy) => (proxy === null ? DEAD_URL : (address?.(proxy.port) ?? proxy.url)))
  const counter = `counter${counters++}`
  const message = runs === undefined ? call.message : `add ${counter}`
  const { ticket, ...seen } = await user.call({ ...call, message, urls })
  // A ticket must lead to the answer, and must not run its request again.
  if (ticket !== undefined)
    expect(await user.call({ verb: 'outcome', message: ticket, urls: [node.userUrl] })).toMatchObject({ text: '1' })
  return { ...seen, ...(runs !== undefined && { runs: Number((await askNode('request', `get ${counter}`)).text) }) }
}

describe.for(Object.entries(TABLE))('%s', ([, scenes]) => {
  it.for(Object.entries(scenes))('all clients see the same: %s', async ([, scene]) => {
    const { sees, runs } = scene
    const seen = await Promise.all(USERS.map(async (user) => [user.name, await play(scene, user)]))
    const expected = USERS.map(({ name, lacks }) => [
      name,
      { ...sees, runs, ...Object.fromEntries(lacks.map((key) => [key, undefined])) }
    ])
    expect(Object.fromEntries(seen)).toEqual(Object.fromEntries(expected))
  })
})

it('a read that is slow at every node neither starts again nor costs the connection', async () => {
  const proxies = [await proxyTo({ readLagMs: 700 }), await proxyTo({ call: 'stall' })]
  const client = await HotPocketClient.connect(
    proxies.map(({ url }) => url),
    { patienceMs: 50 }
  )
  const { challenge } = client
  try {
    expect([await client.read('answer digits'), client.challenge, proxies[0]?.calls]).toEqual(['12', challenge, 1])
  } finally {
    await client.close()
  }
})

describe('the command', () => {
  const command = (urls: string[], ...args: string[]) => callCli(['client', ...urls, '--timeout', '60', ...args])
  const urlsOf = (...nodes: Faults[]) => Promise.all(nodes.map(async (faults) => (await proxyTo(faults)).url))

  it('names reads, events and links as unproven if it knows the network, and nothing else', async () => {
    const ask = async (...args: string[]) => command(await urlsOf({}), '--json', ...args)
    for (const args of [
      ['--read', 'answer text'],
      ['--subscribe', 'news', '--cursor', '0', '--count', '1']
    ]) {
      const { code, stdout, stderr } = await ask('--network', network, ...args)
      expect([code, JSON.parse(stdout).proven, stderr]).toEqual([0, false, expect.stringContaining('unproven')])
      expect(await ask(...args)).toMatchObject({ stderr: '', stdout: expect.not.stringContaining('proven') })
    }
    expect((await ask('--network', network, '--link', 'x')).stderr).toContain('unproven')
    expect(await ask('--network', network, '--request', 'answer text')).toMatchObject({ code: 0, stderr: '' })
  })

  it('leaves the receipt alone in a rerun that its ticket stops, and no ticket if it sends nothing', async () => {
    const [ticket, receipt] = [join(cluster.dir, 'pay.ticket'), join(cluster.dir, 'pay.json')]
    const pay = (to: string) => command([node.userUrl], '--request', 'answer text', '--ticket', ticket, '--receipt', to)
    expect([(await pay(join(cluster.dir, 'missing', 'pay.json'))).code, existsSync(ticket)]).toEqual([1, false])
    expect((await pay(receipt)).code).toBe(0)
    const saved = readFileSync(receipt, 'utf8')
    expect(await pay(receipt)).toMatchObject({ code: 3, stderr: expect.stringContaining('nothing was sent') })
    expect([readFileSync(receipt, 'utf8'), existsSync(`${receipt}.1`)]).toEqual([saved, false])
  })

  it('names --download beside the description of a file', async () => {
    const { stdout, stderr } = await command(await urlsOf({}), '--read', file('a.txt', 'text/plain', '61')[1].message)
    expect(JSON.parse(stdout)).toEqual({ name: 'a.txt', type: 'text/plain', size: 1 })
    expect(stderr).toContain('--download')
  })

  it('prints with --agree only what that many nodes say', async () => {
    const urls = await urlsOf(FORGER, { lagMs: 50 }, { lagMs: 50 })
    expect(await command(urls, '--read', 'answer text')).toMatchObject({ stdout: 'Brüße, 世界\n' })
    for (const flag of ['--read', '--request'])
      expect(await command(urls, '--agree', '2', flag, 'answer text')).toMatchObject({
        code: 0,
        stdout: 'Grüße, 世界\n'
      })
    expect(await command(urls, '--agree', '3', '--network', network, '--read', 'answer text')).toMatchObject({
      code: 1,
      stdout: '',
      stderr: expect.stringContaining('fewer than 3 nodes gave the same answer')
    })
    // The request has run, so a script must not repeat it.
    expect(await command(urls, '--agree', '3', '--request', 'answer text')).toMatchObject({ code: 3, stdout: '' })
  })

  it('lets nodes that are cut off agree only if the others do not suffice', async () => {
    const old = { ...FORGER, ...CUT_OFF }
    const ask = async (...nodes: Faults[]) =>
      command(await urlsOf(...nodes), '--agree', '2', '--read', 'answer text', '--stale')
    expect(await ask(old, old, {}, {})).toMatchObject({ stdout: 'Grüße, 世界\n', stderr: '' })
    expect(await ask(old, old, {})).toMatchObject({
      stdout: 'Brüße, 世界\n',
      stderr: expect.stringMatching(/cut off.*ledger 1.*1 minute 30 seconds old/)
    })
  })

  it('keeps the mark if a slow node agrees with one that is cut off', async () => {
    const urls = await urlsOf(CUT_OFF, { readLagMs: 1500 })
    expect((await command(urls, '--agree', '2', '--read', 'answer text', '--stale')).stderr).toContain('cut off')
  })

  it("shows no proxy's password, but all of a contract's refusal", async () => {
    for (const url of [DEAD_URL, 'https://127.0.0.1:port']) {
      const { stderr } = await command([url.replace('//', '//ann:se@cret@')], '--read', 'a')
      expect(stderr).toContain(url)
      expect(stderr).not.toContain('cret')
    }
    expect(new HotPocketClientError('contract_error', 'no ws://ann@host').message).toBe('no ws://ann@host')
  })

  it('refuses an --agree that would mean less than it says', async () => {
    const { url, port } = await proxyTo()
    for (const [urls, words, ...args] of [
      [[url], 'at least 2 nodes', '--read', 'a'],
      [[url, `http://127.0.0.1:${port}/v1/`], 'named twice', '--read', 'a'],
      [[url, `ws://localhost:${port}`], 'named twice', '--read', 'a'],
      [['ws://localhost.:1', 'wss://localhost:1'], 'named twice', '--read', 'a'],
      [[url, DEAD_URL], '--agree needs', '--subscribe', 'news', '--read', 'a'],
      [[url, DEAD_URL], '--agree needs', '--send', 'a']
    ] as [string[], string, ...string[]][])
      expect(await command(urls, '--agree', '2', ...args)).toMatchObject({
        code: 2,
        stderr: expect.stringContaining(words)
      })
  })

  it.for([[], ['--network', network]])('gives each line one line with its answer %#', async (flags) => {
    const args = ['client', DEAD_URL, node.userUrl, '--lines', '--timeout', '60', ...flags]
    const input = 'refuse\nanswer nothing\nanswer empty\nanswer digits\n\nrefuse twice\nanswer lines\nanswer undefined'
    expect(await runCli(args, undefined, input)).toEqual({
      code: 3,
      stdout: ['error: no', 'null', '', '12', '', 'error: "no\\nerror: no"', '"\ufeffone\\ntwo"', 'null', ''].join(
        '\n'
      ),
      stderr: 'hp-p2p: the contract refused 2 of 7 lines; do not repeat the 5 done\n'
    })
  })
})
