/**
 * The adapter's HTTP client: sends one request to the adapted server, and collects the response within limits on time
 * and size.
 */

import { request as sendRequest } from 'node:http'
import { runningNow, setRunningTimeout } from '../../sdk/node/running-clock.ts'
import { world } from '../world.ts'
import { type Address, Connection } from './connection.ts'
import { HEAD_BYTES_MAX, type HttpRequest, type HttpResponse, pairUp, RESPONSE_BYTES_MAX } from './message.ts'
import { awaitReading, type BodyReader, SMALL_BODY_BYTES } from './unread-body.ts'

/** Why there is no response: the server broke off, took too long, sent too much, or accepted an upload unread. */
export type Miss = 'broken' | 'time' | 'size' | 'unread'

export interface Received extends HttpResponse {
  /** The body goes on beyond the `RESPONSE_BYTES_MAX` bytes that were collected. */
  isCut: boolean
}

export type Head = Pick<HttpResponse, 'status' | 'headers'>
/** Gets each chunk of the body, and returns what is to be collected of it. */
export type Filter = (chunk: Buffer, head: Head) => Buffer

interface Hooks extends BodyReader {
  filter?: Filter
  /** Is called once the response is there, before the wait for the end of the connection. */
  onResponse?: () => void
}

/** For a request of a ledger. The server may close the connection late or never, and its timers must not run for that real time. */
export const ledgerHooks = (server: Required<Pick<BodyReader, 'settle'>>): Hooks => ({
  onResponse: () => world.endRequest(),
  settle: (ms) => server.settle(ms),
  skip: (ms) => world.skip(ms)
})

/** Sends one request on a connection of its own, so that no byte of one exchange can become part of another. */
export async function exchange(
  address: Address,
  request: HttpRequest,
  timeoutMs: number,
  { filter = (chunk) => chunk, onResponse, ...server }: Hooks = {}
): Promise<Received | Miss> {
  const { method, target, body, upload } = request
  const size = upload?.size ?? body.length
  const length = size > 0 || !['GET', 'HEAD'].includes(method) ? ['content-length', String(size)] : []
  const headers = [...request.headers.flat(), ...length, 'connection', 'close']
  const connection = new Connection(address)
  const [first, rest = upload] = connection.split(body)
  let cancelTimeout = (): void => {}
  const endMs = runningNow() + timeoutMs
  let isBodyLost = false
  let result = await new Promise<Received | Miss>((resolve) => {
    cancelTimeout = setRunningTimeout(() => resolve('time'), timeoutMs)
    const options = { method, path: target, headers, maxHeaderSize: HEAD_BYTES_MAX, createConnection: () => connection }
    // Node.js takes a flat list of headers too, which keeps their order and repetitions.
    const sent = sendRequest(options as object, (response) => {
      const head = { status: response.statusCode ?? 0, headers: pairUp(response.rawHeaders) }
      const chunks: Buffer[] = []
      let bytes = 0
      response.on('data', (chunk: Buffer) => {
        if (bytes > RESPONSE_BYTES_MAX) return
        const kept = filter(chunk, head)
        if (kept.length > 0) chunks.push(kept)
        bytes += kept.length
        if (bytes > RESPONSE_BYTES_MAX)
          resolve({ ...head, body: Buffer.concat(chunks, RESPONSE_BYTES_MAX), isCut: true })
      })
      response.on('error', () => resolve('broken'))
      response.on('end', () => resolve({ ...head, body: Buffer.concat(chunks), isCut: false }))
      sent.removeAllListeners('error').on('error', () => response.complete || resolve('broken'))
    })
    sent.on('error', () => resolve('broken')).on('upgrade', () => resolve('broken'))
    sent.end(first, () => {
      if (rest === undefined) return
      connection.sendBody(rest).catch(() => {
        isBodyLost = true
        resolve('broken')
      })
    })
  })
  cancelTimeout()
  if (typeof result !== 'string') onResponse?.()
  const isLarge = upload !== undefined || size > SMALL_BODY_BYTES
  if (isLarge && typeof result !== 'string' && !result.isCut && result.status < 400) {
    const end = await awaitReading(connection, endMs, server)
    // The server may go on reading later, and would then store only a part of what it has confirmed.
    if (end === 'time' || (end === 'unread' && result.status < 300)) result = end
    if (isBodyLost) result = 'broken'
  }
  await connection.release(typeof result !== 'string' && !result.isCut)
  return result
}
