import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { type AddressInfo, connect, type Socket } from 'node:net'
import { setTimeout as delay, setImmediate as nextTurn } from 'node:timers/promises'
import { connect as connectTls } from 'node:tls'
import { gzipSync } from 'node:zlib'
import { pino } from 'pino'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { createKeyPair, Signer } from '../../../../src/base/crypto/index.ts'
import { dedupLogAt } from '../../../../src/consensus/dedup-log.ts'
import { FAIR_SHARE } from '../../../../src/engine/mempool/fair-share.ts'
import { PendingInputs } from '../../../../src/engine/mempool/pending-inputs.ts'
import { BatchIntake } from '../../../../src/engine/replication/inputs/batch-intake.ts'
import type { HttpFallback } from '../../../../src/users/http/types.ts'
import { needs } from '../../../helpers/needs.ts'
import { waitUntil } from '../../../helpers/wait.ts'
import { createCertificate, hasOpenssl, RawUser } from '../../../unit/users/helpers.ts'
import { faultOf, head, NOW_MS, signedAsk, startHttp } from '../../../unit/users/http/helpers.ts'

const ADD = { body: 'add 5' }
const INFO = head('GET /v1/info')
const post = (body: string, ...headers: string[]) =>
  head('POST /v1/request', `Content-Length: ${body.length}`, ...headers) + body
const statusesIn = (text: string) => [...text.matchAll(/HTTP\/1\.1 (\d+)/g)].map(([, status]) => Number(status))
const from = (address: string) => ({ ...ADD, headers: { 'X-Forwarded-For': address } })

/** True if Node.js hands over the chunks of one read as one piece, as 26 does. Tiny ones then cost little, and pass. */
async function joinsChunks(): Promise<boolean> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1')
  socket.write(`${head('POST /', 'Transfer-Encoding: chunked')}1\r\na\r\n1\r\nb\r\n`)
  const piece = await new Promise<Buffer>((resolve) => server.on('request', (request) => request.once('data', resolve)))
  socket.destroy()
  server.close()
  return piece.length > 1
}
const JOINS_CHUNKS = await joinsChunks()

describe('shares', () => {
  it('count the one-time users of an address as one user, also behind a proxy', async () => {
    const { ask } = await startHttp({ proxies: ['127.0.0.1'], limits: { messagesPerMinute: 2 } })
    for (const address of ['2001:db8::1', '2001:db8::2'])
      expect((await ask('/v1/request', from(address))).status).toBe(200)
    const refused = await ask('/v1/request', from('10.0.0.9, 2001:db8::3'))
    expect([faultOf(refused), refused.headers['retry-after']]).toEqual(['429 too_many refused', '30'])
    expect((await ask('/v1/request', from('10.0.0.1'))).status).toBe(200)
  })

  it("give the one-time users of an address one user's share of a proposal", async () => {
    const { ask, node } = await startHttp()
    for (let count = 0; count < 3; count++) await ask('/v1/request', { body: Buffer.alloc(FAIR_SHARE.userBytes) })
    await ask('/v1/request', signedAsk(['a'.repeat(FAIR_SHARE.userBytes)]))
    const pending = new PendingInputs()
    const intake = new BatchIntake({
      networkId: node.networkId,
      pending,
      tip: { seq: 0, timeMs: NOW_MS },
      isBeingUpgraded: () => false,
      inputBytes: () => 65_536,
      onQueued: () => {},
      log: pino({ level: 'silent' })
    })
    intake.connect({
      driver: { tip: { taken: dedupLogAt(undefined), timeMs: 0 } },
      proofs: { isAuthentic: () => true }
    })
    for (const submission of node.submitted) expect(intake.offer(submission).status).toBe('queued')
    const selected = pending.select(1e6, []).inputs.map(({ user }) => user)
    expect(selected).toEqual([node.submitted[0]?.user, node.submitted[3]?.user])
  })

  it('give a key one rate for HTTP and WebSocket, which repeating its batches does not use up', async () => {
    const { ask, url, taken } = await startHttp({ limits: { messagesPerMinute: 3 } })
    const keyPair = createKeyPair()
    const signer = new Signer(keyPair)
    ;(await RawUser.join(url, keyPair)).ws.send('a')
    await waitUntil('the input', () => taken.length === 1)
    const [seen, expired] = [signedAsk(['b'], signer), signedAsk(['old'], signer, NOW_MS - 1)]
    const statuses: number[] = []
    for (const each of [seen, seen, expired, signedAsk(['c'], signer), signedAsk(['d'], signer)])
      statuses.push((await ask('/v1/request', each)).status)
    expect(statuses).toEqual([200, 200, 200, 200, 429])
  })

  it('count a new key as a new connection', async () => {
    const limits = { connectionsPerAddress: 2, addressConnectionsPerSecond: 1 }
    const { ask } = await startHttp({ proxies: ['127.0.0.1'], limits })
    const signer = new Signer(createKeyPair())
    const statuses: number[] = []
    for (const each of [signedAsk(['a'], signer), signedAsk(['a']), signedAsk(['a']), signedAsk(['b'], signer)])
      statuses.push((await ask('/v1/request', each)).status)
    expect(statuses).toEqual([200, 200, 429, 200])
  })

  it('bound the requests on a connection that stays alive', async () => {
    const { open } = await startHttp({ limits: { connectionsPerAddress: 1, addressConnectionsPerSecond: 1 } })
    const { socket, closed } = open()
    for (let count = 1; count <= 22; count++) {
      const answered = new Promise((resolve) => socket.once('data', resolve))
      socket.write(head('HEAD /v1/info', ...(count === 1 ? ['Expect: more'] : [])))
      await answered
    }
    expect(statusesIn(await closed)).toEqual([417, ...Array(20).fill(200), 429])
  })

  it('keep the place of a caller who hangs up while the request waits', async () => {
    const { ask, open, node, server } = await startHttp({ limits: { connectionsPerUser: 1, closeMs: 1 } })
    node.stall()
    const { socket } = open(post('a'))
    await waitUntil('the request', () => node.submitted.length === 1)
    socket.resetAndDestroy()
    await waitUntil('the close', () => server.status().http?.connections === 0)
    node.decide = async () => ({ status: 'answered', seq: 1, answers: [null] })
    expect((await ask('/v1/request', ADD)).status).toBe(429)
  })

  it('let a WebSocket take the place of an HTTP connection, and never the reverse', async () => {
    const { ask, open, url, server } = await startHttp({ limits: { connections: 1 } })
    const stalled = open(head('POST /v1/request', 'Content-Length: 5', 'Expect: 100-continue'))
    await stalled.hear(/100 Continue/)
    await RawUser.join(url)
    await stalled.closed
    await waitUntil('the user', () => server.status().users === 1)
    expect(faultOf(await ask('/v1/info'))).toBe('503 busy refused')
    expect(server.status().users).toBe(1)
  })
})

describe('a body', () => {
  it('may come in chunks, and is asked for only if it is wanted', async () => {
    const { open } = await startHttp({ limits: { messageBytes: 100 } })
    const caller = open(head('POST /v1/request', 'Transfer-Encoding: chunked', 'Expect: 100-continue'))
    await caller.hear(/100 Continue/)
    caller.socket.write('2\r\nad\r\n3\r\nd 5\r\n0\r\n\r\n')
    await caller.hear(/\r\n\r\nadd 5$/)
    caller.socket.write(head('POST /v1/request', 'Content-Length: 101', 'Expect: 100-continue'))
    expect(statusesIn(await caller.hear(/too_large/))).toEqual([100, 200, 413])
  })

  it('is refused when its chunks are too large or too many, and the sender hears why', async () => {
    const { open, ask, node } = await startHttp({ limits: { messageBytes: 2000 } })
    const chunked = head('POST /v1/request', 'Transfer-Encoding: chunked')
    await open(`${chunked}7d1\r\n${'a'.repeat(2001)}\r\n`).hear(/^HTTP\/1.1 413/)
    if (!JOINS_CHUNKS) await open(chunked + '1\r\na\r\n'.repeat(1100)).hear(/too many chunks/)
    expect((await ask('/v1/request', { body: Buffer.alloc(4_000_000) })).status).toBe(413)
    expect(node.submitted).toEqual([])
  })

  it('that is refused and goes on in tiny chunks is discarded whole, over many turns of the event loop', async () => {
    const { open } = await startHttp({ limits: { messageBytes: 2000, closeMs: 600_000 } })
    const sockets: Socket[] = []
    const note = (event: unknown) => void sockets.push((event as { socket: Socket }).socket)
    subscribe('http.server.request.start', note)
    onTestFinished(() => void unsubscribe('http.server.request.start', note))
    const text = `${head('POST /v1/request', 'Transfer-Encoding: chunked')}${'1\r\na\r\n'.repeat(100_000)}0\r\n\r\n`
    const caller = open(text)
    let [read, mostPerTurn] = [0, 0]
    for (; read < text.length; await nextTurn()) {
      const now = sockets[0]?.bytesRead ?? 0
      mostPerTurn = Math.max(mostPerTurn, now - read)
      read = now
    }
    if (!JOINS_CHUNKS) expect(mostPerTurn).toBeLessThanOrEqual(2 * 65_536)
    expect(await caller.closed).toMatch(JOINS_CHUNKS ? /^HTTP\/1.1 413/ : /too many chunks/)
  })

  it('that stalls or breaks off runs nothing, and frees its memory', async () => {
    const { open, opened, node, server } = await startHttp({ limits: { pingMs: 20, closeMs: 20 } })
    expect(await open(post('add 5').slice(0, -1)).closed).toMatch(/^HTTP\/1.1 408/)
    const broken = open()
    broken.socket.end(post('add 5').slice(0, -1))
    await broken.closed
    await opened(0)
    expect([node.submitted, server.status().bufferedBytes]).toEqual([[], 0])
  })

  it('may come in gzip, and is bounded when it is unpacked', async () => {
    const { ask, node, server, opened } = await startHttp({ limits: { messageBytes: 50_000 } })
    const send = (body: Uint8Array) => ask('/v1/request', { body, headers: { 'Content-Encoding': 'gzip' } })
    const packed = gzipSync('a'.repeat(50_000))
    expect((await send(packed)).text).toBe('a'.repeat(50_000))
    for (const bytes of [50_001, 30_000_000])
      expect(faultOf(await send(gzipSync(Buffer.alloc(bytes))))).toBe('413 too_large refused')
    for (const broken of [packed.subarray(0, -4), Buffer.from('add 5')])
      expect(faultOf(await send(broken))).toBe('400 bad_request refused')
    await opened(0)
    expect([node.submitted.length, server.status().bufferedBytes]).toEqual([1, 0])
  })

  it('in gzip costs its address as much as it unpacks to', async () => {
    const { ask } = await startHttp({
      limits: { messageBytes: 1e6, addressConnectionsPerSecond: 1, connectionsPerAddress: 2 }
    })
    const packed = { body: gzipSync(Buffer.alloc(1e6)), headers: { 'Content-Encoding': 'gzip' } }
    expect(faultOf(await ask('/v1/read', packed))).toBe('429 too_many refused')
  })

  it.for([
    { bytes: 32_000, status: 200 },
    { bytes: 24_000, status: 408 }
  ])('that brings $bytes bytes every 20 s gets $status', async ({ bytes, status }) => {
    const { open, server } = await startHttp({ limits: { pingMs: 15_000 } })
    const caller = open(head('POST /v1/request', `Content-Length: ${2 * bytes + 1}`, 'Expect: 100-continue'))
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })
    onTestFinished(() => void vi.useRealTimers())
    await once(caller.socket, 'data')
    // The second burst is the larger, so that the body's memory shows its arrival.
    for (const burst of [bytes - 1, bytes + 1]) {
      const before = server.status().bufferedBytes
      caller.socket.write('a'.repeat(burst))
      while (server.status().bufferedBytes === before) await nextTurn()
      vi.advanceTimersByTime(20_000)
    }
    vi.useRealTimers()
    caller.socket.write('a')
    expect(await caller.hear(/\r\nHTTP\/1.1 \d+/)).toContain(`HTTP/1.1 ${status}`)
  })

  it('counts against the cap on memory, which closes the heaviest address first', async () => {
    const { open, server } = await startHttp({ proxies: ['127.0.0.1'], limits: { totalBufferedBytes: 50_000 } })
    const light = open(post('add 5', 'X-Forwarded-For: 10.0.0.1').slice(0, -1))
    await waitUntil('the light body', () => server.status().bufferedBytes > 0)
    expect(await open(post('a'.repeat(60_000), 'X-Forwarded-For: 10.0.0.2').slice(0, -1)).closed).toBe('')
    light.socket.write('5')
    await light.hear(/add 5$/)
  })
})

describe('a connection', () => {
  it('serves requests in their order, HEAD without a body, and then a WebSocket', async () => {
    const { open, node, server } = await startHttp()
    const caller = open(post('one') + head('HEAD /v1/info') + post('two'))
    const text = await caller.hear(/two$/)
    expect([statusesIn(text), text.includes('network'), node.submitted.length]).toEqual([[200, 200, 200], false, 2])
    const key = 'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=='
    caller.socket.write(head('GET /', 'Connection: Upgrade', 'Upgrade: websocket', 'Sec-WebSocket-Version: 13', key))
    await caller.hear(/public_challenge/)
    expect(server.status().http).toEqual({ connections: 0, open: 0, answeredByStatus: { 200: 3 } })
  })

  it('is closed if it sends too far ahead', async () => {
    const { open, node } = await startHttp()
    node.stall()
    expect(await open(post('a').repeat(17)).closed).toBe('')
    expect(node.submitted.length).toBeLessThan(2)
  })

  it('is closed when its reader stalls', async () => {
    const endless: HttpFallback = async (exchange) => {
      exchange.begin(200, {})
      while (await exchange.write(Buffer.alloc(1_000_000)));
      return true
    }
    const { open, server } = await startHttp({ limits: { pingMs: 20 } }, [endless])
    open(head('GET /endless')).socket.pause()
    await waitUntil('the end', () => server.status().http?.answeredByStatus[200] === 1)
    await waitUntil('the close', () => server.status().http?.connections === 0)
    expect(server.status()).toMatchObject({ bufferedBytes: 0, http: { open: 0 } })
  })

  const H2C = { ...ADD, headers: { Connection: 'Upgrade, HTTP2-Settings', Upgrade: 'h2c', 'HTTP2-Settings': 'AA' } }

  it('that offers HTTP/2 is served with HTTP/1.1', async () => {
    const { ask, open } = await startHttp()
    expect((await ask('/v1/request', H2C)).text).toBe('add 5')
    const caller = open(post('one', 'Connection: Upgrade', 'Upgrade: h2c'))
    await caller.hear(/one$/)
    caller.socket.write(post('two', 'Connection: Upgrade', 'Upgrade: h2c'))
    await caller.hear(/two$/)
  })

  it('that offers an upgrade behind an open request is served in order', async () => {
    const { open, node } = await startHttp({ limits: { closeMs: 60_000 } })
    const { decide } = node
    node.decide = (submission) => nextTurn().then(() => decide(submission))
    const offer = ['Connection: Upgrade', 'Upgrade: h2c']
    const info = head('GET /v1/info', ...offer)
    const caller = open(post('one') + info + post('three', ...offer))
    expect(await caller.hear(/three$/)).toMatch(/one.*limits.*three/s)
    const warnings: Error[] = []
    const note = (warning: Error) => warnings.push(warning)
    process.on('warning', note)
    await open(info.repeat(30) + post('last')).hear(/last$/)
    process.off('warning', note)
    expect(warnings).toEqual([])
  })

  it('that sends more behind an offer with a body is served, or closed where Node.js discards the rest', async () => {
    const { open } = await startHttp()
    const caller = open(post('one', 'Connection: Upgrade', 'Upgrade: h2c') + post('two'))
    if ('shouldUpgradeCallback' in createServer()) expect(await caller.closed).toMatch(/Connection: close.*one$/s)
    else expect(await caller.hear(/two$/)).toMatch(/one.*two/s)
  })

  it('that offers an upgrade in each of many requests leaves the event loop to others between them', async () => {
    const { open, server } = await startHttp()
    const offer = 'GET /v1/info HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n'
    open(offer.repeat(100))
    const counts = new Set<number>()
    for (; !counts.has(100); await nextTurn()) counts.add(server.status().http?.answeredByStatus[200] ?? 0)
    expect(counts.size).toBeGreaterThan(50)
  })

  it('that has closed its sending side gets its answers, and then ends', async () => {
    const { open, node } = await startHttp()
    const { decide } = node
    node.decide = (submission) => delay(20).then(() => decide(submission))
    const caller = open()
    caller.socket.end(post('one') + post('two'))
    expect(await caller.closed).toMatch(/one.*two$/s)
    const idle = open(INFO)
    await idle.hear(/limits/)
    idle.socket.end()
    await idle.closed
  })

  it('gets 400 for two hosts, also if it asks for a WebSocket', async () => {
    const { open } = await startHttp()
    const upgrade = [
      'Connection: Upgrade',
      'Upgrade: websocket',
      'Sec-WebSocket-Version: 13',
      `Sec-WebSocket-Key: ${'A'.repeat(22)}==`
    ]
    for (const text of [
      post('a', 'host: localhost'),
      head('GET /', 'Host: b', ...upgrade),
      INFO.replace('localhost', 'a, b')
    ])
      expect(await open(text).hear(/one host/)).toMatch(/^HTTP\/1.1 400/)
  })

  it("stays longer than a proxy's pool keeps it, but gives way to a new one of its address", async () => {
    const behind = await startHttp({ proxies: ['127.0.0.1'] })
    await behind.open(INFO).hear(/Keep-Alive: timeout=960\r/)
    const { open } = await startHttp({
      limits: { connectionsPerAddress: 1, addressConnectionsPerSecond: 1000 },
      now: Date.now
    })
    const idle = open(INFO)
    await idle.hear(/Keep-Alive: timeout=130\r.*limits/s)
    await delay(5)
    await open(INFO).hear(/limits/)
    await idle.closed
  })

  it('is closed if it says nothing, or never ends its headers', async () => {
    const { open } = await startHttp({ limits: { handshakeMs: 20 } })
    const heard = await Promise.all([open().closed, open(INFO.slice(0, -2)).closed])
    expect(heard.flatMap(statusesIn)).toEqual([408, 408])
  })

  it('is served if its request has lain unread for too long, because the node was busy', async () => {
    const { open } = await startHttp({ limits: { handshakeMs: 100 } })
    const caller = open()
    const accepted = new Promise((resolve) => {
      subscribe('net.server.socket', resolve)
      onTestFinished(() => void unsubscribe('net.server.socket', resolve))
    })
    await Promise.all([once(caller.socket, 'connect'), accepted])
    caller.socket.write(INFO)
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300)
    expect(statusesIn(await caller.hear(/HTTP/))).toEqual([200])
  })

  it('may use TLS', needs('openssl', hasOpenssl), async () => {
    const tls = createCertificate()
    const { ask, node, server } = await startHttp({ tls })
    for (const each of [ADD, H2C]) expect((await ask('/v1/request', each)).text).toBe('add 5')
    const { decide } = node
    node.decide = (submission) => delay(20).then(() => decide(submission))
    const halfClosed = connectTls({ host: '127.0.0.1', port: server.address()?.port, ca: tls.cert }).end(post('one'))
    expect((await halfClosed.toArray()).join('')).toMatch(/one$/)
  })
})

it('a stop answers what it has taken, and says of the rest that it may have run', async () => {
  const { ask, open, node, server } = await startHttp({ limits: { closeMs: 60_000 } })
  const idle = open(INFO)
  await idle.hear(/limits/)
  let answer = (): void => {}
  node.decide = () =>
    new Promise((resolve) => {
      answer = () => resolve({ status: 'answered', seq: 1, answers: [null] })
    })
  const taken = ask('/v1/request', ADD)
  await waitUntil('the first request', () => node.submitted.length === 1)
  node.stall()
  const stalled = ask('/v1/request', ADD)
  await waitUntil('the second request', () => node.submitted.length === 2)
  server.stopAccepting()
  await idle.closed
  answer()
  expect((await taken).status).toBe(204)
  await server.stop()
  expect(faultOf(await stalled)).toBe('504 cancelled unknown')
})
