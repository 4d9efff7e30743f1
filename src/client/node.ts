/** The user client library for Node: the same client with `ws`, node:crypto and key files. */
import { setMaxListeners } from 'node:events'
import type { Socket } from 'node:net'
import { unescape as decodeEscapes } from 'node:querystring'
import { type ClientOptions as SocketOptions, WebSocket } from 'ws'
import { createKeyPair, Signer, verifySignature } from '../base/crypto/keys.ts'
import { openSocket } from '../base/net/open-socket.ts'
import { messageOf } from '../base/util/thrown.ts'
import { type ClientOptions, HotPocketClient as WebClient } from './client.ts'
import type { KeyPair, KeyTools } from './keys.ts'
import { type QuorumOptions, QuorumClient as WebQuorumClient } from './quorum-client.ts'
import { checkSignaturesWith } from './receipts/ledgers.ts'
import { OUTPUT_BYTES_MAX } from './transfers.ts'
import type { OpenWebSocket } from './web-socket.ts'

// The two clients below take the place of those for browsers. The functions that need a browser stay, because
// frameworks that render on the server load a page's imports under Node.js too.
export * from './index.ts'
export { loadOrCreateKeyFile } from './key-file.ts'

/** Making a signer costs more than a signature. */
const signers = new WeakMap<KeyPair, Signer>()

checkSignaturesWith(verifySignature)

/** Makes keys and signatures with node:crypto. It is the default in Node.js. */
export const nodeKeyTools: KeyTools = {
  createKeyPair: () => createKeyPair(),
  sign: (data, keyPair) => {
    const signer = signers.get(keyPair) ?? new Signer(keyPair)
    signers.set(keyPair, signer)
    return signer.sign(data)
  }
}

/** After this much silence the client pings. After the same time again, the connection counts as dead. */
const SILENT_MS = 12_000
/** The silence timeout of a closing connection. It exceeds the node's ping interval. */
const CLOSING_SILENT_MS = 20_000

/** The longest timer of Node. */
const NEVER_MS = 2 ** 31 - 1

/** Times out on silence instead of a deadline, because a node that applies backpressure answers a close late. */
class IdleTimeoutWebSocket extends WebSocket {
  private readonly closingMs: number
  #socket: Socket | null = null
  #watch: NodeJS.Timeout | undefined
  proxyFailure: string | undefined

  constructor(url: string, options: SocketOptions, silentMs: number, closingMs: number) {
    const dial = new AbortController()
    // An unusable setting is reported before `super` returns.
    const onProxyFailure = (error: unknown): void =>
      queueMicrotask(() => {
        this.proxyFailure = messageOf(error)
      })
    const createConnection = openSocket(url, dial.signal, { onProxyFailure })
    super(url, { createConnection, ...options, closeTimeout: NEVER_MS } as SocketOptions)
    this.closingMs = closingMs
    this.once('close', () => dial.abort())
    this.once('upgrade', ({ socket }) => {
      this.#socket = socket
      this.#endAfterSilence(silentMs)
    })
    this.once('close', () => clearInterval(this.#watch))
  }

  override close(code?: number, reason?: string | Buffer): void {
    const isFirst = this.readyState === WebSocket.OPEN
    super.close(code, reason)
    if (isFirst) this.#endAfterSilence(this.closingMs)
  }

  #endAfterSilence(silentMs: number): void {
    clearInterval(this.#watch)
    // Any received byte counts as activity, because a large output delays the next ping.
    let before = this.#socket?.bytesRead
    // An idle node still answers pings, unless the connection is closing.
    let isAsked = this.readyState === WebSocket.CLOSING
    const poll = (): void => {
      const isSilent = this.#socket?.bytesRead === before
      before = this.#socket?.bytesRead
      const isOpen = this.readyState === WebSocket.OPEN
      if (isSilent && isAsked) this.terminate()
      else if (isSilent && isOpen) this.ping()
      isAsked = isSilent || !isOpen
    }
    // Data that arrived while this process was busy is read first.
    this.#watch = setInterval(() => setImmediate(poll), silentMs)
  }
}

/**
 * Returns a value for the option `openWebSocket`. `tls` holds options for wss://, such as `ca` for a self-signed
 * certificate. A socket pings after `silentMs` of silence, and ends if the silence lasts as long again. A closing
 * socket ends after `closingMs` of silence.
 */
export function wsOpener(
  tls: { ca?: string | Buffer; rejectUnauthorized?: boolean; localAddress?: string } = {},
  silentMs = SILENT_MS,
  closingMs = CLOSING_SILENT_MS
): OpenWebSocket {
  const options = { ...tls, perMessageDeflate: false, maxPayload: OUTPUT_BYTES_MAX }
  return (url) => new IdleTimeoutWebSocket(url, { ...loginOf(url), ...options }, silentMs, closingMs)
}

/** `ws` would send an address's user and password with their escapes, such as %40 for @. */
function loginOf(url: string): SocketOptions {
  const { username, password } = new URL(url)
  if (username === '' && password === '') return {}
  const login = Buffer.from(decodeEscapes(`${username}:${password}`)).toString('base64')
  return { headers: { Authorization: `Basic ${login}` } }
}

/** Many clients may listen to one signal, which Node.js would report as a leak. */
function allowManyListeners(signal: AbortSignal): void {
  try {
    setMaxListeners(0, signal)
  } catch {
    // The signal is not native to Node.js, and causes no warning.
  }
}

function withNodeParts<Options extends ClientOptions>(options: Options): Options {
  if (options.signal !== undefined) allowManyListeners(options.signal)
  return { ...options, openWebSocket: options.openWebSocket ?? wsOpener(), keyTools: options.keyTools ?? nodeKeyTools }
}

export type HotPocketClient = WebClient

/** The client of ./client.ts with the parts of Node as its defaults. */
export const HotPocketClient = {
  connect(urls: string | string[], options: ClientOptions = {}): Promise<HotPocketClient> {
    return WebClient.connect(urls, withNodeParts(options))
  }
}

export type QuorumClient = WebQuorumClient

/** The client of ./quorum-client.ts with the parts of Node as its defaults. */
export const QuorumClient = {
  connect(urls: string[], options: QuorumOptions = {}): Promise<QuorumClient> {
    return WebQuorumClient.connect(urls, withNodeParts(options))
  }
}
