/**
 * Opens one WebSocket to a node and logs in: it waits for the node's challenge, signs it, and replies with the message
 * `helo`. `Connector` calls it for each attempt to connect. See protocols/users.md, "Messages".
 */
import { bytesToHex, randomBytes } from '@noble/hashes/utils.js'
import { messageOf } from '../base/util/thrown.ts'
import { CALL_TAG_BYTES, Calls } from './calls/calls.ts'
import { HotPocketClientError } from './errors.ts'
import type { KeyPair, KeyTools } from './keys.ts'
import { encodeHelo, readChallenge, readNotice } from './messages.ts'
import { PendingReads, READ_TAG_BYTES } from './reads.ts'
import type { Seen } from './seen.ts'
import { cannotSign, checkNetwork } from './signed/terms.ts'
import type { VerifiedReads } from './verified/reads.ts'
import { OPEN, type OpenWebSocket, type WebSocketLike } from './web-socket.ts'

export interface HandshakeOptions {
  seen?: Seen
  keyPair: KeyPair
  keyTools: KeyTools
  openWebSocket: OpenWebSocket
  notices: readonly string[]
  recoveries?: readonly string[] | undefined
  /** If given, the connection is open only once the node has named this network. */
  network?: string | undefined
  timeoutMs: number
  signal: AbortSignal
}

/** An open connection whose challenge is answered; its handlers are free to be set. */
export interface OpenConnection {
  socket: WebSocketLike
  url: string
  challenge: string
  reads: PendingReads | VerifiedReads
  calls: Calls
  /** The messages that have come since the helo. It grows until the socket gets another handler. */
  backlog: unknown[]
}

export function closedError(url: string, closeCode: number, closeReason: string): HotPocketClientError {
  // These close codes reject the helo, so a retry would fail too.
  const isFinal = closeCode === 4000 || closeCode === 4002
  const why = closeReason === '' ? `code ${closeCode}` : `${closeReason} (${closeCode})`
  const details = { url, closeCode, closeReason }
  return new HotPocketClientError(isFinal ? 'refused' : 'closed', `${url} closed the connection: ${why}`, details)
}

/** Connects to `url` and answers the challenge. Rejects with a HotPocketClientError and leaves nothing open. */
export async function openConnection(url: string, options: HandshakeOptions): Promise<OpenConnection> {
  const { keyPair, keyTools, openWebSocket, signal } = options
  if (signal.aborted) throw new HotPocketClientError('aborted', 'connecting was aborted', { url })
  const socket = await openSocket(url, openWebSocket)
  socket.binaryType = 'arraybuffer'
  try {
    const challenge = await receive(socket, url, options, 'send its challenge', (data) =>
      readChallenge(data, url, options.recoveries)
    )
    const signature = await keyTools.sign(new TextEncoder().encode(challenge), keyPair)
    if (signal.aborted) throw new HotPocketClientError('aborted', 'connecting was aborted', { url })
    if (socket.readyState !== OPEN) throw closedError(url, 1006, 'before the challenge was answered')
    const timestampS = Math.floor(Date.now() / 1000)
    const readTag = randomBytes(READ_TAG_BYTES)
    const callTag = randomBytes(CALL_TAG_BYTES)
    const tags = [bytesToHex(readTag), bytesToHex(callTag)] as const
    socket.send(encodeHelo(challenge, keyPair.publicKey, timestampS, bytesToHex(signature), options.notices, ...tags))
    const backlog = options.network === undefined ? [] : await awaitNetwork(socket, url, options, options.network)
    const calls = new Calls(url, socket, callTag)
    const reads = new PendingReads(socket, readTag, options.seen, calls.sent)
    return { socket, url, challenge, reads, calls, backlog }
  } catch (error) {
    discard(socket)
    if (error instanceof HotPocketClientError) throw error
    throw new HotPocketClientError('connect_failed', `cannot connect to ${url}`, { url, cause: error })
  }
}

async function openSocket(url: string, openWebSocket: OpenWebSocket): Promise<WebSocketLike> {
  try {
    return await openWebSocket(url)
  } catch (error) {
    if (error instanceof HotPocketClientError) throw error
    throw new HotPocketClientError('connect_failed', `cannot connect to ${url}: ${messageOf(error)}`, {
      url,
      cause: error
    })
  }
}

/** A node names its network in its second notice at the latest. Returns the messages that have come so far. */
function awaitNetwork(
  socket: WebSocketLike,
  url: string,
  options: HandshakeOptions,
  network: string
): Promise<unknown[]> {
  const backlog: unknown[] = []
  return receive(socket, url, options, 'name its network', (data) => {
    backlog.push(data)
    const notice = typeof data === 'string' ? readNotice(data) : null
    if (notice?.notice === 'reads' && backlog.length === 1) return null
    if (notice?.notice !== 'calls') throw cannotSign(url)
    checkNetwork(notice, network, url)
    socket.onmessage = (event: { data: unknown }) => backlog.push(event.data)
    return backlog
  })
}

/** Hands the node's messages to `take`, until that throws or returns something other than null. */
function receive<Result>(
  socket: WebSocketLike,
  url: string,
  options: HandshakeOptions,
  duty: string,
  take: (data: unknown) => Result | null
): Promise<Result> {
  const { timeoutMs, signal } = options
  return new Promise<Result>((resolve, reject) => {
    let problem: unknown
    const finish = (settle: () => void): void => {
      clearTimeout(timer)
      signal.removeEventListener('abort', abort)
      if (socket.onmessage === hear) socket.onmessage = null
      settle()
    }
    const timer = setTimeout(() => {
      const byProxy = socket.readyState !== OPEN && socket.proxyFailure ? `, and ${socket.proxyFailure}` : ''
      const message = `${url} did not ${duty} within ${timeoutMs} ms${byProxy}`
      finish(() => reject(new HotPocketClientError('timeout', message, { url })))
    }, timeoutMs)
    const abort = (): void =>
      finish(() => reject(new HotPocketClientError('aborted', 'connecting was aborted', { url })))
    signal.addEventListener('abort', abort)
    socket.onerror = (event: { message?: unknown; error?: unknown }) => {
      problem = event.error ?? event.message
    }
    socket.onclose = (event: { code: number; reason: string }) =>
      finish(() => reject(describeEarlyClose(url, event.code, event.reason, problem)))
    const hear = (event: { data: unknown }): void => {
      try {
        const result = take(event.data)
        if (result !== null) finish(() => resolve(result))
      } catch (error) {
        finish(() => reject(error))
      }
    }
    socket.onmessage = hear
  })
}

function describeEarlyClose(url: string, code: number, reason: string, problem: unknown): HotPocketClientError {
  if (code !== 1006 && code !== 1005) return closedError(url, code, reason)
  let cause = ''
  if (problem instanceof Error) cause = problem.message
  else if (typeof problem === 'string') cause = problem
  const why = cause === '' ? '' : `: ${cause}`
  return new HotPocketClientError('connect_failed', `cannot connect to ${url}${why}`, { url, cause: problem })
}

const DISCARD_MS = 1000

/** Closes a socket that nobody listens to any more. */
export function discard(socket: WebSocketLike): void {
  socket.onmessage = null
  socket.onclose = null
  // An error without a handler would be thrown by `ws`.
  socket.onerror = () => {}
  try {
    socket.close()
  } catch {
    // The socket was never open.
  }
  // A frozen node never answers the close, and its socket would keep the process from ending.
  if (socket.terminate !== undefined) setTimeout(() => socket.terminate?.(), DISCARD_MS).unref?.()
}
