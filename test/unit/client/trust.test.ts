import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { WebSocket } from 'ws'
import { openBatch } from '../../../src/base/codec/index.ts'
import { decodeRequestBatch } from '../../../src/base/codec/request-batch.ts'
import { taggedHash } from '../../../src/base/crypto/index.ts'
import {
  ANSWER_DOMAIN,
  type ConfirmationHead,
  QUESTION_AT,
  QUESTION_DOMAIN,
  statementBytes
} from '../../../src/base/model/confirmation.ts'
import { formatNetworkId, prefixOf } from '../../../src/base/model/network-id.ts'
import { CLOCK_ID, signedBytesOf } from '../../../src/base/model/no-effect-proof.ts'
import {
  type ClientOptions,
  type HotPocketClient,
  QuorumClient,
  type SubscribeOptions
} from '../../../src/client/node.ts'
import { findWeakestSigners } from '../../../src/client/receipts/trust.ts'
import { refusalOf } from '../../../src/users/confirm/service/answer-signer.ts'
import { LedgerProofs } from '../../../src/users/requests/service/ledger-proofs.ts'
import { encodeNotice } from '../../../src/users/websocket/protocol.ts'
import { SIGNERS } from '../storage/ledger/chain.ts'
import { type Cheat, Site } from '../users/confirm/rig.ts'
import { configOf, PaperNetwork } from '../users/requests/rig.ts'
import { BUSY, type Carry, connect } from './paper-nodes.ts'

const LIE = 'pay EUR 900'
const DEAD_URL = 'ws://127.0.0.1:1'
const WAIT = { timeout: 20_000 }

const codeOf = (call: Promise<unknown>) => call.catch(({ code }) => code)
const replace = (bytes: Buffer, from: string | RegExp, to: string) =>
  Buffer.from(bytes.toString('latin1').replace(from, to), 'latin1')
const rewriting =
  (from: string | RegExp, to: string): Cheat =>
  async (call, body, ask) =>
    call.answer(replace(await ask(body), from, to))

function editing(edit: (head: ConfirmationHead, question: string, answer: string) => unknown): Cheat {
  return async (call, body, ask) => {
    const reply = await ask(body)
    const end = reply.indexOf('\n')
    const head = JSON.parse(reply.toString('utf8', 0, end))
    edit(
      head,
      taggedHash(QUESTION_DOMAIN, body.subarray(QUESTION_AT)),
      taggedHash(ANSWER_DOMAIN, reply.subarray(end + 1))
    )
    call.answer(Buffer.from(JSON.stringify(head)), reply.subarray(end))
  }
}

/** Opens sockets that add these fields to each JSON message that has the marker. */
const claiming = (marker: string, fields: object) => (url: string) => {
  const socket = new WebSocket(url)
  const emit = socket.emit.bind(socket)
  socket.emit = (name: string, data?: unknown, ...rest: unknown[]) => {
    const isMeant = name === 'message' && String(data).includes(marker)
    return emit(name, isMeant ? JSON.stringify({ ...JSON.parse(String(data)), ...fields }) : data, ...rest)
  }
  return socket
}

async function visit(conduct: Parameters<Site['open']>[1] = {}, options: ClientOptions = {}, site = new Site()) {
  const node = await site.open(0, conduct)
  return { site, node, client: await connect([node], { network: site.network.firstId, trust: [], ...options }) }
}

function idOf({ network }: Site, since: number, signers: typeof SIGNERS): string {
  const prefixes = signers.map(({ publicKey }) => prefixOf(publicKey))
  return formatNetworkId(network.id, { since, needed: Math.min(2, signers.length), prefixes })
}

/** Returns a list that grows by all that the application learns. */
async function listen(client: HotPocketClient, options: SubscribeOptions = {}): Promise<unknown[]> {
  const story: unknown[] = []
  const events = await client.subscribe('news', {
    ...options,
    ...(options.read !== undefined && { onState: (state: unknown) => story.push(state) }),
    onGap: ({ code }) => story.push(code),
    onBehind: () => story.at(-1) === 'behind' || story.push('behind')
  })
  const loop = async () => {
    for await (const { value } of events) story.push(value)
  }
  loop().catch(({ code }) => story.push(`ended with ${code}`))
  return story
}

/** Lets timers run many times as fast, but gives the sockets a turn after each step. */
function hurry(): void {
  const ticker = setInterval(() => vi.advanceTimersByTime(100), 2)
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })
  onTestFinished(() => {
    clearInterval(ticker)
    vi.useRealTimers()
  })
}

describe('a read at an untrusted node', () => {
  it('gives signed answers and refusals, also more than a connection has calls', async () => {
    const { client } = await visit()
    const answers = await Promise.all(Array.from({ length: 300 }, () => client.read('price')))
    expect(new Set(answers)).toEqual(new Set(['price at 1']))
    expect([await codeOf(client.read('no')), client.seenSeq, client.isVerifying]).toEqual(['contract_error', 1, true])
  })

  it.for<[string, Cheat]>([
    ['another answer', rewriting('price at', 'prize at')],
    ['another ledger', rewriting('"1-1000"', '"9-9000"')],
    [
      'too few signatures',
      editing(({ proof: { signatures } }) => signatures.fill('', signatures.findIndex(Boolean) + 1))
    ],
    ['one signature many times', editing(({ proof: { signatures } }) => signatures.fill(signatures.find(Boolean)!))],
    ['garbage', (call) => call.answer(Buffer.from(LIE))],
    ["a refusal in the contract's name", (call) => call.refuse('contract_error', LIE)]
  ])('fails for %s', async ([, confirm]) => {
    const { client } = await visit({ confirm })
    await expect(client.read('price')).rejects.toMatchObject({
      code: 'unproven',
      message: expect.not.stringContaining(LIE)
    })
    expect(client.seenSeq).toBe(0)
  })

  it('needs three signers of five validators', async () => {
    const { client, node } = await visit({}, {}, new Site(new PaperNetwork(configOf(SIGNERS.slice(0, 5)))))
    expect(await client.read('price')).toBe('price at 1')
    node.conduct.confirm = editing(({ proof: { signatures } }) =>
      signatures.splice(signatures.findIndex(Boolean), 1, '')
    )
    expect(await codeOf(client.read('price'))).toBe('unproven')
  })

  it('refuses the answer to an earlier, equal question', async () => {
    let first: Buffer | undefined
    const confirm: Cheat = async (call, body, ask) => {
      first ??= await ask(body)
      call.answer(first)
    }
    const { client } = await visit({ confirm })
    await client.read('price', { after: 1 })
    expect(await codeOf(client.read('price', { after: 1 }))).toBe('unproven')
  })

  it('includes what the client has seen, and so does a subscription', async () => {
    const asked: number[] = []
    const confirm: Cheat = async (call, body, ask) => {
      asked.push(Number(/"after":(\d+)/.exec(body.toString())?.[1]))
      call.answer(await ask(body))
    }
    const { client, site } = await visit({ confirm })
    await client.request('a')
    await client.request('b')
    const stories = Promise.all([listen(client, { read: 'state' }), listen(client), client.read('price')])
    await expect.poll(() => asked, WAIT).toEqual([3, 3, 3])
    site.close('news 1\n')
    site.close()
    const [withState, without] = await stories
    site.close('news 2\n')
    await expect.poll(() => [withState.at(-1), without.at(-1)], WAIT).toEqual([2, 2])
    expect([withState, without]).toEqual([['state at 3', 2], [2]])
  })

  it('is marked if a signer is cut off, which the node can neither remove nor drown out', async () => {
    const { client, site, node } = await visit()
    for (const validator of site.validators.slice(1)) validator.isBehind = true
    const onCutOff = vi.fn()
    await client.read('price', { onCutOff })
    expect(onCutOff).toHaveBeenCalledWith({ seq: 1, ageMs: 1 })
    node.conduct.confirm = editing(({ staleMs }) => staleMs.fill(0))
    expect(await codeOf(client.read('price'))).toBe('unproven')
    node.conduct.confirm = editing(({ cursor, staleMs, proof }, question, answer) => {
      const { id: network, config } = site.network
      const [own, word] = [config.unl.indexOf(site.keys[0]!), 'none' as never]
      staleMs[own] = word
      const signature = site
        .at(0)
        .signer.sign(statementBytes({ network, config, question, cursor, answer, staleMs: word }))
      proof.signatures[own] = Buffer.from(signature).toString('base64')
    })
    expect(await codeOf(client.read('price'))).toBe('unproven')
  })

  it('follows a change of validators, and refuses a proof that hides it', async () => {
    const network = new PaperNetwork(configOf(SIGNERS.slice(0, 2)))
    const founders = network.config.unl
    network.close({ config: configOf(SIGNERS.slice(0, 4)) })
    const site = new Site(network)
    const { client, node } = await visit({}, {}, site)
    expect(await client.read('price')).toBe('price at 1')
    node.conduct.confirm = editing(({ cursor, proof }, question, answer) => {
      const bytes = statementBytes({
        network: network.id,
        config: network.config,
        question,
        cursor,
        answer,
        staleMs: 0
      })
      const sign = (key: string) => Buffer.from(site.at(site.keys.indexOf(key)).signer.sign(bytes)).toString('base64')
      Object.assign(proof, { milestones: [], signatures: founders.map(sign) })
    })
    expect(await codeOf(client.read('price'))).toBe('unproven')
  })

  it('refuses the founders, if the id names later validators', async () => {
    const site = new Site(new PaperNetwork(configOf(SIGNERS.slice(0, 2))))
    const { client } = await visit({}, { network: idOf(site, 1, SIGNERS.slice(1, 5)) }, site)
    expect(await codeOf(client.read('price'))).toBe('unproven')
  })

  it('refuses signatures that the same validators have made in another network', async () => {
    const site = new Site()
    const confirm = editing(({ cursor, proof }, question, answer) => {
      const { config } = site.network
      const bytes = statementBytes({ network: 'f'.repeat(64), config, question, cursor, answer, staleMs: 0 })
      proof.signatures = config.unl.map((key) =>
        Buffer.from(site.at(site.keys.indexOf(key)).signer.sign(bytes)).toString('base64')
      )
    })
    expect(await codeOf((await visit({ confirm }, {}, site)).client.read('price'))).toBe('unproven')
  })

  it('refuses the branch that a recovery gave up', async () => {
    const recoveries = [new PaperNetwork().recover(SIGNERS.slice(0, 2)).hash]
    const openWebSocket = claiming('public_challenge', { recoveries })
    for (const named of [`${recoveries[0]}`, `1:${recoveries[0]}`]) {
      const { client } = await visit({}, { recoveries: [named], openWebSocket })
      expect(await codeOf(client.read('price')), named).toBe('unproven')
    }
    expect(await codeOf(visit({}, { openWebSocket }))).toBe('connect_failed')
  })

  it('needs the validators that the client knows, and asks for more signatures to get them', async () => {
    const readWith = async (known: number) =>
      codeOf((await visit({}, { validators: [SIGNERS[known]!.publicKey] })).client.read('price'))
    expect([await readWith(2), await readWith(6)]).toEqual(['price at 1', 'unproven'])
  })

  it('keeps its connection if the read is at fault, but not if the node only says so', async () => {
    const site = new Site()
    const confirm: Cheat = (call) => call.refuse('failed', '')
    const [first, second] = [await site.open(0, { confirm }), await site.open(1, { confirm })]
    const client = await connect([first, second], { network: site.network.firstId, trust: [] })
    const { challenge } = client
    expect([await codeOf(client.read('price')), client.challenge]).toEqual(['unproven', challenge])
    delete second.conduct.confirm
    expect(await client.read('price')).toBe('price at 1')
    expect(client.url).not.toBe(first.url)
  })

  it('asks for one second opinion on reads that are blamed together', async () => {
    const site = new Site()
    const held: Parameters<Cheat>[0][] = []
    const confirm: Cheat = (call) => {
      if (held.push(call) === 10) for (const each of held) each.refuse('failed', '')
    }
    const nodes = [await site.open(0, { confirm }), await site.open(1)]
    const openWebSocket = vi.fn((url: string) => new WebSocket(url))
    const client = await connect(nodes, { network: site.network.firstId, trust: [], openWebSocket })
    const answers = await Promise.all(Array.from({ length: 10 }, () => client.read('price')))
    expect(new Set(answers)).toEqual(new Set(['price at 1']))
    // The first connection, the second opinion, and the move.
    expect(openWebSocket).toHaveBeenCalledTimes(3)
  })

  it('gets each second opinion from one node, and from another the next time', async () => {
    const site = new Site()
    const confirm: Cheat = (call) => call.refuse('failed', '')
    const nodes = [await site.open(0, { confirm }), await site.open(1, { confirm }), await site.open(2)]
    const client = await connect(nodes, { network: site.network.firstId, trust: [] })
    expect([await codeOf(client.read('price')), await client.read('price')]).toEqual(['unproven', 'price at 1'])
  })

  it.for(['its signal', 'its client'])('ends with %s during a second opinion', async (cause) => {
    const site = new Site()
    const stop = new AbortController()
    const nodes = [
      await site.open(0, { confirm: (call) => call.refuse('failed', '') }),
      await site.open(1, { confirm: () => stop.abort() })
    ]
    const { signal } = stop
    const client = await connect(nodes, {
      network: site.network.firstId,
      trust: [],
      ...(cause === 'its client' && { signal })
    })
    const read = client.read('price', { timeoutMs: WAIT.timeout, ...(cause === 'its signal' && { signal }) })
    expect(await codeOf(read)).toBe('aborted')
  })

  it('names the lack of a proof if it times out in search of another node', async () => {
    const confirm: Cheat = (call) => call.refuse('unavailable', '')
    const { client } = await visit({ confirm }, { trust: [DEAD_URL], minDelayMs: 1e6, maxDelayMs: 1e6 })
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    onTestFinished(() => void vi.useRealTimers())
    const code = codeOf(client.read('price'))
    await new Promise((resolve) => client.on('close', resolve))
    await vi.advanceTimersByTimeAsync(60_000)
    expect(await code).toBe('unproven')
  })

  it('moves past a cheat and an older release', async () => {
    const site = new Site()
    const nodes = [
      await site.open(0, { confirm: rewriting('price', 'prize') }),
      await site.paper.start(),
      await site.open(1)
    ]
    expect(await (await connect(nodes, { network: site.network.firstId, trust: [] })).read('price')).toBe('price at 1')
  })
})

describe('a subscription at an untrusted node', () => {
  it.for<[string, Cheat]>([
    ['alters', rewriting('"value":1', '"value":9')],
    ['omits', rewriting(/\{"type":"event".*\n/, '')],
    ['skips', async (call, body, ask) => call.answer(await ask(replace(body, '1-1000', '2-2000')))],
    ['refuses for good', (call) => call.refuse('contract_error', LIE, { isFinal: true })],
    ['hangs up on', (call) => call.link.close(4000, LIE)]
  ])('says that it is behind while the node %s an event, and then gets it', async ([, cheat]) => {
    hurry()
    const { client, site, node } = await visit({}, { maxDelayMs: 1000 })
    const story = await listen(client)
    node.conduct.confirm = cheat
    site.close('news 1\nother 0\n')
    await expect.poll(() => story, WAIT).toEqual(['behind'])
    delete node.conduct.confirm
    await expect.poll(() => story, WAIT).toEqual(['behind', 1])
  })

  it('gets the events that the stream withholds, and none that it invents', async () => {
    hurry()
    const invented = { type: 'event', topic: 'news', value: LIE, seq: 9, index: 0, timeMs: 9000, cursor: '9-9000' }
    const { client, site } = await visit({
      subscribe: (call) => call.sendPart(Buffer.from(`${JSON.stringify(invented)}\n`))
    })
    const story = await listen(client)
    for (const value of [1, 2, 3]) {
      site.close(`news ${value}\n`)
      await expect.poll(() => story.at(-1), WAIT).toBe(value)
    }
    expect([story, client.seenSeq]).toEqual([[1, 2, 3], 4])
  })

  it('does not begin without a proof, and ends with a signed refusal', async () => {
    const { client, node } = await visit()
    expect(await codeOf(listen(client, { read: 'no' }))).toBe('contract_error')
    let refusals = 0
    const stop = new AbortController()
    node.conduct.confirm = (call) => (refusals++ === 0 ? call.refuse('busy', '') : stop.abort())
    expect(await codeOf(listen(client, { signal: stop.signal }))).toBe('aborted')
  })

  it('reads the state again after a signed gap', async () => {
    const story = await listen((await visit()).client, { read: 'state', cursor: '1-999' })
    await expect.poll(() => story, WAIT).toEqual(['forked', 'state at 1'])
  })

  it.for(['start', 'gap'])('is followed by no read from before its %s, which would miss an event', async (kind) => {
    const { client, site, node } = await visit()
    for (const { events } of site.validators.slice(0, 2)) events.close('news 1\n')
    // Two validators have the new ledger, and two lag. The node passes a read to those, if the question lets it.
    for (const index of [0, 2]) {
      const { channels } = site.at(index).calls
      const ask = channels.ask.bind(channels)
      channels.ask = async (key, query) => (key === site.keys[index + 1] ? ask(key, query) : refusalOf(0, 'busy'))
    }
    node.conduct.confirm = (call, body) => site.at(/"topics"|"after":2/.test(`${body}`) ? 0 : 2).calls.serve(call, body)
    const shown = new Promise((resolve) => {
      if (kind === 'start') client.liveValue('price', { onChange: ({ value }) => resolve(value) })
      else void listen(client, { cursor: '1-999' }).then(() => resolve(client.read('price')))
    })
    expect(await shown).toBe('price at 2')
  })

  it('makes a live value stale if the node holds each signed answer back', async () => {
    const { client, node } = await visit()
    hurry()
    const onStale = vi.fn()
    await new Promise((onChange) => client.liveValue('price', { onChange, onStale }))
    // The delay grows slowly, so that no two answers are over 21 s apart.
    let heldMs = 0
    node.conduct.confirm = async (call, body, ask) => {
      heldMs = Math.min(heldMs + 4000, 16_000)
      const [answer] = await Promise.all([ask(body), new Promise((done) => setTimeout(done, heldMs))])
      call.answer(answer)
    }
    await expect.poll(() => onStale.mock.calls[0], WAIT).toEqual(['the node is silent'])
  })

  it('is behind if its signers are', async () => {
    const { client, site } = await visit()
    for (const validator of site.validators) validator.isBehind = true
    const story = await listen(client)
    await expect.poll(() => story, WAIT).toEqual(['behind'])
  })
})

describe('an untrusted node', () => {
  it('reaches no listener with its outputs, notices or reasons, and cannot end the client', async () => {
    const { client, node } = await visit()
    const heard: unknown[] = []
    for (const name of ['output', 'notice', 'close', 'error'] as const) client.on(name, (news) => heard.push(news))
    node.conduct.confirm = ({ link }) => {
      delete node.conduct.confirm
      for (const isBinary of [true, false]) link.send(Buffer.from(LIE), isBinary)
      link.send(encodeNotice({ notice: 'execution_failed', reason: LIE }), false)
      link.close(4000, LIE)
    }
    expect(await client.read('price')).toBe('price at 1')
    expect(heard).toEqual([{ url: node.url, code: 1006, reason: '', willReconnect: true }])
  })

  it.for([
    { status: 'answered', seq: 99, answers: [null], noProof: LIE },
    { status: 'not_executed', code: 'void', seq: 99, reason: LIE },
    { status: 'unknown', code: 'answers_dropped', seq: 99, reason: LIE },
    { status: 'refused', code: 'malformed', reason: LIE }
  ])('leaves a request in doubt with a bare $status', async (outcome) => {
    const { client } = await visit({ carry: () => outcome as never })
    const doubt = { code: 'unknown_outcome', seq: undefined, message: expect.not.stringContaining(LIE) }
    await expect(client.request('a')).rejects.toMatchObject(doubt)
    expect(client.seenSeq).toBe(0)
  })

  it.for([
    { batchBytes: 0 },
    { kinds: [] },
    { timeMs: 0 },
    { perMinute: 1, left: 0 },
    { perMinute: { toString: 0 }, left: { toString: 0 } }
  ])('blocks no request with the terms %j', async (terms) => {
    const site = new Site()
    const [cheat, honest] = [await site.open(0), await site.open(1)]
    const openWebSocket = (url: string) => (url === cheat.url ? claiming('"notice"', terms)(url) : new WebSocket(url))
    const client = await connect([cheat, honest], { network: site.network.firstId, trust: [], openWebSocket })
    const startMs = Date.now()
    expect(await client.request('a', { timeoutMs: 25_000 })).toBe('A')
    for (const { content } of [...cheat.got, ...honest.got])
      expect(decodeRequestBatch(content).expiryMs).toBeGreaterThan(startMs)
  })

  it('is left for its terms a second time', async () => {
    const site = new Site()
    const [cheat, honest] = [await site.open(0), await site.open(1)]
    let socket: WebSocket | undefined
    const openWebSocket = (url: string) => {
      socket = url === cheat.url ? claiming('"notice"', { batchBytes: 0 })(url) : new WebSocket(url)
      return socket
    }
    const client = await connect([cheat, honest], { network: site.network.firstId, trust: [], openWebSocket })
    await client.request('a')
    socket?.terminate()
    await expect.poll(() => client.url, WAIT).toBe(cheat.url)
    expect(await client.request('b')).toBe('B')
  })

  it('cannot make a read deny a request that it withholds, or blame the clock', async () => {
    const openWebSocket = claiming('"calls"', { timeMs: Date.now() + 86_400_000 })
    const { client } = await visit(
      { carry: () => ({ status: 'unknown', code: 'forgotten', reason: '' }) },
      { openWebSocket }
    )
    await expect(client.request('a')).rejects.toMatchObject({ message: expect.not.stringContaining('clock') })
    expect(await codeOf(client.read('price'))).toBe('busy')
  })

  it('gets no unsigned input', async () => {
    const { client, node } = await visit()
    const output = new Promise((resolve) => client.on('output', resolve))
    client.send('a')
    await client.request('b')
    expect(node.taken).toEqual([])
    expect(await output).toMatchObject({ text: 'a' })
  })

  it('is named in no link', async () => {
    expect(await codeOf((await visit()).client.link('file'))).toBe('unproven')
    expect(await (await visit({}, { trust: [DEAD_URL] })).client.link('file')).toMatch('http://127.0.0.1:1/v1/read?')
  })

  it("gets no proxy's password into a link", async () => {
    const { client } = await visit({}, { trust: [DEAD_URL.replace('//', '//ada:p@ss%2F@')] })
    expect(await client.link('a@b')).toMatch(/^http:\/\/127\.0\.0\.1:1\/v1\/read\?message=a%40b&/)
  })
})

it('a proof is only as strong as its smallest group of signers, wherever that stands', () => {
  const groups = [['a', 'b'], ['a'], ['c', 'd', 'e']]
  const steps = groups.map((signers, at) => ({ seq: at + 1, signers }))
  expect(findWeakestSigners(steps, null)).toEqual(['a'])
})

describe("a network's only founder", () => {
  const [FOUNDER, FIRMS] = [SIGNERS.slice(0, 1), SIGNERS.slice(0, 4)]
  const LONE = expect.stringContaining('one validator alone could forge it: use the full id')
  /** This is all that the founder needs to show once others have joined. */
  const startAlone = () => new Site(new PaperNetwork(configOf(FOUNDER)))

  async function signAlone({ network }: Site, claim: { id: string; expiryMs: number }) {
    const signature = FOUNDER[0]!.sign(signedBytesOf(network.id, { ...claim, recoveredAt: 0 }))
    const lineage = await new LedgerProofs(network).proveValidators(network.config)
    return { ...lineage, signatures: [Buffer.from(signature).toString('base64')] }
  }

  it('is not believed with a bare id, which the client takes only together with validators', async () => {
    const site = startAlone()
    const [node, network] = [await site.open(), site.network.id]
    const refusal = { code: 'wrong_network', message: expect.stringContaining('use the whole word') }
    for (const trust of [undefined, [], [node.url]])
      await expect(connect([node], { network, trust })).rejects.toMatchObject(refusal)
    await expect(QuorumClient.connect([node.url], { network })).rejects.toMatchObject(refusal)
    expect(await (await connect([node], { network, validators: site.keys })).request('a')).toBe('A')
    const validators = FIRMS.map(({ publicKey }) => publicKey)
    expect(await codeOf((await connect([node], { network, validators })).request('a'))).toBe('bad_answer')
  })

  it('proves no read or answer with the id of its time', async () => {
    const { client } = await visit({}, {}, startAlone())
    await expect(client.read('price')).rejects.toMatchObject({ code: 'unproven', message: LONE })
    await expect(client.request('a')).rejects.toMatchObject({ ticket: expect.any(String), message: LONE })
    expect(client.seenSeq).toBe(0)
  })

  it('cannot rule out a request', async () => {
    const site = startAlone()
    const carry: Carry = async ({ user, content, signature }) => {
      const claim = { id: openBatch(user, content, signature).id, expiryMs: decodeRequestBatch(content).expiryMs }
      return { status: 'not_executed', code: 'expired', reason: '', verdict: await signAlone(site, claim) }
    }
    const { client } = await visit({ carry }, {}, site)
    await expect(client.request('a')).rejects.toMatchObject({ code: 'unknown_outcome', message: LONE })
  })

  it("cannot lengthen a request's life with a proof of the time", async () => {
    const site = startAlone()
    const timeMs = Date.now() + 3_600_000
    const prove = vi.fn(async () => ({ timeMs, verdict: await signAlone(site, { id: CLOCK_ID, expiryMs: timeMs }) }))
    const node = await site.paper.start(undefined, { timeMs }, prove)
    await codeOf((await connect([node], { network: site.network.firstId, trust: [] })).request('a'))
    expect(prove).toHaveBeenCalled()
    expect(decodeRequestBatch(node.got[0]!.content).expiryMs).toBeLessThan(timeMs)
  })

  it('proves nothing with validators of its own choice', async () => {
    const network = new PaperNetwork(configOf(FOUNDER))
    network.close({ config: configOf(FIRMS) })
    const { client } = await visit({}, {}, new Site(network))
    await expect(client.read('price')).rejects.toMatchObject({ code: 'unproven', message: LONE })
  })

  it('is believed by a client that names its key, trusts its node, or has no `trust`', async () => {
    const site = startAlone()
    const node = await site.open()
    for (const options of [{ trust: [], validators: site.keys }, { trust: [node.url] }, {}]) {
      const client = await connect([node], { network: site.network.firstId, ...options })
      expect(await client.read('price')).toBe('price at 1')
      expect(await client.request('a', { receipt: true })).toHaveProperty('answer', 'A')
    }
  })

  it.for([
    ['is newer', 'price at 1'],
    ['is older', 'price at 1'],
    ['is of another network', 'unproven'],
    ['comes from an untrusted node', 'unproven']
  ])('leaves a failover to the id that the first node tells, which %s: %s', async ([kind, result]) => {
    const network = new PaperNetwork(configOf(FOUNDER))
    network.close({ config: configOf(FIRMS) })
    const site = new Site(network)
    const [old, current] = [idOf(site, 0, FOUNDER), idOf(site, 1, FIRMS)]
    const foreign = current.replace(network.id, 'f'.repeat(64))
    site.at(0).toldId = kind === 'is older' ? old : kind === 'is of another network' ? foreign : current
    const [own, other] = [await site.open(0), await site.open(1)]
    const trust = kind === 'comes from an untrusted node' ? [] : [own.url]
    let home: WebSocket | undefined
    const openWebSocket = (url: string) => {
      if (home !== undefined) return new WebSocket(url === own.url ? DEAD_URL : url)
      home = new WebSocket(url)
      return home
    }
    const given = kind === 'is older' ? current : old
    const client = await connect([own, other], { network: given, trust, openWebSocket })
    await codeOf(client.read('price'))
    home?.terminate()
    await expect.poll(() => client.url, WAIT).toBe(other.url)
    const message = result === 'unproven' ? LONE : undefined
    expect(await client.read('price').catch(({ code, message }) => [code, message])).toEqual(
      message ? [result, message] : result
    )
  })
})

describe('a trusted node', () => {
  it('is preferred in any spelling, and gives receipts only on demand', async () => {
    const site = new Site()
    const [other, own] = [await site.open(0), await site.open(1)]
    const client = await connect([other, own], {
      network: site.network.firstId,
      trust: [`${own.url.replace('ws', 'HTTP')}/`]
    })
    expect([await client.read('price'), await client.request('a')]).toEqual(['price at 1', 'A'])
    expect(await client.request('b', { receipt: true })).toHaveProperty('receipt.network', site.network.id)
    expect(own.got.map(({ wantsReceipts }) => wantsReceipts)).toEqual([false, true])
    expect(site.validators.map(({ readCount }) => readCount)).toEqual([0, 1, 0, 0])
    own.conduct.carry = () => ({ status: 'not_executed', code: 'expired', reason: 'too late' })
    expect(await codeOf(client.request('c'))).toBe('no_effect')
  })

  it('makes later reads include the start of a subscription, but only for a client with `trust`', async () => {
    const site = new Site()
    const own = await site.open(0)
    site.close('news 1\n')
    const seen: number[] = []
    for (const options of [{ trust: [own.url] }, {}]) {
      const client = await connect([own], { network: site.network.firstId, ...options })
      await listen(client)
      seen.push(client.seenSeq)
    }
    expect(seen).toEqual([2, 0])
  })

  /** The own node is cut off, and the other proves nothing. */
  async function openInOutage() {
    const site = new Site()
    const [own, other] = [await site.open(0), await site.open(1, { confirm: (call) => call.refuse('busy', '') })]
    Object.assign(site.at(0), { isBehind: true, contract: () => '[{"id":1}]' })
    return { own, other, options: { network: site.network.firstId, trust: [own.url] } }
  }

  it('gives a live list its stale rows while it is cut off, after the mark', async () => {
    const { own, options } = await openInOutage()
    const client = await connect([own], options)
    const story: unknown[] = []
    client.liveList('rows', {
      read: 'rows',
      onStale: (why) => story.push(why),
      onChange: ({ rows }) => story.push(rows)
    })
    await expect.poll(() => story, WAIT).toEqual(['the node is cut off from its network', [{ id: 1 }]])
  })

  it('is preferred while it is cut off to a node that proves nothing', async () => {
    const { own, other, options } = await openInOutage()
    // The own node is left before it has served the list, as it is when another subscription finds it behind.
    own.conduct.subscribe = (call) => {
      delete own.conduct.subscribe
      call.refuse('busy', '')
    }
    const client = await connect([own, other], options)
    hurry()
    const startMs = performance.now()
    const shown = await new Promise((onChange) => client.liveList('rows', { read: 'rows', onStale() {}, onChange }))
    expect(shown).toMatchObject({ rows: [{ id: 1 }] })
    expect(performance.now() - startMs).toBeLessThan(30_000)
  })

  /** The client begins at the other node, and counts its attempts to reach its own. */
  async function displace() {
    hurry()
    const site = new Site()
    const [other, own] = [await site.open(0), await site.open(3)]
    const home = { isUp: false, dials: 0 }
    const openWebSocket = (url: string) => {
      if (url === own.url) home.dials++
      return new WebSocket(url === own.url && !home.isUp ? DEAD_URL : url)
    }
    const client = await connect([other], { network: site.network.firstId, trust: [own.url], openWebSocket })
    return { site, other, own, home, client }
  }

  it.for(['is cut off', 'lacks a ledger'])('gets its client back, but not while it %s', async (fault) => {
    const { site, own, home, client } = await displace()
    const story = await listen(client)
    site.at(3).isBehind = fault === 'is cut off'
    for (const { events } of site.validators.slice(0, site.at(3).isBehind ? 4 : 3)) events.close('news 1\n')
    await expect.poll(() => story, WAIT).toEqual([1])
    const opened: string[] = []
    client.on('open', ({ url }) => opened.push(url))
    for (const isUp of [false, true]) {
      Object.assign(home, { isUp, dials: 0 })
      await expect.poll(() => home.dials + 2 * opened.length, WAIT).toBeGreaterThan(1)
    }
    expect(opened).toEqual([])
    if (!site.at(3).isBehind) site.at(3).events.close('news 1\n')
    site.at(3).isBehind = false
    await expect.poll(() => opened, WAIT).toEqual([own.url])
    site.close('news 2\n')
    await expect.poll(() => story, WAIT).toEqual([1, 2])
    expect([await client.read('price'), client.isVerifying]).toEqual(['price at 3', false])
  })

  it('cannot rule out a request that an untrusted node has had', async () => {
    const { other, own, home, client } = await displace()
    other.conduct.carry = () => {
      home.isUp = true
      return BUSY
    }
    own.conduct.carry = () => ({ status: 'refused', code: 'malformed', reason: 'no' })
    expect(await codeOf(client.request('a', { timeoutMs: 1e6 }))).toBe('unknown_outcome')
  })

  it('does not make requests expire elsewhere with its slow clock', async () => {
    const site = new Site()
    const [own, other] = [await site.open(0), await site.open(1)]
    let home: WebSocket | undefined
    const openWebSocket = (url: string) => {
      if (home !== undefined) return new WebSocket(url === own.url ? DEAD_URL : url)
      home = claiming('"calls"', { timeMs: Date.now() - 3_600_000 })(url)
      return home
    }
    const client = await connect([own, other], { network: site.network.firstId, trust: [own.url], openWebSocket })
    await client.read('price')
    home?.terminate()
    await expect.poll(() => client.url, WAIT).toBe(other.url)
    const startMs = Date.now()
    await client.request('a')
    expect(decodeRequestBatch(other.got[0]!.content).expiryMs).toBeGreaterThan(startMs)
  })

  it('is the only kind that needs no `network`', async () => {
    const own = await new Site().open()
    await expect(connect([own], { trust: [] })).rejects.toThrow('give `network`')
    await expect(connect([own], { trust: [undefined as never] })).rejects.toThrow('not the address')
    await expect(connect([own], { trust: own.url as never })).rejects.toThrow('must be a list')
    expect(await (await connect([own], { trust: [own.url] })).read('price')).toBe('price at 1')
  })
})
