// The public types of the test harness. The manual's reference is generated from these comments.
import type { Ledger } from '../node/api.ts'

/** The options of `startNetwork`. */
export interface TestOptions {
  /** The time of the first ledger, in seconds since 1970. By default it is the start of 2030. */
  time?: number
  /** The number of validators, 1 by default. Each has its own state, and a ledger fails if their results differ. */
  validators?: number
  /** A folder with the first state. By default it is the `state` beside the contract's `bin`, if there is one. */
  folder?: string | URL
  /** Values of `ledger.state` that are there before the migrations. */
  state?: Record<string, unknown>
  /** Fills the state or the database before the first ledger. */
  seed?: (ledger: Ledger) => unknown
  /** How many migrations run before `seed`; all by default. The remaining ones run after it, so you can test them. */
  seedAfter?: number
  /** With true, each read runs again on another node with another clock, and fails if it differs. Such a read cannot be verified. */
  repeatReads?: boolean
}

/** A simulated network. A call whose ledger fails as a whole rejects, and the state stays as it was. */
export interface TestNetwork {
  /** The time of the next ledger, in seconds since 1970. It moves only when the test moves it. */
  time: number
  /** All events that the contract has emitted so far. Those of `emitTo` have `users`, their readers' sorted keys. */
  readonly events: { topic: string; value: unknown; users?: string[] }[]
  /** The validators, sorted by key as in `ledger.unl`. */
  readonly validators: TestValidator[]
  /** The index of the validator whose contract is running. With it, a mock can answer each validator differently. */
  readonly running: number
  /**
   * Returns the user with this name, whom `ledger.send` can reach from now on. A name always gives the same key. A public
   * key stands for itself, so a test can act as a user whom the program or its first state names.
   */
  user(name: string): TestUser
  /** Moves the clock forward, and runs a ledger without requests, or as many as the due jobs need. Rejects if a job fails or is not deterministic, or if `onLedger` throws anything but a `Refusal`. */
  advance(seconds?: number): Promise<void>
  /** Advances to the next run of the job with this name. Earlier jobs run first, and a pause of its function passes. Rejects if it is not scheduled. */
  advanceToJob(name: string): Promise<void>
  /** Calls `look` with a ledger that cannot write, and returns its result. Use it to check the state. */
  inspect<Value>(look: (ledger: Ledger) => Value): Promise<Awaited<Value>>
  /** Replaces the contract, keeps the state, and runs a ledger with the new migrations. */
  deploy(contract: string | URL): Promise<void>
}

/**
 * A user who sends messages: text, bytes or JSON values. If the contract refuses one, the call rejects with the refusal's
 * text and the code `contract_error`.
 */
export interface TestUser {
  /** The user's public key, which the contract sees as `request.user`. */
  readonly key: string
  /** The user's keys, as `unseal` and the client library take them. Throws for a user who was named by a public key. */
  readonly keyPair: { publicKey: string; secretKey: Uint8Array }
  /** What `ledger.send` has sent to this user. */
  readonly messages: unknown[]
  /**
   * Runs a ledger with the message, and returns the answer. Requests that are made together, as in `Promise.all`, share a
   * ledger. With the option `raw` of `serve`, the answer is the user's whole output.
   */
  request<Answer = unknown>(message: unknown): Promise<Answer>
  /**
   * Returns the events so far that this user would get in a closed network, on a topic or a prefix with `*`. Throws if the
   * contract has emitted them only for integrations, because `publicevents` of contract.json lacks their topic.
   */
  eventsOn(topic: string): TestNetwork['events']
  /** Runs the message as a read, and returns the answer. */
  read<Answer = unknown>(message: unknown): Promise<Answer>
  /** Runs the message as a read that answers with a file, and returns that with its content. Rejects for any other answer. */
  download(message: unknown): Promise<File>
  /** Uploads a `File` or `Blob` with the message, as the client library does, and returns the handler's answer. */
  upload<Answer = unknown>(file: Blob & { name?: string }, message?: unknown): Promise<Answer>
}

/** A validator that a test can stop, or make lie. */
export interface TestValidator {
  /** The validator's public key. */
  readonly key: string
  /** While this is true, the validator runs nothing and sends nothing on the party line. */
  isDown: boolean
  /**
   * Set this to make the validator lie. The function gets each value that the validator sends on the party line. It returns
   * what the validator with the index `to` gets instead, or undefined for nothing. A liar's own result does not count.
   */
  lie?: ((value: unknown, to: number) => unknown) | undefined
}
