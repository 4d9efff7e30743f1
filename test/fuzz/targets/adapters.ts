import { validateHeaderName, validateHeaderValue } from 'node:http'
import { isDeepStrictEqual } from 'node:util'
import { parseArguments, toArguments } from '../../../src/adapters/arguments.ts'
import { agreeableHeaders, headersForServer } from '../../../src/adapters/http/headers.ts'
import {
  encodeRequest,
  encodeResponse,
  HEAD_BYTES_MAX,
  type Header,
  HttpMessageError,
  parseRequest,
  parseResponse
} from '../../../src/adapters/http/message.ts'
import { readCommitted, UnreadableLog } from '../../../src/adapters/wal.ts'
import { CliError } from '../../../src/cli/errors.ts'
import { splitWords } from '../../../src/cli/project/adapters/choice.ts'
import { claim, target } from '../engine/target.ts'
import { mustWork, textOf, utf8 } from './shared.ts'

const PAGE_BYTES = 512
const FRAME_BYTES = 24 + PAGE_BYTES
/** Encoding adds a version, spaces or a type, which may take a message that is this long beyond a bound. */
const NEAR_BOUND_BYTES = HEAD_BYTES_MAX - 1400

function checkSendable(headers: Header[]): void {
  for (const [name, value] of headers) {
    mustWork('Node.js takes the header', () => [validateHeaderName(name), validateHeaderValue(name, value)])
    claim(!/^(content-length|transfer-encoding|connection)$/i.test(name), `${name} says where the message ends`)
  }
}

/** Gives a log of pages of 512 bytes its checksums, so that mutations get past them. */
function withSums(given: Uint8Array): Buffer {
  const log = Buffer.from(given)
  let [first, second] = [0, 0]
  const add = (from: number, to: number): void => {
    for (let at = from; at < to; at += 8) {
      first = (first + log.readUInt32BE(at) + second) >>> 0
      second = (second + log.readUInt32BE(at + 4) + first) >>> 0
    }
  }
  const write = (at: number): number => log.writeUInt32BE(second, log.writeUInt32BE(first, at))
  if (log.length < 32) return log
  add(0, 24)
  for (let at = write(24); at + FRAME_BYTES <= log.length; at += FRAME_BYTES) {
    add(at, at + 8)
    add(at + 24, at + FRAME_BYTES)
    write(at + 16)
  }
  return log
}

/** @param frames each frame's page, and the database's size if it commits */
function logOf(...frames: [number, number][]): Buffer {
  const log = Buffer.alloc(32 + frames.length * FRAME_BYTES)
  log.writeUInt32BE(0x377f0683)
  log.writeUInt32BE(PAGE_BYTES, 8)
  for (const [index, [page, count]] of frames.entries())
    log.writeUInt32BE(count, log.writeUInt32BE(page, 32 + index * FRAME_BYTES))
  return log
}

export const adapterTargets = [
  target('adapter-request', 'a request reaches the server as one request, which names no user', async () => ({
    shape: 'text',
    errors: [HttpMessageError],
    seeds: [
      'GET /a?b=c',
      'POST /notes {"text":"hi"}',
      'PUT /a HTTP/1.1\r\nHost: a\r\nHp-User: x\r\nhp_time: 1\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\nbody'
    ].map(utf8),
    run: (bytes) => {
      const request = parseRequest(Buffer.from(bytes))
      const headers = headersForServer(request.headers, [])
      checkSendable(headers)
      claim(!headers.some(([name]) => /^hp[^a-z0-9]/i.test(name)), 'a caller sets a header of the adapter')
      claim(/^\/[!-~]*$/.test(request.target), 'the path can end the request line')
      if (bytes.length < NEAR_BOUND_BYTES)
        claim(isDeepStrictEqual(parseRequest(encodeRequest(request)), request), 'it encodes to another request')
    }
  })),
  target('adapter-response', 'an answer reaches the caller as one response', async () => ({
    shape: 'text',
    errors: [HttpMessageError],
    seeds: [
      'HTTP 204',
      'HTTP 302\nlocation: http://a/b\nset-cookie: a=b; Max-Age=1; Expires=x\netag: "a"\nContent-Length: 0\n\nbody'
    ].map(utf8),
    run: (bytes) => {
      const response = parseResponse(Buffer.from(bytes))
      checkSendable([...response.headers, ...agreeableHeaders(response.headers, 'a')])
      claim(response.status >= 200 && response.status < 600, 'the status is not final')
      if (bytes.length < NEAR_BOUND_BYTES)
        claim(isDeepStrictEqual(parseResponse(encodeResponse(response)), response), 'it encodes to another response')
    }
  })),
  target('adapter-wal', "a write-ahead log gives only whole pages within the database's size", async () => ({
    shape: 'bytes',
    errors: [UnreadableLog],
    seeds: [logOf(), logOf([1, 0], [2, 2], [3, 0]), logOf([5, 5], [1, 1])],
    run: (bytes) => {
      const committed = readCommitted(withSums(bytes))
      for (const [number, page] of committed?.pages ?? [])
        claim(
          number >= 1 && number <= Number(committed?.pageCount) && page.length === committed?.pageBytes,
          'a bad page'
        )
      return committed === null ? 'nothing' : 'committed'
    }
  })),
  target(
    'adapter-arguments',
    "quoted arguments, and the adapter's own, mean the same when they are read again",
    async () => ({
      shape: 'text',
      errors: [CliError],
      seeds: [`stdio stderr=true timeout=2 -- jq -c '{a: "b"}'`, 'http -- node ""'].map(utf8),
      run: (bytes) => {
        const command = parseArguments(splitWords(textOf(bytes)))
        claim(command === null || isDeepStrictEqual(parseArguments(toArguments(command)), command), 'they change')
        return command?.name ?? 'refused'
      }
    })
  )
]
