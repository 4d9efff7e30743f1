import { brotliCompressSync, deflateSync, gzipSync } from 'node:zlib'
import { serialize } from 'bson'
import { expect, it } from 'vitest'
import { encodeRequest, type Header } from '../../../src/adapters/http/message.ts'
import type { CallLine } from '../../../src/client/calls/line.ts'
import { Uploader } from '../../../src/client/files/uploader.ts'
import { decodeMessage } from '../../../src/operator/requests/decoding.ts'

const TYPED = 'Müller & Söhne + 100% 😀'

const post = (body: Buffer, ...headers: Header[]) =>
  decodeMessage(encodeRequest({ method: 'POST', target: '/', headers, body }))?.split('\n\n')[1]

/** Encodes a body as `fetch` does. */
async function submit(body: FormData | URLSearchParams) {
  const encoded = new Response(body)
  return post(Buffer.from(await encoded.arrayBuffer()), ['content-type', encoded.headers.get('content-type') ?? ''])
}

it("shows the steps of the client's upload with its message and its file", async () => {
  const steps: unknown[] = []
  const uploader = new Uploader({} as CallLine, async (message) => {
    steps.push(decodeMessage(Buffer.from(message))?.replace(/upload \w{8}/, 'upload'))
    return { received: steps.length === 1 ? 0 : 5 }
  })
  await uploader.upload(Buffer.from('terms'), 'attach 7', { name: 'Ü.pdf', type: 'application/pdf' })
  expect(steps).toEqual([
    'attach 7 [upload begins: Ü.pdf, application/pdf, 5 B]',
    '[upload sends 5 B from byte 0]',
    'attach 7 [upload ends]'
  ])
})

it('shows the fields of a form, also behind a file, and lets no value pass for a field', async () => {
  const fields = { name: TYPED, note: 'one\nrole=admin' }
  const shown = `name=${TYPED}\nnote=one\n  role=admin`
  expect(await submit(new URLSearchParams(fields))).toBe(shown)
  const form = new FormData()
  form.set('photo', new Blob([Uint8Array.of(0xff, 0)]), 'Ü.png')
  for (const [name, value] of Object.entries(fields)) form.set(name, value)
  expect(await submit(form)).toBe(`photo=[file Ü.png, 2 B]\n${shown}`)
})

it('decodes an address, but no line break in it', () => {
  const sent = `DELETE /a+b/%C3%BC%0A?${new URLSearchParams({ of: TYPED })} HTTP/1.1\n\n`
  expect(decodeMessage(Buffer.from(sent))).toBe(`DELETE /a+b/ü%0A?of=${TYPED} HTTP/1.1\n\n`)
})

it('decodes compressed bodies, other character sets, BSON and escapes', () => {
  for (const [coding, pack] of Object.entries({ gzip: gzipSync, deflate: deflateSync, br: brotliCompressSync }))
    expect(post(pack(TYPED), ['content-encoding', coding])).toBe(TYPED)
  expect(post(Buffer.from('Müller', 'latin1'), ['content-type', 'text/plain; charset=ISO-8859-1'])).toBe('Müller')
  const document = serialize({ name: TYPED, files: [Buffer.alloc(3)], due: null })
  expect(decodeMessage(Buffer.from(document))).toBe(`{"name":"${TYPED}","files":["(3 B)"],"due":null}`)
  expect(decodeMessage(Buffer.from('"\\ud83d\\ude00 \\\\u00fc \\u0022 a\\/b"'))).toBe('"😀 \\\\u00fc \\" a/b"')
})

it('leaves alone what is damaged, or would grow too much', () => {
  expect(post(gzipSync('a'.repeat(1_000_000)), ['content-encoding', 'gzip'])).toBeUndefined()
  expect(post(Buffer.from('plain'), ['content-encoding', 'gzip'])).toBeUndefined()
  expect(post(Buffer.from('--b\r\n\r\ncut'), ['content-type', 'multipart/form-data; boundary=b'])).toBeUndefined()
  expect(decodeMessage(Buffer.of(6, 0, 0, 0, 99, 0))).toBeNull()
})

it('shows the fields of a form that is posted to the API, and takes no other text for one', () => {
  const decode = (text: string) => decodeMessage(Buffer.from(text))
  expect(decode(String(new URLSearchParams({ mail: 'ada@example.org', name: TYPED })))).toBe(
    `mail=ada@example.org\nname=${TYPED}`
  )
  for (const text of ['a=1+2', 'set rate=5%25', 'rate=5%']) expect(decode(text)).toBe(text)
})
