import type { Connection } from './connection.js'

/** Reading resumes after this time even if no ledger closes, so that pings and reads are still answered. */
const GATHER_MAX_MS = 100

/**
 * The connections whose inputs cannot be proposed before the next ledger closes. Their inputs gather in the kernel until
 * then, because one read of many inputs costs little more than a read of one.
 */
export class Gathering {
  readonly #connections = new Set<Pick<Connection, 'gather'>>()
  #timer: NodeJS.Timeout | undefined

  add(connection: Pick<Connection, 'gather'>): void {
    if (this.#connections.has(connection)) return
    if (this.#connections.size === 0) this.#timer = setTimeout(() => this.end(), GATHER_MAX_MS).unref()
    this.#connections.add(connection)
    connection.gather(true)
  }

  end(): void {
    clearTimeout(this.#timer)
    for (const connection of this.#connections) connection.gather(false)
    this.#connections.clear()
  }
}
