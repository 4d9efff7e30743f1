/**
 * A bounded pool of inbound sockets that have not completed libp2p's handshake. At its own limit libp2p refuses new
 * sockets, so an attacker's idle sockets could lock everybody out. In this pool a new socket instead evicts the oldest
 * socket of the IP address that has the most.
 */

import type { Socket } from 'node:net'
import { FairQueue } from '../../base/util/collections/index.ts'
import { addressGroupOf } from '../../base/util/rates/address.ts'
import { ipOf } from '../addresses/addresses.ts'

export class HalfOpenSockets {
  readonly #max: number
  /** The keys come from `nameOf`. */
  readonly #waiting = new Map<string, Socket>()
  readonly #byAddress = new FairQueue<string, string>()

  constructor(max: number) {
    this.#max = max
  }

  get size(): number {
    return this.#waiting.size
  }

  add(socket: Socket, isWebSocket: boolean): void {
    const ip = ipOfSocket(socket)
    const name = nameOf(ip, socket.remotePort, isWebSocket)
    this.#waiting.set(name, socket)
    this.#byAddress.push(addressGroupOf(ip), name)
    socket.once('close', () => {
      if (this.#waiting.get(name) === socket) this.#remove(name)
    })
    if (this.#waiting.size <= this.#max) return
    const evicted = this.#byAddress.evictOldest() as string
    this.#waiting.get(evicted)?.destroy()
    this.#waiting.delete(evicted)
  }

  /** Stops counting the socket and leaves it open. */
  forget(socket: Socket, isWebSocket: boolean): void {
    this.#remove(nameOf(ipOfSocket(socket), socket.remotePort, isWebSocket))
  }

  /** The socket with this remote multiaddr has become a connection. */
  release(remote: string): void {
    const port = /\/tcp\/(\d+)/.exec(remote)?.[1]
    this.#remove(nameOf(ipOf(remote) ?? '', port, /\/wss?(\/|$)/.test(remote)))
  }

  end(): void {
    for (const socket of this.#waiting.values()) socket.destroy()
    this.#waiting.clear()
    this.#byAddress.clear()
  }

  #remove(name: string): void {
    this.#waiting.delete(name)
    this.#byAddress.delete(name)
  }
}

function ipOfSocket({ remoteAddress }: Socket): string {
  return (remoteAddress ?? '').replace(/^::ffff:/, '')
}

/** One port of the other side may have a connection to each listener. */
function nameOf(ip: string, port: string | number | undefined, isWebSocket: boolean): string {
  return `${ip} ${port}${isWebSocket ? ' ws' : ''}`
}
