import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { describe, expect, it, onTestFinished } from 'vitest'
import type { Webhook } from '../../../../src/users/integrations/types.ts'
import { encodeDelivery, encodeReply } from '../../../../src/users/webhooks/messages.ts'
import { CALL_LIMITS, Receiver } from '../../../../src/users/webhooks/receiver.ts'
import { startReceiver } from '../../../helpers/webhook-receiver.ts'

const { signal } = new AbortController()
const MESSAGE = { target: '/hidden?key=hidden', headers: {}, body: Buffer.from('{}') }

async function start(reply: boolean, respond: (response: ServerResponse) => unknown, timeoutMs = 30_000) {
  const server = await startReceiver()
  server.respond = respond
  const receiver = new Receiver(
    { url: server.url, method: 'POST', reply },
    { ...CALL_LIMITS, timeoutMs, discardMs: 50 }
  )
  onTestFinished(() => receiver.close())
  return { server, call: () => receiver.call(MESSAGE, signal) }
}

/** Writes until the other side hangs up. */
function flood(socket: Socket | null, head: string, piece: string): Promise<unknown> {
  const more = (error?: unknown): unknown => error || socket?.write(piece.repeat(500), more)
  socket?.write(head, more)
  return new Promise((resolve) => socket?.on('close', resolve))
}

describe('a call of a receiver', () => {
  it('follows no redirect, and reads Retry-After within a bound', async () => {
    const other = await startReceiver()
    const { server, call } = await start(false, (response) => response.writeHead(307, { location: other.url }).end())
    await expect(call()).resolves.toMatchObject({ status: 307, retryAfterMs: 0 })
    expect(other.connections).toBe(0)
    for (const [after, retryAfterMs] of [
      ['7', 7000],
      ['Fri, 31 Dec 2100 23:59:59 GMT', 3_600_000],
      ['soon', 0]
    ] as const) {
      server.respond = (response) => response.writeHead(429, { 'retry-after': after }).end()
      await expect(call()).resolves.toMatchObject({ status: 429, retryAfterMs })
    }
  })

  const CHUNKED = 'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n'
  it.for([
    ['a body', CHUNKED, `40\r\n${'x'.repeat(64)}\r\n`, true],
    ['interim responses', '', 'HTTP/1.1 102 Processing\r\n\r\n', false],
    ['empty lines', '', '\r\n', false]
  ] as const)('hangs up on a flood of %s', async ([, head, piece, hasStatus]) => {
    for (const reply of [true, false]) {
      let closed: Promise<unknown> | undefined
      const { call } = await start(reply, ({ socket }) => (closed = flood(socket, head, piece)))
      const outcome = await call().catch((error: unknown) => error)
      expect(outcome).toMatchObject(
        hasStatus ? { status: 200, ...(reply && { omitted: 'too_large' }) } : { code: 'too_large' }
      )
      await closed
    }
  })

  it('keeps its connection, and drops it if it floods between calls', async () => {
    let socket: Socket | null = null
    const { server, call } = await start(true, (response) => {
      socket = response.socket
      response.end('ok')
    })
    for (let count = 0; count < 3; count++) expect(String((await call()).body)).toBe('ok')
    expect(server.connections).toBe(1)
    await flood(socket, '', 'x')
  })

  it('gives up on silence, and needs the end of a body only for a reply', async () => {
    let closed: Promise<unknown> | undefined
    const silent = await start(false, (response) => (closed = once(response, 'close')), 100)
    await expect(silent.call()).rejects.toMatchObject({ code: 'timeout' })
    await closed
    await expect((await start(false, (response) => response.write('x'))).call()).resolves.toMatchObject({ status: 200 })
    const cut = await start(true, (response) => response.write('{"rate": 1', () => response.destroy()))
    await expect(cut.call()).rejects.toMatchObject({ code: expect.stringMatching(/closed|ECONNRESET/) })
  })

  it('names neither the path nor the response in an error', async () => {
    const { server } = await start(false, ({ socket }) => socket?.end('hidden\r\n'))
    const urls = { malformed: server.url, not_tls: server.url.replace('http', 'https') }
    for (const [code, url] of Object.entries(urls)) {
      const receiver = new Receiver({ url: `${url}/hidden?key=hidden`, method: 'POST', reply: false })
      await expect(receiver.call(MESSAGE, signal)).rejects.toMatchObject({
        code,
        message: expect.not.stringContaining('hidden')
      })
    }
  })
})

describe('the messages', () => {
  const webhook: Webhook = {
    url: 'https://rates.example/latest?base=EUR-and-more&apikey=k3y/in+the-url',
    topics: ['*'],
    method: 'POST',
    headers: { authorization: 'Bearer k3y-in-a-header', accept: 'application/json' },
    reply: true,
    secret: `whsec_${Buffer.alloc(32, 7).toString('base64')}`,
    afterSeq: 0
  }
  const value = Buffer.from('{"n": 12345678901234567890, "s": "é"}')
  const event = { id: 'evt_5_1000_2', topic: 'a/b', value, seq: 5, index: 2, timeMs: 1000 }
  const replyTo = (body: string | Buffer) =>
    String(encodeReply(webhook, event, { status: 200, body: Buffer.from(body) }))

  it('pass the value on byte for byte, and a GET has no body', () => {
    expect(String(encodeDelivery(webhook, event, 0).body)).toBe(
      `{"type":"a/b","timestamp":"1970-01-01T00:00:01.000Z","data":${value},"seq":5,"index":2}`
    )
    expect(encodeDelivery({ ...webhook, method: 'GET' }, event, 0).body).toHaveLength(0)
    const head = `reply {"id":"evt_5_1000_2","topic":"a/b","value":${value},"seq":5,"timeMs":1000,"status":200`
    expect(replyTo('\uFEFF{"a":1}\n')).toBe(`${head},"body":"{\\"a\\":1}\\n"}`)
    expect(replyTo(Buffer.of(255))).toBe(`${head},"base64":"/w=="}`)
  })

  it('keep a response that repeats a secret out of the ledgers', () => {
    const echoes = ['k3y-in-a-header', 'k3y/in+the-url', 'k3y\\/in+the-url', 'k3y%2Fin%2Bthe-url', webhook.secret]
    for (const echo of echoes) expect(() => replyTo(`{"you":"${echo}"}`), echo).toThrow('must not reach the ledgers')
    expect(replyTo('application/json, Bearer, EUR-and-more')).toContain('Bearer')
  })

  const KEY = 'q7Zr2mXw9Lk4Tb6Vd8Hs'
  const echoAt = (settings: Partial<Webhook>, echo: string) => () =>
    encodeReply({ ...webhook, ...settings }, event, { status: 200, body: Buffer.from(echo) })

  it.each<[string, Partial<Webhook>, string]>([
    ['of a signed URL', { url: `https://a.example/?sig=${KEY}` }, KEY],
    ['with other escapes', { headers: { 'x-api-key': `${KEY}+a=` } }, `"${KEY}\\u002Ba="`],
    ['among cookies', { headers: { cookie: `a=b; session=${KEY}` } }, `{"session":"${KEY}"}`],
    ['beside a longer cookie', { headers: { cookie: `a=${'b'.repeat(40)}; session=${KEY}` } }, `{"session":"${KEY}"}`],
    ['of Basic with a placeholder', { headers: { authorization: `Basic ${btoa(`${KEY}:X`)}` } }, `{"user":"${KEY}"}`],
    ['of Basic', { headers: { authorization: `Basic ${btoa(`${KEY}:`)}` } }, `{"user":"${KEY}"}`]
  ])('find the echo of a key %s', (_, settings, echo) => {
    expect(echoAt(settings, echo)).toThrow('must not reach the ledgers')
  })

  it('take no part of the question for a key', () => {
    const id = '5d1f0c52-7a0e-4c8b-9f43-2b6e8a91d7c4'
    const url = `https://a.example/accounts/${id}?author=shakespeare&keyword=invoices&author_name=shakespeare&passenger=shakespeare`
    const headers = { authorization: `Basic ${btoa(`name-of-the-account:${KEY}`)}` }
    expect(echoAt({ url, headers }, `${id} shakespeare invoices name-of-the-account`)).not.toThrow()
  })
})
