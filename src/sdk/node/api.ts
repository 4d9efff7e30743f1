/** What a contract sees of the library. */

/** These are a network's default limits. A request that would exceed one fails alone, instead of the whole ledger. */
export const limits = {
  userMessages: 4096,
  userOutputBytes: 8 * 1024 * 1024,
  outputBytes: 32 * 1024 * 1024,
  events: 65_536,
  eventBytes: 65_536,
  allEventBytes: 4 * 1024 * 1024,
  partyMessages: 4096,
  partyMessageBytes: 131_072,
  partyBytes: 4 * 1024 * 1024,
  /** Half of the wall time. */
  partyWaitMs: 15_000
}

/** An error for the user to read. Any other error is only logged, because its text may differ between nodes. */
export class Refusal extends Error {
  override readonly name = 'Refusal'
}

/** One whole message of a user. */
export interface Request {
  /** The user's public key. */
  user: string
  bytes: Buffer
  text: string
  /** Parses the message, and refuses it if it is not JSON. */
  json<Value = unknown>(): Value
  /** True in a read, which runs on one node and cannot change the state. */
  readOnly: boolean
}

export interface Ledger {
  state: State
  /** The SQLite database `state/db.sqlite`. A request that fails changes nothing in it, and a read cannot change it. */
  readonly db: Database
  party: PartyLine
  /** The agreed time, in seconds since 1970. */
  time: number
  hash: string
  /** The validators' keys. */
  unl: string[]
  /** This node's key, which must stay out of answers and state. */
  node: string
  /** The keys of the users who sent something or listen. */
  users: string[]
  /** A number from 0 to below 1, the same on all nodes. Validators can foresee and bias it. */
  random(): number
  /** Sends a value to one of `users`. Returns false for anybody else, and for a user whose output is full. */
  send(user: string, value: unknown): boolean
  /** Publishes a JSON value to all who subscribe to the topic. Anybody may. A request that fails emits nothing. */
  emit(topic: string, value?: unknown): void
}

export type Handler = (request: Request, ledger: Ledger) => unknown

export interface ServeOptions {
  /** Takes all of a user's input in a ledger as one message, and writes the answer without a frame or line end. */
  raw?: boolean
  /** Runs after the requests of each execution, even if there were none. */
  onLedger?: (ledger: Ledger) => unknown
  /**
   * SQL scripts or functions. Each runs once, before the requests of the first ledger whose program lists it. Only add to
   * the end of the list. A migration that fails makes the ledger fail.
   */
  migrations?: readonly (string | ((ledger: Ledger) => unknown))[]
}

/** JSON values by key. A request that fails changes nothing. */
export interface State {
  get<Value = unknown>(key: string): Value | undefined
  get<Value>(key: string, fallback: Value): Value
  set(key: string, value: unknown): void
  delete(key: string): void
  /** The keys that begin with `prefix`, sorted by their bytes. */
  keys(prefix?: string): string[]
  /** Keys with their values, sorted by the keys' bytes. */
  range<Value = unknown>(options?: RangeOptions): Range<Value>
}

export interface RangeOptions {
  prefix?: string
  /** The range begins at this key. To get the next page, give the last page's `next`. */
  from?: string | null
  /** The range ends before this key. */
  to?: string
  /** The most entries in one page; 100 by default. */
  limit?: number
}

export interface Range<Value> {
  entries: [key: string, value: Value][]
  /** The first key of the next page, or null if this page is the last. */
  next: string | null
}

/** The calls that `node:sqlite` and the package better-sqlite3 have in common. */
export interface Database {
  exec(sql: string): unknown
  prepare<Row = Record<string, unknown>>(sql: string): Statement<Row>
}

export interface Statement<Row> {
  run(...values: unknown[]): { changes: number | bigint; lastInsertRowid: number | bigint }
  get(...values: unknown[]): Row | undefined
  all(...values: unknown[]): Row[]
}

/** JSON values between the nodes' contracts, within one request. Each wait lasts 5 seconds by default. */
export interface PartyLine {
  /** Sends a value to all nodes, this one included. */
  send(value: unknown): void
  /** The next value that a validator sent, or null after the timeout. The order differs between nodes. */
  receive<Value = unknown>(timeoutMs?: number): Promise<{ node: string; value: Value } | null>
  /** Says a value, and returns every validator's value, sorted by key. Refuses the request if one is missing. */
  everybody<Value>(value: Value, timeoutMs?: number): Promise<Record<string, Value>>
  /** Says a value, and returns the value that over two thirds of the validators said. Refuses the request otherwise. */
  quorum<Value>(value: Value, timeoutMs?: number): Promise<Value>
  /**
   * Says a number that differs between nodes, such as a price, and returns one number on all of them. It lies between the
   * honest validators' numbers, even if under a third are down or lie. A node that has no number says null or NaN.
   */
  median(value: number | null, timeoutMs?: number): Promise<number>
}
