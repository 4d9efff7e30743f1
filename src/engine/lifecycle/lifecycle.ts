/**
 * Coordinates a node's shutdown. Each part registers a close function when it starts, and they run in reverse order.
 * Any part can report a fatal error (`fail`) or ask for a restart (`restart`). Both only resolve `stopped`, and the
 * node's owner then calls `stop`.
 */

import { setMaxListeners } from 'node:events'
import type { Logger } from 'pino'
import { NodeError } from '../../base/util/node-error.ts'
import { isDiskFull, toError } from '../../base/util/thrown.ts'
import { LedgerStoreError } from '../../storage/ledger/index.ts'
import { diskFullError } from '../../storage/state/index.ts'
import { DirectoryWatch } from './directory-watch.ts'

export class Lifecycle {
  /** Resolves with null after `stop`. Resolves with an error when the node must end; the owner then calls `stop`. */
  readonly stopped: Promise<Error | null>
  readonly directory: DirectoryWatch
  readonly #dir: string
  readonly #log: Logger
  readonly #stopping = new AbortController()
  readonly #closers: { name: string; close: () => unknown }[] = []
  readonly #stopped = Promise.withResolvers<Error | null>()
  #stop: Promise<void> | null = null
  #drain = async (): Promise<void> => {}
  #drained: Promise<void> | null = null
  #hasFailed = false

  constructor(dir: string, log: Logger) {
    this.#dir = dir
    this.#log = log
    // Many parts and open requests listen to the signal, which Node.js would report as a leak.
    setMaxListeners(0, this.signal)
    this.directory = new DirectoryWatch(dir)
    this.stopped = this.#stopped.promise
  }

  /** Aborted before the first part is closed. */
  get signal(): AbortSignal {
    return this.#stopping.signal
  }
  /** True when the node stops because of a fault, and not on a request to stop or restart. */
  get hasFailed(): boolean {
    return this.#hasFailed
  }

  /** True from the request for a clean stop on, while all parts still run. */
  get isDraining(): boolean {
    return this.#drained !== null
  }

  onDrain(drain: () => Promise<void>): void {
    this.#drain = drain
  }

  onStop(name: string, close: () => unknown): void {
    this.#closers.push({ name, close })
  }

  fail(cause: unknown): void {
    if (this.signal.aborted) return
    const error = toError(cause)
    this.#hasFailed ||= !asksForRestart(error)
    const known = this.directory.problem ?? (isDiskFull(error) ? diskFullError(this.#dir, error) : null)
    if (known === null) this.#log.fatal({ err: error }, 'the node cannot continue')
    else this.#log.fatal(known.message)
    const restart = asksForRestart(error) || (error instanceof LedgerStoreError && error.code === 'unmerged')
    this.#stopped.resolve(known ?? new NodeError(`the node cannot continue: ${error.message}`, { restart }))
  }

  /** Stops the node if this background work fails. An error that nobody handles would only be logged. */
  watch(work: Promise<unknown>): void {
    work.catch((error: unknown) => this.fail(error))
  }

  /** Asks the owner to start the node again. */
  restart(reason: string): void {
    if (this.signal.aborted) return
    this.#log.warn(reason)
    this.#stopped.resolve(new NodeError(reason, { restart: true }))
  }

  /** A clean stop: the node first finishes what its users wait for. */
  async drainAndStop(): Promise<void> {
    this.#drained ??= this.signal.aborted ? Promise.resolve() : this.#drain()
    await Promise.race([this.#drained, this.stopped]).finally(() => this.stop())
  }

  /** @param failure the fault that ends the node, if any */
  stop(failure: Error | null = null): Promise<void> {
    if (failure !== null) this.#hasFailed ||= !asksForRestart(failure)
    this.#stop ??= this.#closeAll()
    return this.#stop
  }

  async #closeAll(): Promise<void> {
    this.#stopping.abort()
    for (const { name, close } of this.#closers.toReversed()) {
      try {
        await close()
      } catch (error) {
        this.#log.warn({ err: error }, `${name} did not stop cleanly`)
      }
    }
    this.#stopped.resolve(null)
  }
}

function asksForRestart(error: Error): boolean {
  return error instanceof NodeError && error.restart
}
