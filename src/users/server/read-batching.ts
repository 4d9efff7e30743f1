import type { Connection } from './connection.ts'

/** Reading resumes after this time even if no ledger closes, so that pings and reads are still answered. */
const HOLD_MAX_MS = 100
/** A larger input is worth a read of its own, and should arrive while the validators vote. */
const SMALL_BYTES = 1024

/**
 * Batches socket reads, to save system calls under a stream of small inputs. If a connection's next inputs cannot be
 * proposed before the current ledger closes anyway, `UserServer` pauses it here until then. One read of many small
 * inputs costs little more than a read of one.
 */
export class ReadBatching {
  readonly #connections = new Set<Connection>()
  /** Set from the first pause until the ledger closes. */
  #timer: NodeJS.Timeout | undefined
  #isOverdue = false

  add(connection: Connection, inputBytes: number): void {
    if (inputBytes > SMALL_BYTES || this.#isOverdue || this.#connections.has(connection)) return
    this.#timer ??= setTimeout(() => {
      this.#isOverdue = true
      this.#resume()
    }, HOLD_MAX_MS).unref()
    this.#connections.add(connection)
    connection.holdForBatch(true)
  }

  ledgerClosed(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
    this.#isOverdue = false
    this.#resume()
  }

  #resume(): void {
    for (const connection of this.#connections) connection.holdForBatch(false)
    this.#connections.clear()
  }
}
