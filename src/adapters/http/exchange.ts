/**
 * The adapter's HTTP client: sends one request to the adapted server, and collects the whole response within limits on
 * time and size.
 */

import { request as sendRequest } from 'node:http'
import { connect, type NetConnectOpts } from 'node:net'
import { setRunningTimeout } from '../../sdk/node/running-clock.js'
import { HEAD_BYTES_MAX, type HttpRequest, type HttpResponse, pairUp, RESPONSE_BYTES_MAX } from './message.js'

/** Why there is no response: the server broke off, or took too long, or sent too much. */
export type Miss = 'broken' | 'time' | 'size'

/**
 * How long to wait after the response for the server to close the connection, which shows that its handler has
 * returned.
 */
const CLOSE_WAIT_MS = 100

/** Sends one request on a connection of its own, so that no byte of one exchange can become part of another. */
export function exchange(
  address: NetConnectOpts,
  request: HttpRequest,
  timeoutMs: number
): Promise<HttpResponse | Miss> {
  const { method, target, body } = request
  const length = body.length > 0 || !['GET', 'HEAD'].includes(method) ? ['content-length', String(body.length)] : []
  const headers = [...request.headers.flat(), ...length, 'connection', 'close']
  return new Promise((resolve) => {
    const socket = connect(address)
    let result: HttpResponse | Miss | null = null
    const finish = (miss: Miss): void => {
      cancelTimeout()
      socket.destroy()
      resolve(result ?? miss)
    }
    let cancelTimeout = setRunningTimeout(() => finish('time'), timeoutMs)
    const options = { method, path: target, headers, maxHeaderSize: HEAD_BYTES_MAX, createConnection: () => socket }
    // Node.js takes a flat list of headers too, which keeps their order and repetitions.
    const sent = sendRequest(options as object, (response) => {
      const chunks: Buffer[] = []
      let bytes = 0
      response.on('data', (chunk: Buffer) => {
        bytes += chunk.length
        if (bytes > RESPONSE_BYTES_MAX) finish('size')
        else chunks.push(chunk)
      })
      response.on('error', () => finish('broken'))
      response.on('end', () => {
        result = { status: response.statusCode ?? 0, headers: pairUp(response.rawHeaders), body: Buffer.concat(chunks) }
        if (socket.closed) return finish('broken')
        cancelTimeout()
        cancelTimeout = setRunningTimeout(() => finish('broken'), CLOSE_WAIT_MS)
        socket.once('close', () => finish('broken'))
      })
      sent.removeAllListeners('error').on('error', () => response.complete || finish('broken'))
    })
    sent.on('error', () => finish('broken')).on('upgrade', () => finish('broken'))
    sent.end(body)
  })
}
