import type { HotPocketClientError } from '../errors.js'
import { Seen } from '../seen.js'
import type { Calls } from './calls.js'

/** A part of the client whose work outlives connections. */
export interface LineFollower {
  /** A node has said which calls it serves, which may be none. */
  up(calls: Calls): void
  /** No further connection will come. */
  ended(error: HotPocketClientError): void
}

/** Each client's line, for the parts of this library that hold a client. */
export const LINES = new WeakMap<object, CallLine>()

/** The calls of a client's successive connections. */
export class CallLine {
  /** Null while there is no connection, or its node has not yet said what it serves. */
  calls: Calls | null = null
  readonly seen = new Seen()
  readonly #followers = new Set<LineFollower>()
  #ending: HotPocketClientError | null = null

  /** @param leave gives the present node up, so that the client connects to the next. It returns false if it did not. */
  constructor(readonly leave: (reason: string) => boolean) {}

  /** The follower hears at once if the line is up or has ended. Returns the function that stops following. */
  follow(follower: LineFollower): () => void {
    this.#followers.add(follower)
    if (this.#ending !== null) follower.ended(this.#ending)
    else if (this.calls !== null) follower.up(this.calls)
    return () => void this.#followers.delete(follower)
  }

  raise(calls: Calls): void {
    this.calls = calls
    for (const follower of [...this.#followers]) follower.up(calls)
  }

  lose(error: HotPocketClientError): void {
    const { calls } = this
    this.calls = null
    calls?.lose(error)
  }

  end(error: HotPocketClientError): void {
    if (this.#ending !== null) return
    this.#ending = error
    for (const follower of [...this.#followers]) follower.ended(error)
  }
}
