import type { Socket } from 'node:net'
import { SetMap } from '../../base/util/collections/index.ts'

/**
 * The keep-alive timeout. It must exceed the caller's own, or a new request could race with the close. Most connection
 * pools give up within two minutes, and those of cloud proxies within fifteen.
 */
export const IDLE_MS = { direct: 130_000, behindProxy: 960_000 }

/** The idle keep-alive connections, oldest first. `HttpFront` closes one whenever a connection limit is reached. */
export class IdleSockets {
  readonly #addressOf = new Map<Socket, string>()
  readonly #socketsOf = new SetMap<string, Socket>()

  add(socket: Socket, address: string): void {
    this.delete(socket)
    this.#addressOf.set(socket, address)
    this.#socketsOf.add(address, socket)
  }

  delete(socket: Socket): void {
    const address = this.#addressOf.get(socket)
    if (address === undefined) return
    this.#addressOf.delete(socket)
    this.#socketsOf.remove(address, socket)
  }

  /** @param address narrows the choice to the connections that it has used last */
  findOldest(address?: string): Socket | undefined {
    const [oldest] = address === undefined ? this.#addressOf.keys() : (this.#socketsOf.get(address) ?? [])
    return oldest
  }
}
