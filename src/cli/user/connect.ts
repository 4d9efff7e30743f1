/**
 * Connects the command line's client to either kind of user port. A `pubport` speaks the client library's own protocol.
 * An `hpport` speaks that of HotPocket 0.6, so a bridge translates (signing-bridge.ts).
 */

import { createKeyPair, type KeyPair } from '../../base/crypto/index.ts'
import {
  type ClientOptions,
  HotPocketClient,
  QuorumClient,
  type QuorumOptions,
  type WebSocketLike,
  wsOpener
} from '../../client/node.ts'
import type { SigningBridge } from './signing-bridge.ts'

/** Connects to a `pubport` or to an `hpport`. On an `hpport`, the client's inputs are signed. */
export function connectUser(urls: string | string[], options: ClientOptions = {}): Promise<HotPocketClient> {
  return HotPocketClient.connect(urls, forEitherPort(options))
}

/** Like `connectUser`, but to all nodes at once. */
export function connectQuorum(urls: string[], options: QuorumOptions): Promise<QuorumClient> {
  return QuorumClient.connect(urls, forEitherPort(options))
}

function forEitherPort<Options extends ClientOptions>(options: Options): Options {
  const { keyPair = createKeyPair(), openWebSocket: open = wsOpener() } = options
  const openWebSocket = async (url: string) => new EitherSocket(await open(url), keyPair)
  return { ...options, keyPair, openWebSocket }
}

/** Detects the protocol from the node's first message, and inserts a SigningBridge for HotPocket 0.6. */
class EitherSocket implements WebSocketLike {
  binaryType = 'arraybuffer'
  onopen = null
  onmessage: ((event: unknown) => void) | null = null
  onerror: ((event: unknown) => void) | null = null
  onclose: ((event: unknown) => void) | null = null
  readonly #socket: WebSocketLike
  #bridge: SigningBridge | null = null

  constructor(socket: WebSocketLike, keyPair: KeyPair) {
    this.#socket = socket
    socket.binaryType = this.binaryType
    socket.onerror = (event) => this.onerror?.(event)
    socket.onclose = (event) => this.onclose?.(event)
    socket.onmessage = async (first: { data: string | ArrayBuffer }) => {
      socket.onmessage = (event) => this.onmessage?.(event)
      // The prototype's challenge is a text message, and HotPocket's is binary.
      if (typeof first.data === 'string') return this.onmessage?.(first)
      const { SigningBridge } = await import('./signing-bridge.ts')
      const bridge = new SigningBridge(socket, keyPair, (data) => this.onmessage?.({ data }))
      this.#bridge = bridge
      socket.onmessage = ({ data }: { data: ArrayBuffer }) => bridge.fromNode(Buffer.from(data))
      bridge.challenge(Buffer.from(first.data))
    }
  }

  get proxyFailure(): string | undefined {
    return this.#socket.proxyFailure
  }

  get signsInputs(): boolean {
    return this.#bridge !== null
  }

  get readyState(): number {
    return this.#socket.readyState
  }

  get bufferedAmount(): number {
    return this.#socket.bufferedAmount + (this.#bridge?.queuedBytes ?? 0)
  }

  send(data: string | Uint8Array<ArrayBuffer>): void {
    if (this.#bridge === null) this.#socket.send(data)
    else this.#bridge.fromClient(Buffer.from(data))
  }

  close(code?: number, reason?: string): void {
    this.#socket.close(code, reason)
  }

  terminate(): void {
    this.#socket.terminate?.()
  }
}
