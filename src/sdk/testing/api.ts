/** What a test sees of the harness. */
import type { Ledger } from '../node/api.js'

export interface TestOptions {
  /** The time of the first ledger, in seconds since 1970. By default it is the start of 2030. */
  time?: number
  /** 1 by default. Each validator runs the contract on a state of its own, and a ledger fails if they differ. */
  validators?: number
  /** A folder with the first state. By default it is the `state` beside the contract's `bin`, if there is one. */
  folder?: string | URL
  /** Values of `ledger.state` that are there before the migrations. */
  state?: Record<string, unknown>
  /** Fills the state before the first ledger. */
  seed?: (ledger: Ledger) => unknown
  /** How many migrations run before `seed`; all by default. With fewer, the others meet the seeded data. */
  seedAfter?: number
}

export interface TestNetwork {
  /** The time of the next ledger, in seconds since 1970. It moves only when the test moves it. */
  time: number
  /** All events so far. */
  readonly events: { topic: string; value: unknown }[]
  /** Sorted by key, as `ledger.unl` is. */
  readonly validators: TestValidator[]
  /** The index of the validator whose contract runs now. A mock can give each one a price of its own by it. */
  readonly running: number
  /** The user with this name, who listens from now on. A name always gives the same key. */
  user(name: string): TestUser
  /** Moves the clock, and runs a ledger. */
  advance(seconds?: number): Promise<void>
  /** Looks at the state as a read would, and returns the function's result. */
  inspect<Value>(look: (ledger: Ledger) => Value): Promise<Awaited<Value>>
  /** Puts another contract on the same state, and runs a ledger with its migrations. */
  deploy(contract: string | URL): Promise<void>
}

/** A message is text, bytes or a JSON value. A refusal rejects with its text, and with the code `contract_error`. */
export interface TestUser {
  readonly key: string
  /** What `ledger.send` has sent to this user. */
  readonly messages: unknown[]
  /** Requests that are made together, as in `Promise.all`, share a ledger. A raw contract answers with its whole output. */
  request<Answer = unknown>(message: unknown): Promise<Answer>
  read<Answer = unknown>(message: unknown): Promise<Answer>
}

export interface TestValidator {
  readonly key: string
  isDown: boolean
  /**
   * Makes this validator a liar, whose own result does not count. The function gets each value that it says on the party
   * line, and returns what validator `to` hears instead, or undefined for nothing.
   */
  lie?: ((value: unknown, to: number) => unknown) | undefined
}
