/** Large responses, from a server through the adapter's parts and the node's route to a caller. */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { measureOutput, roomForAnswer } from '../../../src/adapters/budget.ts'
import { exchange } from '../../../src/adapters/http/exchange.ts'
import { headerOf } from '../../../src/adapters/http/headers.ts'
import { PART, parseRequest, RESPONSE_BYTES_MAX } from '../../../src/adapters/http/message.ts'
import { BLOCK_BYTES, fetchPart, type Send } from '../../../src/adapters/http/parts.ts'
import { ownResponse, toMessage } from '../../../src/adapters/http/responses.ts'
import type { HttpCalls } from '../../../src/users/http/api/calls.ts'
import type { ApiNode } from '../../../src/users/http/api/types.ts'
import { SpooledResponses } from '../../../src/users/http/service/adapters/spooled-responses.ts'
import { createAdapterFallback } from '../../../src/users/http/service/adapters/web-adapter.ts'
import type { HttpFallback } from '../../../src/users/http/types.ts'
import { adapterParts } from '../../helpers/adapter-parts.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { startHttp } from '../../unit/users/http/helpers.ts'

const FILE = randomBytes(2 * RESPONSE_BYTES_MAX + 1000)
/** Random bytes have a few that count twice. */
const PART_BYTES = RESPONSE_BYTES_MAX - BLOCK_BYTES
const OTHER = Buffer.concat([Buffer.of(~(FILE[0] as number)), FILE.subarray(1)])
type Kind = 'ranges' | 'length' | 'chunks'

/** @param fileAt the content and its tag or date at the server's request with this number */
async function open(kind: Kind, fileAt = (_: number): [Buffer, string | Date] => [FILE, 'a'], takesFiles = false) {
  const folder = await makeTempDir()
  const spool = join(folder, 'reader-1/spool')
  const spooled = new SpooledResponses({ folder, spareBytes: () => Number(takesFiles) })
  const asked: (string | undefined)[] = []
  const server = createServer(({ headers }, response) => {
    const [file, tag] = fileAt(asked.push(headers.range))
    const validator = tag instanceof Date ? { 'last-modified': tag.toUTCString() } : { etag: tag }
    const [range, first = 0, last] = (kind === 'ranges' && /^bytes=(\d+)-(\d*)$/.exec(headers.range ?? '')) || []
    const body = file.subarray(Number(first), last ? Number(last) + 1 : undefined)
    response.writeHead(range ? 206 : 200, {
      ...(kind !== 'chunks' && { 'content-length': body.length }),
      ...(kind === 'ranges' && { 'accept-ranges': 'bytes', ...validator }),
      ...(range && { 'content-range': `bytes ${first}-${Number(first) + body.length - 1}/${file.length}` })
    })
    response.end(body)
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => void server.close())
  const address = { host: '127.0.0.1', port: (server.address() as AddressInfo).port }
  const send: Send = (request, filter) => exchange(address, request, 600_000, { filter })
  const read = async (_: unknown, message: Buffer) => {
    const request = parseRequest(message.subarray(0, -1))
    const part = await fetchPart(send, request, headerOf(request.headers, PART), spool)
    const result = typeof part === 'string' ? part : toMessage(part.response, request, part.header ? [part.header] : [])
    expect(typeof result === 'string' || measureOutput(result) <= roomForAnswer()).toBe(true)
    return { outputs: [typeof result === 'string' ? ownResponse(502, result) : result] }
  }
  const node = { facts: () => ({}) } as ApiNode
  const fallbacks: HttpFallback[] = [
    createAdapterFallback({
      ...adapterParts({ reads: ['/file'] }),
      spooled,
      node,
      calls: { read } as unknown as HttpCalls
    })
  ]
  const port = (await startHttp({}, fallbacks)).server.address()?.port
  const download = async (options: RequestInit = {}) => {
    const response = await fetch(`http://127.0.0.1:${port}/file`, options)
    return { status: response.status, headers: response.headers, body: Buffer.from(await response.arrayBuffer()) }
  }
  return { asked, download, spool }
}

describe('a response that is larger than a message', () => {
  it.each<Kind>(['ranges', 'length', 'chunks'])('arrives whole from a server with %s', async (kind) => {
    const { download, asked } = await open(kind)
    const { status, body, headers } = await download()
    expect([status, body.equals(FILE), headers.has('hp-adapter')]).toEqual([200, true, false])
    expect(asked.filter(Boolean).length).toBe(kind === 'ranges' ? 2 : 0)
  })

  it.each<Kind>(['ranges', 'chunks'])('is measured with its line ends, at a server with %s', async (kind) => {
    for (const file of [Buffer.alloc(7_200_000, '12,34\n'), Buffer.alloc(4_000_000, '\n')]) {
      const { download } = await open(kind, () => [file, 'a'])
      expect((await download()).body.equals(file)).toBe(true)
    }
  })

  it('takes one read for HEAD, and can be a range', async () => {
    const { download, asked } = await open('ranges')
    expect((await download({ method: 'HEAD' })).headers.get('content-length')).toBe(String(FILE.length))
    expect(asked.length).toBe(1)
    const { status, body } = await download({ headers: { range: 'bytes=1000-' } })
    expect([status, body.equals(FILE.subarray(1000))]).toEqual([206, true])
  })

  it.each<Kind>(['ranges', 'chunks'])('breaks off if the file changes at a server with %s', async (kind) => {
    const { download } = await open(kind, (count) => (count === 1 ? [FILE, 'a'] : [OTHER, 'b']))
    await expect(download().then(({ status }) => status)).rejects.toThrow()
  })

  it('goes on at a server that has another tag for the same file', async () => {
    const { download } = await open('ranges', (count) => [FILE, count === 1 ? 'a' : 'b'])
    expect((await download()).body.equals(FILE)).toBe(true)
  })

  it('is not sent again from its start when it returns to an earlier server', async () => {
    const { download, asked } = await open('ranges', (count) => [FILE, count === 2 || count === 3 ? 'b' : 'a'])
    expect((await download()).body.equals(FILE)).toBe(true)
    expect(asked.map(Boolean)).toEqual([false, true, false, true, true])
    expect(asked.at(-1)).toBe(`bytes=${PART_BYTES}-${FILE.length - 1}`)
  })

  it('breaks off if the file changes after its first part, and then changes back', async () => {
    const edited = Buffer.concat([FILE.subarray(0, PART_BYTES)], FILE.length)
    const { download } = await open('ranges', (count) => (count === 2 || count === 3 ? [edited, 'b'] : [FILE, 'a']))
    await expect(download().then(({ status }) => status)).rejects.toThrow()
  })

  it('breaks off if the file changes within the second that its date names', async () => {
    vi.useFakeTimers({ toFake: ['Date'] })
    onTestFinished(() => void vi.useRealTimers())
    const { download } = await open('ranges', (count) => [count === 1 ? FILE : OTHER, new Date()])
    await expect(download().then(({ status }) => status)).rejects.toThrow()
  })

  it.each<Kind>(['ranges', 'chunks'])(
    'is asked for once by a POST at a server with %s, if the node has room for a file',
    async (kind) => {
      for (const file of [FILE, Buffer.alloc(4_000_000, '\n')]) {
        const { download, asked, spool } = await open(kind, () => [file, 'a'], true)
        expect([(await download({ method: 'POST' })).body.equals(file), asked.length, readdirSync(spool)]).toEqual([
          true,
          1,
          []
        ])
      }
    }
  )

  it('is not taken through a link that the program has left', async () => {
    const [folder, name] = [await makeTempDir(), 'a'.repeat(32)]
    mkdirSync(join(folder, '1/spool'), { recursive: true })
    writeFileSync(join(folder, 'private'), 'text')
    symlinkSync(join(folder, 'private'), join(folder, '1/spool', name))
    expect(await new SpooledResponses({ folder, spareBytes: () => 1 }).use(`~${name}`, '', async () => {})).toBe(false)
  })
})
