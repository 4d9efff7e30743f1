import { randomUUID } from 'node:crypto'
import { gzipSync } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { digestOfPage, parseRequest } from '../../../src/adapters/http/message.ts'
import type { AdapterOptions } from '../../../src/adapters/options.ts'
import { decodeRequestBatch, encodeRequestBatch } from '../../../src/base/codec/request-batch.ts'
import { createKeyPair, Signer, toHex } from '../../../src/base/crypto/index.ts'
import { WIRE } from '../../../src/base/model/wire.ts'
import { HttpCalls } from '../../../src/users/http/api/calls.ts'
import { encodeSignedRead } from '../../../src/users/http/api/credentials.ts'
import { idempotentSignerOf, parseRetryKey } from '../../../src/users/http/api/one-time.ts'
import type { ApiNode } from '../../../src/users/http/api/types.ts'
import { HttpError } from '../../../src/users/http/errors.ts'
import type { Exchange } from '../../../src/users/http/exchange.ts'
import type { AdapterParts } from '../../../src/users/http/service/adapters/messages.ts'
import { vouchFor } from '../../../src/users/http/service/adapters/stand-ins.ts'
import { createAdapterFallback } from '../../../src/users/http/service/adapters/web-adapter.ts'
import { BUDGET } from '../../../src/users/http/service/adapters/writing-reads.ts'
import type { HttpFallback } from '../../../src/users/http/types.ts'
import { adapterParts } from '../../helpers/adapter-parts.ts'
import { NOW_MS, startHttp } from '../users/http/helpers.ts'

const networkId = 'a'.repeat(64)
const ADDRESS = '203.0.113.1'
const signer = new Signer(createKeyPair())
const NODE = {
  networkId,
  facts: () => ({}),
  now: () => 0
} as ApiNode

interface Call {
  headers?: Record<string, string>
  body?: Uint8Array
  /** What the program answers, one after another. */
  answers?: string[]
  parts?: Partial<AdapterParts>
}

/** Serves one exchange, and returns what reached the program and the caller. */
async function call(line: string, { headers = {}, body = Buffer.of(), answers = ['HTTP 200'], parts }: Call = {}) {
  const [method, path] = line.split(' ')
  const [given, sent]: [string[], unknown[]] = [[], []]
  const answer = (kind: string, message: Uint8Array) => {
    given.push(`${kind} ${Buffer.from(message)}`)
    return Buffer.from(answers.shift() ?? '')
  }
  const answered = (payload: Buffer) => ({ answers: [{ kind: 'text', payload }] })
  const calls = {
    read: async (_: Exchange, message: Uint8Array, user = 'nobody') => ({
      outputs: [answer(`read of ${user}`, message)]
    }),
    request: async (_: Exchange, message: Uint8Array) => answered(answer('request', message)),
    requestSigned: async () => answered(answer('signed', Buffer.of()))
  }
  const exchange = {
    ...{ method, path, query: '', request: { headers, rawHeaders: Object.entries(headers).flat() } },
    address: ADDRESS,
    parameters: new Map(),
    shares: { countUser: () => {} },
    header: (name: string) => headers[name],
    body: async () => body,
    send: async (...response: unknown[]) => sent.push(...response),
    begin: (...head: unknown[]) => sent.push(...head)
  }
  await createAdapterFallback({
    ...adapterParts({ reads: ['/graphql'] }),
    node: NODE,
    calls: calls as unknown as HttpCalls,
    ...parts
  })(exchange as unknown as Exchange)
  return { given, sent }
}

async function startAdapted(options: Parameters<typeof startHttp>[0] = {}, adapter: Partial<AdapterOptions> = {}) {
  const fallbacks: HttpFallback[] = []
  const started = await startHttp(options, fallbacks)
  fallbacks.push(
    createAdapterFallback({
      ...adapterParts(adapter),
      node: started.node,
      calls: new HttpCalls(started.node),
      nameCaller: (address) => [vouchFor(signer, address)]
    })
  )
  return started
}

const signed = (bytes: Uint8Array) => ({ 'hp-user': signer.publicKey, 'hp-signature': toHex(signer.sign(bytes)) })

describe('the route to the http adapter', () => {
  it('makes GET and HEAD reads, and keeps addresses and its own key out of the ledger', async () => {
    expect((await call('HEAD /a')).given).toEqual([
      'read of nobody GET /a HTTP/1.1\nhp-method: HEAD\nhp-part: first\n\n\n'
    ])
    const headers = { host: 'h', 'x-forwarded-for': '1.2.3.4', 'idempotency-key': `1700000000-${'k'.repeat(16)}` }
    expect((await call('PUT /a', { headers, body: Buffer.from('x') })).given).toEqual([
      'request PUT /a HTTP/1.1\nhost: h\n\nx'
    ])
    expect((await call('PUT /a', { headers: { 'idempotency-key': 'own' } })).given[0]).toContain('idempotency-key: own')
  })

  it('sends a read through a ledger if the adapter says that it writes, unless it is signed', async () => {
    const writes = 'HTTP 405\nhp-adapter: writes\n\n'
    const { given, sent } = await call('HEAD /out', { headers: { cookie: 'a=1' }, answers: [writes, 'HTTP 302'] })
    expect([given[1], sent[0]]).toEqual(['request HEAD /out HTTP/1.1\ncookie: a=1\n\n', 302])
    const headers = { ...signed(encodeSignedRead(networkId, 1000, Buffer.from('GET /out'))), 'hp-expiry': '1000' }
    await expect(call('GET /out', { headers, answers: [writes] })).rejects.toMatchObject({ status: 405 })
  })

  it("answers HEAD with the server's length, and with a GET's head only if that writes nothing", async () => {
    const head = async (...answers: string[]) => (await call('HEAD /a', { answers })).sent.slice(0, 2)
    expect(await head('HTTP 200\nhp-length: 7')).toEqual([200, expect.objectContaining({ 'Content-Length': '7' })])
    expect((await head('HTTP 405\nhp-adapter: writes', 'HTTP 200'))[1]).not.toHaveProperty('Content-Length')
    expect((await head('HTTP 501', 'HTTP 200\n\npage'))[0]).toBe(200)
    const refused = await call('HEAD /a', { answers: ['HTTP 501', 'HTTP 405\nhp-adapter: writes'] })
    expect([refused.sent[0], refused.given.length]).toEqual([501, 2])
  })

  it('passes every method, and makes the safe ones reads with their bodies', async () => {
    const body = Buffer.from('<a/>\n')
    for (const method of ['PROPFIND', 'REPORT', 'SEARCH', 'QUERY'])
      expect((await call(`${method} /a`, { body })).given).toEqual([
        `read of nobody ${method} /a HTTP/1.1\nhp-part: first\n\n<a/>\n\n`
      ])
    for (const method of ['MKCALENDAR', 'PROPPATCH', 'MOVE', 'LOCK'])
      expect((await call(`${method} /a`, { body })).given).toEqual([`request ${method} /a HTTP/1.1\n\n<a/>\n`])
  })

  it('tells the scheme that a listed proxy names', async () => {
    const headers = { Host: 'localhost', 'X-Forwarded-Proto': 'https', Cookie: `a=${'b'.repeat(20_000)}` }
    const isTold = async (proxies: string[]) => {
      const { node, ask } = await startAdapted({ proxies })
      await ask('/a', { body: 'x', headers })
      const message = Buffer.from(node.submitted[0]?.content ?? [])
      expect(message.includes(headers.Cookie)).toBe(true)
      return message.includes('x-forwarded-proto: https\n')
    }
    expect(await isTold(['127.0.0.1'])).toBe(true)
    expect(await isTold(['192.0.2.1'])).toBe(false)
  })

  it('names each caller by a stand-in, which does not make a repetition another request', async () => {
    const { node, ask } = await startAdapted({ proxies: ['127.0.0.1'] })
    const key = `${NOW_MS / 1000}-${'k'.repeat(16)}`
    for (const address of ['203.0.113.5', '203.0.113.9'])
      await ask('/a', {
        body: 'x',
        headers: { 'X-Forwarded-For': address, 'Hp-Caller': 'own', 'Idempotency-Key': key }
      })
    const batches = node.submitted.map(({ content }) => decodeRequestBatch(content))
    const [first, second] = batches.map(({ messages }) => Buffer.concat(messages).toString())
    expect(first?.match(/^hp-caller: .*/gm)).toEqual([vouchFor(signer, '203.0.113.5').join(': ')])
    expect(`${first}${second}`).not.toContain('203.0.113')
    expect(first).not.toBe(second)
    expect(batches[0]?.nonce).toEqual(batches[1]?.nonce)
  })

  it('makes the same request of two attempts that a proxy has marked', async () => {
    const attempt = async (mark: string) => {
      const headers = { 'x-request-id': mark, traceparent: mark, via: mark, 'cf-connecting-ip': mark }
      return (await call('POST /a', { headers })).given
    }
    expect(await attempt('1')).toEqual(await attempt('2'))
  })

  it("offers no key for a repetition that would replace the application's own", async () => {
    const { node, ask } = await startAdapted()
    node.decide = async () => ({ status: 'unknown', code: 'dropped', reason: 'lost' })
    const own = await ask('/a', { body: 'x', headers: { 'Idempotency-Key': 'own' } })
    expect([own.headers['idempotency-key'], own.text]).toEqual([undefined, expect.stringContaining('only if')])
    expect((await ask('/a', { body: 'x' })).headers).toHaveProperty('idempotency-key')
  })

  it('makes one request of all attempts with a UUID, which no validator sees', async () => {
    const { node, ask } = await startAdapted({}, { hashkeys: true })
    node.changedFacts = { wireVersion: WIRE.newest }
    const key = '5d1f0c52-7a0e-4c8b-9f43-2b6e8a91d7c4'
    for (const text of [key, key, `"${key.toUpperCase()}"`, randomUUID()])
      await ask('/a', { body: 'x', headers: { 'Idempotency-Key': text } })
    const [first, second] = node.submitted
    expect([first?.user, second?.content]).toEqual([idempotentSignerOf(parseRetryKey(key)).publicKey, first?.content])
    const given = node.submitted.map(({ content }) => /idempotency-key: (.*)/.exec(`${Buffer.from(content)}`)?.[1])
    const hash = 'cd3bcbdd-1487-4f56-8079-dff5f26e0ae4'
    expect(given).toEqual([hash, hash, `"${hash}"`, expect.not.stringContaining(hash)])
  })

  it.each([
    ['for a program of an earlier release', {}, WIRE.newest],
    ['if the project says so', { hashkeys: false }, WIRE.newest],
    ['while nodes of an earlier release may serve', { hashkeys: true }, WIRE.hashedKeys - 1]
  ])('passes a UUID on %s, and then derives no signing key from it', async (_, options, wireVersion) => {
    const { node, ask } = await startAdapted({}, options)
    node.changedFacts = { wireVersion }
    const key = randomUUID()
    await ask('/a', { body: 'x', headers: { 'Idempotency-Key': key } })
    expect(Buffer.from(node.submitted[0]?.content ?? []).toString()).toContain(`idempotency-key: ${key}`)
    expect(node.submitted[0]?.user).not.toBe(idempotentSignerOf(parseRetryKey(key)).publicKey)
  })

  it('frames a response itself, and lets no program speak for the node or to its proxy', async () => {
    const head = 'HTTP 200\nContent-Length: 0\nHP-Ledger: 1\nX-Accel-Redirect: /etc\nSet-Cookie: a\nSet-Cookie: b\n\n'
    expect((await call('POST /', { answers: [`${head}HTTP/1.1 200`] })).sent).toEqual([
      200,
      { 'set-cookie': ['a', 'b'], 'content-type': 'application/octet-stream', 'x-content-type-options': 'nosniff' },
      Buffer.from('HTTP/1.1 200')
    ])
    await expect(call('POST /', { answers: ['<script>'] })).rejects.toMatchObject({ status: 502 })
  })

  it('reads again while the server starts', async () => {
    const { sent } = await call('GET /', { answers: ['HTTP 503\nhp-adapter: starting', 'HTTP 204'] })
    expect(sent[0]).toBe(204)
  })

  it('takes a signature only for the path that it covers', async () => {
    const messages = [Buffer.from('POST /a x')]
    const body = encodeRequestBatch({ networkId, expiryMs: 1, nonce: new Uint8Array(16), isRaw: false, messages })
    expect((await call('POST /a', { headers: signed(body), body })).given).toEqual(['signed '])
    await expect(call('POST /b', { headers: signed(body), body })).rejects.toMatchObject({ status: 400 })
    const headers = { ...signed(encodeSignedRead(networkId, 1, Buffer.from('GET /a'))), 'hp-expiry': '1' }
    expect((await call('GET /a', { headers })).given).toEqual([
      `read of ${signer.publicKey} GET /a HTTP/1.1\nhp-part: first\n\n\n`
    ])
    await expect(call('GET /b', { headers })).rejects.toMatchObject({ status: 401 })
  })

  it('takes the signature of a read only for the body that it covers', async () => {
    const headers = { ...signed(encodeSignedRead(networkId, 1, Buffer.from('REPORT /a\nmine'))), 'hp-expiry': '1' }
    expect((await call('REPORT /a', { headers, body: Buffer.from('mine') })).sent[0]).toBe(200)
    await expect(call('REPORT /a', { headers, body: Buffer.from('all') })).rejects.toMatchObject({ status: 401 })
  })
})

describe('a read that the adapter defers', () => {
  const DEFERRED = 'HTTP 405\nhp-adapter: writes\nhp-deferred: 1'
  const node = { ...NODE, facts: () => ({ wireVersion: WIRE.newest, ledger: { seq: 1 } }) } as ApiNode
  const NO_ROOM = `HTTP 503\nhp-page-digest: ${digestOfPage({ status: 200, headers: [], body: Buffer.from('file') }, 4)}`
  const running = { ...adapterParts().server, isRunning: () => true }

  it.each([
    ['GET', 'the response of the ledger', ['HTTP 401'], 401],
    ['GET', "the server's own 503", ['HTTP 503', 'HTTP 200'], 503],
    ['GET', 'the success of a read if the ledger has no response', ['HTTP 502', 'HTTP 200\nset-cookie: a=1'], 200],
    ['GET', 'a download for which its ledger had no room', [NO_ROOM, DEFERRED, 'HTTP 200\n\nfile'], 200],
    ['GET', 'no other page of that length', [NO_ROOM, DEFERRED, 'HTTP 200\n\nnone'], 503],
    ['GET', 'no login page in its place', ['HTTP 502', DEFERRED, `HTTP 200\n\n${'x'.repeat(1e6)}`], 502],
    ['GET', 'no refusal of a read', ['HTTP 502', 'HTTP 401'], 502],
    ['GET', 'no page of a read that may have written', ['HTTP 502', 'HTTP 200\nhp-adapter: wrote state'], 502],
    ['HEAD', 'the head of a GET if the server lacks HEAD', ['HTTP 501', 'HTTP 501', 'HTTP 200\n\npage'], 200],
    ['HEAD', 'the 404 for what only a server for reads still has', ['HTTP 404', 'HTTP 200\nhp-length: 4'], 404]
  ])('%s gets %s', async (method, _, answers, status) => {
    const { sent } = await call(`${method} /a`, { answers: [DEFERRED, ...answers], parts: { node } })
    expect(sent[0]).toBe(status)
    expect(sent[1]).not.toHaveProperty('set-cookie')
  })

  it("gets the server's refusal of HEAD with a session, and not the head of a page for logged-out users", async () => {
    const answers = [DEFERRED, 'HTTP 501', 'HTTP 501', 'HTTP 200\n\nplease log in']
    expect((await call('HEAD /a', { headers: { cookie: 'id=1' }, answers, parts: { node } })).sent[0]).toBe(501)
  })

  it('gets the local output that its answer names, unless a repetition or this node needs an agreed one', async () => {
    const answers = () => [DEFERRED, 'HTTP 200\nhp-local: 1']
    const server = {
      ...running,
      localOutputsOf: () => ['HTTP 200\n\nother', 'HTTP 304'].map((each) => Buffer.from(each))
    }
    const { given, sent } = await call('GET /a', { answers: answers(), parts: { node, server } })
    expect([given[1], sent[0]]).toEqual(['request GET /a HTTP/1.1\nhp-local: 1\n\n', 304])
    const headers = { 'idempotency-key': `1700000000-${'k'.repeat(16)}` }
    const alone = { ...server, isAlone: () => true }
    for (const more of [{ headers, parts: { node, server } }, { parts: { node, server: alone } }])
      expect((await call('GET /a', { answers: answers(), ...more })).given[1]).toBe('request GET /a HTTP/1.1\n\n')
    const lacking = call('GET /a', { answers: [...answers(), DEFERRED], parts: { node } })
    await expect(lacking).rejects.toMatchObject({ status: 504, code: 'answers_missing' })
  })

  it('is no logged-out page if its ledger fails, unless the caller accepts stale data', async () => {
    const calls = {
      read: async (_: Exchange, message: Uint8Array) => {
        const text = `${Buffer.from(message)}`
        const isDeferred = /hp-may-defer: running/.test(text) || (/hp-may-defer/.test(text) && /cookie/.test(text))
        return { outputs: [Buffer.from(isDeferred ? DEFERRED : 'HTTP 200\n\nplease log in')] }
      },
      request: () => Promise.reject(new HttpError(503, 'void', 'no result'))
    } as unknown as HttpCalls
    const parts = { node, calls, server: running }
    await expect(call('GET /a', { headers: { cookie: 'id=1' }, parts })).rejects.toMatchObject({ code: 'void' })
    expect((await call('GET /a', { headers: { cookie: 'id=1', 'hp-accept-stale': 'true' }, parts })).sent[0]).toBe(200)
    // This one was deferred only to spare a start.
    expect((await call('GET /a', { parts })).sent[0]).toBe(200)
  })

  it('is refused once its budget is spent, and is then not offered a ledger merely to spare a start', async () => {
    const parts = { writing: adapterParts().writing, node, server: running }
    const offerOf = async () => /hp-may-defer: (\w+)/.exec((await call('GET /a', { parts })).given.join())?.[1]
    expect(await offerOf()).toBe('running')
    parts.writing.budgetOf(ADDRESS).borrow(2 * BUDGET.burst)
    expect(await offerOf()).toBe('maybe')
    const answers = [DEFERRED, 'HTTP 200\n\nplease log in']
    await expect(call('GET /a', { answers, parts })).rejects.toMatchObject({ status: 429 })
  })
})

describe('what a client has sent', () => {
  const body = gzipSync('text')
  const headers = { 'content-encoding': 'gzip', 'x-amz-meta-order_id': '7', 'accept-encoding': 'identity' }

  it.each([
    ['reaches the ledger unchanged', {}, body, headers],
    ['is unpacked for a server that relies on it', { verbatim: false }, Buffer.from('text'), {}]
  ])('%s', async (_, options, dueBody, dueHeaders) => {
    const { node, ask } = await startAdapted({}, options)
    await ask('/a', { body, headers })
    const request = parseRequest(
      Buffer.concat(node.submitted.flatMap(({ content }) => decodeRequestBatch(content).messages))
    )
    expect(request.body).toEqual(dueBody)
    expect(Object.fromEntries(request.headers.filter(([name]) => name in headers))).toEqual(dueHeaders)
  })

  it('is refused with the name of the setting if it is too large', async () => {
    const { status, text } = await (await startAdapted()).ask('/a', { body: Buffer.alloc(65_536) })
    expect([status, text]).toEqual([413, expect.stringContaining('maxbody')])
  })

  it('may have any coding, and be the body of a GET', async () => {
    const { node, ask } = await startAdapted()
    await ask('/a', { method: 'GET', body: 'query', headers: { 'content-encoding': 'br', 'content-length': 5 } })
    expect(node.readers[0]?.input).toMatch(/content-encoding: br\n.*\nquery\n$/s)
  })
})

describe('a POST to a path of `reads`', () => {
  const body = Buffer.from('query')
  const waysOf = async (line: string, more: Call = {}) =>
    (await call(line, { body, ...more })).given.map((each) => each.split(' ')[0])

  it('is a read, unlike other paths and methods', async () => {
    expect((await call('POST /graphql', { body })).given).toEqual([
      'read of nobody POST /graphql HTTP/1.1\nhp-part: first\n\nquery\n'
    ])
    expect([await waysOf('POST /other'), await waysOf('PUT /graphql')]).toEqual([['request'], ['request']])
  })

  it('goes through a ledger with its body if it writes', async () => {
    const answers = ['HTTP 405\nhp-adapter: writes\nhp-wrote: n=db', 'HTTP 201']
    const { given, sent } = await call('POST /graphql', { body, answers })
    expect([given[1], sent[0]]).toEqual(['request POST /graphql HTTP/1.1\n\nquery', 201])
  })

  it('skips the read if it may be a retry', async () => {
    const headers = { 'idempotency-key': `1700000000-${'k'.repeat(16)}` }
    expect(await waysOf('POST /graphql', { headers })).toEqual(['request'])
  })

  it('can be signed as a read, and still as a batch', async () => {
    const headers = { ...signed(encodeSignedRead(networkId, 1, Buffer.from('POST /graphql\nquery'))), 'hp-expiry': '1' }
    expect(await waysOf('POST /graphql', { headers })).toEqual(['read'])
    const messages = [Buffer.from('POST /graphql x')]
    const batch = encodeRequestBatch({ networkId, expiryMs: 1, nonce: new Uint8Array(16), isRaw: false, messages })
    expect(await waysOf('POST /graphql', { headers: signed(batch), body: batch })).toEqual(['signed'])
  })
})
