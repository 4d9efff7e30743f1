import { describe, expect, it } from 'vitest'
import { agreeableHeaders, headersForServer } from '../../../src/adapters/http/headers.ts'
import { encodeRequest, type Header, parseRequest, parseResponse } from '../../../src/adapters/http/message.ts'

const bytes = (text: string) => Buffer.from(text, 'latin1')

describe('a request as a message', () => {
  it.each([
    ['GET /a?b=1', [], ''],
    ['POST /a {"x": 1}', [['content-type', 'application/json']], '{"x": 1}'],
    ['POST /a x=1\ny', [['content-type', 'application/x-www-form-urlencoded']], 'x=1\ny'],
    ['PUT /a HTTP/1.1\r\nA:  b \r\n\r\n\r\nbody', [['a', 'b']], '\r\nbody'],
    ['VERSION-CONTROL /a', [], ''],
    ['DELETE /a\nName: \xc3\xa0', [['name', '\xc3\xa0']], '']
  ])('may be written as %j', (text, headers, body) => {
    const request = parseRequest(bytes(text))
    expect(request).toMatchObject({ headers, body: bytes(body) })
    expect(parseRequest(encodeRequest(request))).toEqual(request)
  })

  it('ends where the message ends, whatever its headers say', () => {
    const hidden = 'GET /admin HTTP/1.1\r\nHp-User: boss\r\n\r\n'
    const head = 'POST / HTTP/1.1\nContent-Length: 0\nTransfer-Encoding: chunked\nConnection: keep-alive\n\n'
    expect(parseRequest(bytes(head + hidden))).toMatchObject({ headers: [], body: bytes(hidden) })
  })

  it.each([
    'hello',
    'see /a',
    'CONNECT /',
    'GET http://other/',
    'GET /a\rb',
    'GET /\nA: b\rHp-User: boss',
    'GET /\nA: b\n Hp-User: boss',
    'GET /\nHp-User : boss',
    'GET /\nA: \0',
    `GET /${'a'.repeat(50_000)}`,
    `GET /\nA: ${'a'.repeat(50_000)}`,
    `GET /\n${'A: b\n'.repeat(101)}`
  ])('is refused in case %#', (text) => {
    expect(() => parseRequest(bytes(text))).toThrow(expect.objectContaining({ name: 'HttpMessageError' }))
  })

  it('cannot say who calls, in any spelling', () => {
    const forged = ['hp-user', 'hp_user', 'hp.user', 'hp-time', 'x-forwarded-for', 'forwarded', 'accept-encoding']
    const given = [...forged, 'cookie', 'host', 'host'].map((name, index): Header => [name, String(index)])
    expect(headersForServer(given, [['hp-user', 'real']])).toEqual([
      ['host', '8'],
      ['cookie', '7'],
      ['hp-user', 'real']
    ])
  })

  it('keeps a name with punctuation, unless a gateway could read it as a reserved one', () => {
    const reserved = [
      'hp-user',
      'x-forwarded-for',
      'x-forwarded-proto',
      'x-real-ip',
      'content-length',
      'transfer-encoding',
      'cf-connecting-ip',
      'remote-user',
      'x-auth-request-email'
    ]
    for (const mark of "_.!#$%&'*+^`|~") {
      const own: Header = [`x-amz-meta-order${mark}id`, '7']
      const given = [...reserved.map((name): Header => [name.replace('-', mark), 'https']), own]
      expect(headersForServer(given, []).slice(1)).toEqual([own])
      expect(headersForServer(given, [], false).slice(1)).toEqual([])
    }
  })

  it('keeps what a proxy has set, and loses other spellings of it', () => {
    const set: Header[] = [
      ['remote-user', 'ann'],
      ['x-tenant', 'a']
    ]
    expect(headersForServer([['x_tenant', 'b'], ...set, ['x.tenant', 'c']], []).slice(1)).toEqual(set)
  })

  it('may say that it came over TLS, and nothing else about its way', () => {
    const told = (scheme: string) =>
      headersForServer(
        [
          ['x-forwarded-proto', scheme],
          ['x-forwarded-host', 'b']
        ],
        []
      ).slice(1)
    expect([told('https'), told('javascript')]).toEqual([[['x-forwarded-proto', 'https']], []])
  })
})

describe('a response as a message', () => {
  it.each(['', 'HTTP 101', 'HTTP 600', 'HTTP 200\nA: b\rSet-Cookie: c'])('is refused as %j', (text) => {
    expect(() => parseResponse(bytes(text))).toThrow(expect.objectContaining({ name: 'HttpMessageError' }))
  })

  it('loses what differs between nodes, and keeps the tag of its content', () => {
    const agree = (headers: Record<string, string>) =>
      Object.fromEntries(agreeableHeaders(Object.entries(headers), 'a'))
    expect(agree({ date: 'now', server: 'x/1', etag: '"hash"', expires: '0' })).toEqual({
      etag: '"hash"',
      expires: '0'
    })
    expect(agree({ 'set-cookie': 'a=b; Max-Age=9; Expires=soon; Path=/' })['set-cookie']).toBe('a=b; Max-Age=9; Path=/')
    expect(agree({ 'set-cookie': 'a=; Expires=1970' })['set-cookie']).toBe('a=; Expires=1970')
  })

  it.each([
    ['http://a/next?x', '/next?x'],
    ['http://a//other', 'http://a//other'],
    ['http://a/\\other', 'http://a/\\other'],
    ['http://a.other/', 'http://a.other/']
  ])('leads from %s to %s', (given, agreed) => {
    expect(agreeableHeaders([['location', given]], 'a')).toEqual([['location', agreed]])
  })
})
