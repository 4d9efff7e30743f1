/** The WebSocket interface that the client relies on, so that the same code runs in browsers and in Node.js. */
import { HotPocketClientError } from './errors.ts'

/** The part of the WebSocket interface that browsers, Node.js and `ws` have in common. */
export interface WebSocketLike {
  binaryType: string
  readonly readyState: number
  readonly bufferedAmount: number
  onopen: ((event: never) => void) | null
  onmessage: ((event: never) => void) | null
  onerror: ((event: never) => void) | null
  onclose: ((event: never) => void) | null
  send(data: string | Uint8Array<ArrayBuffer>): void
  close(code?: number, reason?: string): void
  /** Cuts the connection without waiting for the other side. Only `ws` has it. */
  terminate?(): void
  /** Why the proxy in `HTTPS_PROXY` has not helped to open it. */
  readonly proxyFailure?: string | undefined
  /** @internal True for the command line's bridge to an `hpport`, which signs each input in HotPocket's way. */
  readonly signsInputs?: boolean
}

/** Opens a socket to a node. The option `openWebSocket` takes such a function. */
export type OpenWebSocket = (url: string) => WebSocketLike | Promise<WebSocketLike>

export const OPEN = 1

/** The environment's own WebSocket. */
export const openGlobalWebSocket: OpenWebSocket = (url) => {
  if (typeof globalThis.WebSocket !== 'function') {
    throw new HotPocketClientError('unsupported', 'this environment has no WebSocket: pass one as openWebSocket')
  }
  return new globalThis.WebSocket(url)
}
