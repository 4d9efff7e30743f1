import { describe, expect, it } from 'vitest'
import { createKeyPair, Signer, toHex } from '../../../../src/base/crypto/index.ts'
import { FileAnswer } from '../../../../src/sdk/node/file-answer.ts'
import { encodeFileOfRead, openPartQuestion } from '../../../../src/sdk/node/file-parts.ts'
import { encodeSignedRead } from '../../../../src/users/http/api/credentials.ts'
import { headersOfFile } from '../../../../src/users/http/api/file-headers.ts'
import { NETWORK_ID } from '../helpers.ts'
import { faultOf, NOW_MS, startHttp } from './helpers.ts'

const READ = '/v1/read?message=get'

/** @param contract gets and returns bytes in latin1 strings */
async function startWith(contract: (input: string, download?: string) => string) {
  const http = await startHttp()
  http.node.reads.readWithSeq = async (_user, content, _signal, { download } = {}) => ({
    outputs: [Buffer.from(contract(Buffer.from(content).toString('latin1'), download), 'latin1')],
    seq: 1
  })
  return http
}

const serving = (file: () => FileAnswer) =>
  startWith((input, download) => encodeFileOfRead(file(), openPartQuestion(input)[0], download))

describe('a file as the answer of a read', () => {
  it('has ranges and a validator, and runs nothing', async () => {
    const file = new FileAnswer('<b>hello</b>', { name: 'a.html', type: 'text/html' })
    const { ask } = await serving(() => file)
    const whole = await ask(READ)
    expect(whole).toMatchObject({ status: 200, text: '<b>hello</b>' })
    expect(whole.headers).toMatchObject({
      'content-type': 'text/html',
      'content-disposition': 'attachment; filename="a.html"',
      'content-security-policy': "default-src 'none'; sandbox",
      'x-content-type-options': 'nosniff',
      'cache-control': 'private, no-cache',
      'accept-ranges': 'bytes'
    })
    const { etag } = whole.headers
    const get = (headers: Record<string, string | undefined>) => ask(READ, { headers })
    expect(await ask(READ, { method: 'HEAD' })).toMatchObject({ text: '', headers: { 'content-length': '12', etag } })
    expect(await get({ Range: 'bytes=3-7' })).toMatchObject({
      text: 'hello',
      headers: { 'content-range': 'bytes 3-7/12' }
    })
    expect(await get({ Range: 'bytes=-4', 'If-Range': etag })).toMatchObject({ status: 206, text: '</b>' })
    expect(await get({ Range: 'bytes=-4', 'If-Range': '"other"' })).toMatchObject({ status: 200, text: whole.text })
    expect(faultOf(await get({ Range: 'bytes=12-' }))).toBe('416 bad_range refused')
    expect(await ask('/v1/read', { body: 'get', headers: { Range: 'bytes=3-7' } })).toMatchObject({ text: whole.text })
    expect(await get({ 'If-None-Match': etag })).toMatchObject({ status: 304, text: '' })
    expect(await get({ Range: 'bytes=-4', 'If-Match': `"other", ${etag}` })).toMatchObject({ status: 206 })
    file.name = 'b.html'
    expect(faultOf(await get({ Range: 'bytes=-4', 'If-Match': etag }))).toBe('412 file_changed refused')
    expect(await get({ 'If-None-Match': etag })).toMatchObject({ status: 200, text: whole.text })
  })

  it('is computed once, however often it changes', async () => {
    let reads = 0
    const { ask } = await serving(() => new FileAnswer(Buffer.alloc(4_000_000, `${reads++}`)))
    expect([(await ask(READ)).bytes.equals(Buffer.alloc(4_000_000, '0')), reads]).toEqual([true, 1])
  })

  it('comes in parts from a library that knows no opening', async () => {
    const bytes = Buffer.alloc(1_100_000, 'abc')
    const head = JSON.stringify({ name: 'a', type: '', size: bytes.length, hash: 'h' })
    const { ask } = await startWith((input) => {
      const [question] = openPartQuestion(input)
      if (question === null) return `\x1efile json ${head}\n`
      const { id, start, length } = question
      return `\x1e${id} bytes ${head}\\n${bytes.subarray(start, start + length)}\n`
    })
    expect((await ask(READ)).bytes.equals(bytes)).toBe(true)
  })

  it('is one answer of such a library if it is small, however often it changes', async () => {
    let reads = 0
    const { ask } = await startWith((input) => {
      const text = `read ${reads++}`
      const head = JSON.stringify({ name: 'a', type: '', size: text.length, hash: text })
      const [question] = openPartQuestion(input)
      if (question === null) return `\x1efile json ${head}\n`
      const { id, start, length } = question
      return `\x1e${id} bytes ${head}\\n${text.slice(start, start + length)}\n`
    })
    expect(await ask(READ)).toMatchObject({ status: 200, text: 'read 1' })
  })

  it('never mixes two versions of a file that exceeds an answer', async () => {
    let reads = 0
    const { ask } = await serving(() => new FileAnswer(Buffer.alloc(7_400_000, `${Math.floor(reads++ / 2)}`)))
    await expect(ask(READ)).rejects.toThrow('aborted')
    expect(faultOf(await ask(READ, { headers: { Range: 'bytes=0-1' } }))).toBe('503 read_unavailable refused')
  })

  it('cannot be forged through a contract that repeats what users write', async () => {
    const file = new FileAnswer('<script>', { name: 'a.html', type: 'text/html' })
    const offer = encodeFileOfRead(file, null)
    const part = encodeFileOfRead(file, { id: '0'.repeat(32), start: 0, length: 8 })
    for (const contract of [
      (input: string) => input,
      () => offer,
      (input: string) => (/part/.test(input) ? part : offer)
    ]) {
      const { ask } = await startWith(contract)
      const { headers, text } = await ask('/v1/read', { body: offer.slice(0, -1) })
      expect([headers['content-type'], headers.etag, JSON.parse(text).size]).toEqual(['application/json', undefined, 8])
    }
  })

  it.each([
    ['image/PNG', 'image/png', 'inline'],
    ['text/plain', 'text/plain; charset=utf-8', 'inline'],
    ['text/csv;charset="windows-1252"', 'text/csv; charset=windows-1252', 'attachment'],
    ['image/svg+xml', 'image/svg+xml', 'attachment'],
    ['application/xhtml+xml', 'application/xhtml+xml', 'attachment'],
    ['text/javascript', 'text/plain; charset=utf-8', 'attachment'],
    ['application/x-ecmascript', 'text/plain; charset=utf-8', 'attachment'],
    ['text/css', 'text/plain; charset=utf-8', 'attachment'],
    ['image/png;x=1, text/html', 'image/png', 'inline'],
    ['image/png, text/html', 'application/octet-stream', 'attachment'],
    ['text/plain\r\nSet-Cookie: a', 'application/octet-stream', 'attachment'],
    ['', 'application/octet-stream', 'attachment']
  ])('of the type %j is %s, %s', (type, sent, way) => {
    expect(headersOfFile({ name: 'a', type })).toMatchObject({
      'Content-Type': sent,
      'Content-Disposition': `${way}; filename="a"`
    })
  })

  it.each([
    ['a"; b=%41.txt', `filename="a__ b=_41.txt"; filename*=UTF-8''a%22%3B%20b%3D%2541.txt`],
    ["Ü's 😀.pdf", `filename="_'s _.pdf"; filename*=UTF-8''%C3%9C%27s%20%F0%9F%98%80.pdf`],
    ['../a\\b\r\nX: 1\ud800', 'filename=".._a_b__X: 1_"'],
    ['a\u202efdp.exe', 'filename="a_fdp.exe"'],
    [`${'a'.repeat(5000)}.pdf`, `filename="${'a'.repeat(176)}.pdf"`],
    ['', 'filename="file"']
  ])('keeps its name as text (%#)', (name, parameters) => {
    expect(headersOfFile({ name, type: '' })['Content-Disposition']).toBe(`attachment; ${parameters}`)
  })
})

it('a signed link proves its user for one message, until it expires', async () => {
  const { ask, node } = await startHttp()
  const signer = new Signer(createKeyPair())
  const link = (expiry: number) => {
    const signature = toHex(signer.sign(encodeSignedRead(NETWORK_ID, expiry, Buffer.from('get'))))
    return `${READ}&user=${signer.publicKey}&expiry=${expiry}&signature=${signature}`
  }
  const good = link(NOW_MS + 86_400_000)
  expect(await ask(`${good}&after=9`)).toMatchObject({ status: 200, headers: { 'hp-ledger': '9' } })
  expect(faultOf(await ask(good.replace('=get', '=other')))).toBe('401 bad_signature refused')
  expect(faultOf(await ask(good.replace(/&signature.*/, '')))).toBe('400 bad_request refused')
  expect(faultOf(await ask(link(NOW_MS + 2 * 86_400_000)))).toBe('400 bad_expiry refused')
  expect((await ask(link(NOW_MS - 1))).text).toContain('this link has expired')
  expect(node.readers).toEqual([{ user: signer.publicKey, input: 'get\n' }])
})

it("a node that follows a slow validator's clock accepts reads and links that are signed by either time", async () => {
  const { ask, node } = await startHttp()
  const trueMs = NOW_MS + 2 * 3_600_000
  Object.assign(node, { ownNow: () => trueMs })
  const signer = new Signer(createKeyPair())
  const sign = (expiry: number) => toHex(signer.sign(encodeSignedRead(NETWORK_ID, expiry, Buffer.from('get'))))
  const read = (expiry: number) =>
    ask(READ, { headers: { 'HP-User': signer.publicKey, 'HP-Expiry': String(expiry), 'HP-Signature': sign(expiry) } })
  const follow = (expiry: number) => ask(`${READ}&user=${signer.publicKey}&expiry=${expiry}&signature=${sign(expiry)}`)
  for (const timeMs of [NOW_MS, trueMs]) {
    expect((await read(timeMs + 60_000)).status).toBe(200)
    expect((await follow(timeMs + 86_400_000)).status).toBe(200)
    for (const expiry of [timeMs - 1, timeMs + 300_001])
      expect(faultOf(await read(expiry))).toBe('400 bad_expiry refused')
  }
})
