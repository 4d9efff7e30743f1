/**
 * A client's connections come and go, but its signed requests and subscriptions outlive them. The line is their stable
 * handle: it holds the `Calls` of the current connection, and notifies its listeners when a new connection is ready or
 * the client has ended.
 */
import { type Duty, NodeConditions } from '../conditions.ts'
import type { HotPocketClientError } from '../errors.ts'
import { Seen } from '../seen.ts'
import { Transfers } from '../transfers.ts'
import { type CallOptions, type Ending, withDeadline } from '../waiting.ts'
import type { Calls } from './calls.ts'

/** A part of the client whose work outlives connections. */
export interface LineListener {
  /** A node has said which calls it serves, which may be none. */
  up(calls: Calls): void
  /** No further connection will come. */
  ended(error: HotPocketClientError): void
}

/** Each client's line, for the parts of this library that hold a client. */
export const LINES = new WeakMap<object, CallLine>()

/** The calls of a client's successive connections. */
export class CallLine {
  readonly leave: (reason: string) => boolean
  /** Null while there is no connection, or its node has not yet said what it serves. */
  calls: Calls | null = null
  readonly seen = new Seen()
  readonly conditions = new NodeConditions()
  readonly transfers = new Transfers()
  readonly #listeners = new Set<LineListener>()
  #ending: HotPocketClientError | null = null

  /**
   * @param leave drops the current connection, so that the client fails over to the next node. It returns false if it
   * did not.
   */
  constructor(leave: (reason: string) => boolean) {
    this.leave = leave
  }

  /**
   * Adds a listener, and notifies it immediately if the line is up or has ended. Returns a function that removes it.
   */
  follow(listener: LineListener): () => void {
    this.#listeners.add(listener)
    if (this.#ending !== null) listener.ended(this.#ending)
    else if (this.calls !== null) listener.up(this.calls)
    return () => void this.#listeners.delete(listener)
  }

  /** Runs a call whose default timeout allows for the large messages of this line. */
  withDeadline<T>(options: CallOptions, work: (signal: Ending) => Promise<T>, duty: Duty = 'requests'): Promise<T> {
    const explained = (signal: Ending): Promise<T> => {
      signal.explain = (error) => this.conditions.explain(error, duty)
      return work(signal)
    }
    return withDeadline(options, explained, this.transfers)
  }

  raise(calls: Calls): void {
    this.calls = calls
    this.conditions.clear()
    for (const listener of [...this.#listeners]) listener.up(calls)
  }

  lose(error: HotPocketClientError): void {
    const { calls } = this
    this.calls = null
    this.transfers.reset()
    calls?.lose(error)
  }

  end(error: HotPocketClientError): void {
    if (this.#ending !== null) return
    this.#ending = error
    for (const listener of [...this.#listeners]) listener.ended(error)
  }
}
