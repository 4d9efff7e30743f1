/** The client library and server-sent events, against real servers whose ledgers lie in memory. */
import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import { describe, expect, it, onTestFinished } from 'vitest'
import { createKeyPair, Signer } from '../../../../src/base/crypto/keys.ts'
import { type ClientOptions, HotPocketClient, type Subscription } from '../../../../src/client/node.ts'
import { createEventsRoute } from '../../../../src/users/events/by-http.ts'
import { createSubscribeCalls } from '../../../../src/users/events/by-web-socket.ts'
import { readState } from '../../../../src/users/events/service/read-state.ts'
import type { EventService } from '../../../../src/users/events/types.ts'
import { createPrototypeProtocol, ReadError } from '../../../../src/users/index.ts'
import { waitUntil } from '../../../helpers/wait.ts'
import { startServer } from '../helpers.ts'
import { MemoryArchive, startNode } from './rig.ts'

const NODE = { networkId: 'ab'.repeat(32), now: () => 1_000_000 }
const LEDGERS = ['', 'a 1\n', 'a 2\nb 0\na 3\n']

/** A read answers with its own message, on the state of ledger 1. */
async function readWithSeq(_user: string, content: Uint8Array) {
  if (Buffer.from(content).toString() === 'busy\n') throw new ReadError('busy', 'too many reads wait')
  return { outputs: [content], seq: 1 }
}

async function serve(ledgers = LEDGERS, change = (_bytes: Buffer): Buffer => _bytes, limits = {}) {
  const node = startNode(new MemoryArchive([...ledgers]))
  const service: EventService = {
    subscribe: (subscriber) =>
      node.hub.subscribe({ ...subscriber, write: (bytes, sent) => subscriber.write(change(bytes), sent) }),
    readState: (user, message, signal) => readState({ readWithSeq }, user, message, signal)
  }
  const { server, url } = await startServer({
    limits,
    protocol: createPrototypeProtocol(undefined, [createSubscribeCalls(service)]),
    http: { routes: [createEventsRoute(service, { nobodyOf: () => 'nobody' }, NODE)], fallbacks: [] }
  })
  onTestFinished(() => server.stop())
  return { ...node, server, url }
}

async function connect(urls: string | string[], options: ClientOptions = {}): Promise<HotPocketClient> {
  const client = await HotPocketClient.connect(urls, { minDelayMs: 5, ...options })
  onTestFinished(() => client.close())
  return client
}

/** Adds the values up to `last` to `seen`. */
async function collect(events: Subscription, last: unknown, seen: unknown[] = []): Promise<unknown[]> {
  for await (const { value } of events) if (seen.push(value) && value === last) break
  return seen
}

describe('the client library', () => {
  it('goes on at another node, and stores a cursor that goes on too', async () => {
    const [first, second] = [await serve(['']), await serve()]
    const client = await connect([first.url, second.url])
    const events = await client.subscribe('a')
    const seen: unknown[] = []
    const all = collect(events, 2, seen)
    first.close('a 1\n')
    await waitUntil('the first event', () => seen.length > 0)
    await first.server.stop()
    expect(await all).toEqual([1, 2])
    expect(await collect(await client.subscribe(['*'], { cursor: events.cursor }), 3)).toEqual([0, 3])
    await waitUntil('the end of both subscriptions', () => second.hub.size === 0)
  })

  it('drops events that a node repeats', async () => {
    const node = await serve(LEDGERS, (bytes) => (bytes.includes('"event"') ? Buffer.concat([bytes, bytes]) : bytes))
    const seen: unknown[] = []
    const all = collect(await (await connect(node.url)).subscribe('a', { cursor: 0 }), 4, seen)
    // In one message with the others, the last event would come before their repetition.
    await waitUntil('the stored events', () => seen.includes(3))
    node.close('a 4\n')
    expect(await all).toEqual([1, 2, 3, 4])
  })

  it('tries its other nodes before it reports a gap, and never passes one in silence', async () => {
    const [pruned, full] = [await serve(), await serve()]
    pruned.archive.firstSeq = 2
    const both = await connect([pruned.url, full.url])
    expect(await collect(await both.subscribe('a', { cursor: 0 }), 3)).toEqual([1, 2, 3])
    const alone = await connect(pruned.url)
    await expect(collect(await alone.subscribe('a', { cursor: 0 }), 3)).rejects.toMatchObject({ code: 'gap' })
    const seen: unknown[] = []
    const told = await alone.subscribe('a', { cursor: 0, onGap: ({ code }) => seen.push(code) })
    expect(await collect(told, 3, seen)).toEqual(['pruned', 2, 3])
  })

  it('gives the state before the events that follow it', async () => {
    const client = await connect((await serve()).url)
    const stories = ['\x1e- json {"é":\\n1}', '\x1e- json 1,"type":"gap"', Uint8Array.of(0xff)].map(async (read) => {
      const seen: unknown[] = []
      return collect(await client.subscribe('a', { read, onState: (state) => seen.push(state) }), 2, seen)
    })
    const states = [{ é: 1 }, '1,"type":"gap"', Uint8Array.of(0xff, 0x0a)]
    expect(await Promise.all(stories)).toEqual(states.map((state) => [state, 2]))
    const refused = client.subscribe('a', { read: '\x1e- error no', onState: () => {} })
    await expect(refused).rejects.toMatchObject({ code: 'contract_error', message: 'no' })
  })

  it('stops taking events that the application does not read, and loses none', async () => {
    const large = (seq: number) => `a "${String(seq).padEnd(60_000)}"\n`
    const node = await serve(['', ...Array.from({ length: 100 }, (_, seq) => large(seq)), 'a 0\n'])
    const events = await (await connect(node.url)).subscribe('a', { cursor: 0 })
    await waitUntil('the pause', () => node.hub.size === 0)
    expect((await collect(events, 0)).map(Number)).toEqual([...Array(100).keys(), 0])
  })

  it('keeps a subscriber out of the proposals until it listens', async () => {
    const { server, url } = await serve()
    const client = await connect(url)
    const events = await client.subscribe('a')
    expect([server.users().length, server.listeners().length]).toEqual([1, 0])
    client.on('message', () => {})
    await waitUntil('a listener', () => server.listeners().length === 1)
    await client.close()
    expect(await collect(events, 0)).toEqual([])
    await waitUntil('no listener', () => server.listeners().length === 0)
  })

  it('refuses bad topics and cursors, and a node without events', async () => {
    const { server, url } = await startServer()
    onTestFinished(() => server.stop())
    const client = await connect(url)
    await expect(client.subscribe('a*b')).rejects.toThrow('a topic must be')
    await expect(client.subscribe('a', { cursor: '-1' })).rejects.toThrow('the cursor is malformed')
    await expect(client.subscribe('a')).rejects.toMatchObject({ code: 'unsupported' })
  })
})

describe('server-sent events', () => {
  async function open(url: string, query: string, headers = {}) {
    const request = get(`${url.replace('ws', 'http')}/v1/events?${query}`, { headers, agent: false })
    onTestFinished(() => void request.destroy())
    const [response] = (await once(request, 'response')) as [IncomingMessage]
    let text = ''
    response.on('error', () => {}).setEncoding('utf8')
    response.on('data', (chunk) => {
      text += chunk
    })
    const until = (end: string) => waitUntil(end, () => text.includes(end) && text.replace(/^retry: \d+\n\n/, ''))
    return { request, response, until }
  }

  it('hold private events only under a fresh signature of that very subscription', async () => {
    const keyPair = createKeyPair()
    const node = await serve(['', `~${keyPair.publicKey} a "mine"\n~${'c'.repeat(64)} a "other"\na "public"\n`])
    const signed = (message: string, domain = 'subscribe', expiry = NODE.now() + 300_000) => {
      const facts = Buffer.from(`ff${NODE.networkId}${expiry.toString(16).padStart(16, '0')}`, 'hex')
      const signature = new Signer(keyPair).sign(
        Buffer.concat([Buffer.from(`hp-p2p/${domain}/1`), facts, Buffer.from(message)])
      )
      return {
        'HP-User': keyPair.publicKey,
        'HP-Expiry': expiry,
        'HP-Signature': Buffer.from(signature).toString('hex')
      }
    }
    const valuesOf = async (headers: object) => {
      const { until } = await open(node.url, 'topics=a&cursor=0', headers)
      return String(await until('"isLive":true')).match(/mine|other|public/g)
    }
    expect([await valuesOf(signed('a\n0')), await valuesOf({})]).toEqual([['mine', 'public'], ['public']])
    const cases: [query: string, headers: object, status: number][] = [
      ['topics=a&read=get', signed('a\n\nget'), 200],
      ['topics=a&read=get', signed('a\n'), 401],
      ['topics=*', signed('a\n'), 401],
      ['topics=a&cursor=0', signed('a\n'), 401],
      ['topics=a&cursor=1', { ...signed('a\n1'), 'Last-Event-ID': '0' }, 401],
      ['topics=a&cursor=1', { ...signed('a\n0'), 'Last-Event-ID': '0' }, 200],
      ['topics=a', signed('a\n', 'read'), 401],
      ['topics=a', signed('a\n', 'subscribe', NODE.now() - 1), 400],
      ['topics=a', { 'HP-User': keyPair.publicKey }, 400]
    ]
    for (const [query, headers, status] of cases)
      expect((await open(node.url, query, headers)).response.statusCode).toBe(status)

    const subscribed = node.hub.size
    const brief = { ...signed('a\n', 'subscribe', NODE.now() + 50), Accept: 'text/event-stream' }
    await (await open(node.url, 'topics=a', brief)).until('"code":"expired"')
    expect(node.hub.size).toBe(subscribed)
  })

  it('go on from Last-Event-ID, and end with the caller', async () => {
    const node = await serve()
    const { request, response, until } = await open(node.url, 'topics=a,c*&cursor=0', { 'Last-Event-ID': '2-2000-1' })
    expect(response.headers).toMatchObject({
      'content-type': 'text/event-stream; charset=utf-8',
      'access-control-allow-origin': '*'
    })
    expect(await until('"isLive":true')).toContain(
      '\n\nid: 2-2000\ndata: {"type":"event","topic":"a","value":3,"seq":2,"index":2,"timeMs":2000,"cursor":"2-2000"}\n\nevent: progress\nid: 2-2000\n'
    )
    expect(String(await until('')).match(/"value"/g)).toHaveLength(1)
    request.destroy()
    await waitUntil('the end', () => node.hub.size === 0)
  })

  it('tell a browser to return to a full node', async () => {
    const { url } = await serve(LEDGERS, undefined, { connections: 1 })
    await open(url, '')
    expect((await open(url, '')).response.statusCode).toBe(503)
    const browser = await open(url, '', { Accept: 'text/event-stream' })
    expect(browser.response).toMatchObject({ statusCode: 200, headers: { 'access-control-allow-origin': '*' } })
    expect(await browser.until('}\n\n')).toMatch(/^event: refused\ndata: .*"code":"busy".*"isFinal":false/)
  })

  it('go on for a caller who has closed its sending side', async () => {
    const node = await serve([''])
    const { response, until } = await open(node.url, '')
    response.socket.end()
    await until('\n:\n\n')
    node.close('a 7\n')
    await until('"value":7')
  })

  it('are refused by status, but within the stream where a browser should return', async () => {
    const { url, hub } = await serve()
    const queries = ['topics=a+b', 'topics=', 'cursor=x', 'read=%1E-+error+no', 'read=busy']
    const statuses = queries.map(async (query) => (await open(url, query)).response.statusCode)
    expect(await Promise.all(statuses)).toEqual([400, 400, 400, 422, 503])
    const browser = await open(url, 'read=busy', { Accept: 'text/event-stream' })
    expect(browser.response.statusCode).toBe(200)
    expect(await browser.until('}\n\n')).toMatch(/^event: refused\ndata: .*"code":"busy".*"isFinal":false/)
    const stream = await open(url, '')
    await hub.stop()
    await stream.until('"code":"stopping"')
  })
})
