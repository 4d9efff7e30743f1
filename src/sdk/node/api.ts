// The public types and limits of the contract library for Node.js. The manual's reference is generated from these
// comments.
import type { FileAnswer } from './file-answer.ts'

/**
 * The library keeps a ledger within these limits, so that only the request that would exceed one fails, and not the whole
 * ledger. They are a network's defaults. If your network has other limits, set the fields before you call `serve`.
 */
export const limits = {
  /** The most messages of one user in a ledger: 4,096. The user gets one error for the rest, which are dropped. */
  userMessages: 4096,
  /** The most bytes that one user gets in a ledger: 8 MiB. Answers may fill 7/8 of it, and `send` 3/4. */
  userOutputBytes: 8 * 1024 * 1024,
  /** The same for all users together, events included: 32 MiB. */
  outputBytes: 32 * 1024 * 1024,
  /** The most events in a ledger: 65,536. */
  events: 65_536,
  /** The most bytes of one event, with its topic: 64 KiB. */
  eventBytes: 65_536,
  /** The most bytes of all events in a ledger: 4 MiB. */
  allEventBytes: 4 * 1024 * 1024,
  /** The most bytes of JSON in one value of `state`: 16 MiB. Far larger ones would exhaust the program's memory. */
  valueBytes: 16 * 1024 * 1024,
  /** The most scheduled jobs that one ledger runs: 1,000. The rest wait for the next ledgers, and so do requests. */
  jobs: 1000,
  /** The most messages that one node sends on the party line in a ledger: 4,096. */
  partyMessages: 4096,
  /** The most bytes of one message on the party line: 128 KiB. */
  partyMessageBytes: 131_072,
  /** The most bytes of JSON in one value of `party.collect`: 64,000. */
  partyValueBytes: 64_000,
  /** The most bytes that one node sends on the party line in a ledger: 4 MiB. */
  partyBytes: 4 * 1024 * 1024,
  /** How long a ledger may wait on the party line in all: 15 s, which is half of the time that an execution may take. */
  partyWaitMs: 15_000,
  /** The most bytes of one uploaded file: 100 MiB. */
  fileBytes: 100 * 1024 * 1024,
  /** The most unfinished uploads of one user: 8. */
  userUploads: 8,
  /** The most unfinished uploads of all users: 256. */
  uploads: 256,
  /** The most bytes that all unfinished uploads have announced: 2 GiB. */
  uploadBytes: 2 * 1024 * 1024 * 1024,
  /** An unfinished upload is deleted when it has rested for this long: one hour. */
  uploadSeconds: 3600
}

/**
 * Throw a `Refusal` to fail a request and tell the user why. Any other error fails the request too, but its text goes only to
 * the contract's log, because the text may differ between nodes.
 */
export class Refusal extends Error {
  override readonly name = 'Refusal'
}

/** One message of a user. */
export interface Request {
  /** The user's public key, as 64 hex digits. */
  user: string
  /** The message as the user sent it. */
  bytes: Buffer
  /** The message, decoded as UTF-8. If it is not UTF-8, a handler that uses `text` and never `bytes` fails the request. */
  text: string
  /**
   * Parses the message. An integer that a number would round or misprint becomes a bigint. Throws a `Refusal` if the message is
   * not JSON in UTF-8, or is nested more than 128 deep.
   */
  json<Value = unknown>(): Value
  /** True in a read, which runs on one node and cannot change the state. */
  readOnly: boolean
  /** The file that came with the message, if it was an upload. It stays in `ledger.files` unless the request fails. */
  file?: UploadedFile
}

/** What is known of an uploaded file. The user has chosen its name and type. */
export interface UploadedFile {
  /** 32 hex digits, by which `ledger.files` knows the file. */
  id: string
  /** The file's name, which may be any text. */
  name: string
  /** The media type, which may be empty. */
  type: string
  /** The number of bytes. */
  size: number
}

/** The files that users have uploaded. A request that fails changes nothing, and a read cannot delete. */
export interface Files {
  /** Returns a file without reading its bytes. Throws a `Refusal` if there is no such file. */
  get(id: string): FileAnswer
  /** Removes a file, if it exists. */
  delete(id: string): void
}

/** The ledger (block) that is being executed, and all that a contract can do in it. Use it only until your handler ends. */
export interface Ledger {
  /** JSON values by key. */
  state: State
  /** The SQLite database `state/db.sqlite`. A request that fails changes nothing in it, and a read cannot change it. */
  readonly db: Database
  /** The files that users have uploaded. */
  files: Files
  /** Exchanges values with the same contract on the other nodes. A read cannot use it. */
  party: PartyLine
  /** The ledger's time in seconds since 1970, which is the same on all nodes. Use it in place of the clock. */
  time: number
  /** The ledger's hash, in hex. */
  hash: string
  /** The validators' public keys: the validator list (UNL). */
  unl: string[]
  /** This node's public key. It differs between nodes, so keep it out of answers and the state. */
  node: string
  /** The keys of the users whom `send` can reach: all who have a message in this ledger, and some other connected users. */
  users: string[]
  /** Returns a number from 0 to below 1, which is the same on all nodes. Validators can foresee and bias it. */
  random(): number
  /**
   * Sends text, bytes or a JSON value to a user. Returns false and sends nothing if the user is not in `users`, if the
   * output is full, or in a read. A request that fails sends nothing.
   */
  send(user: string, value: unknown): boolean
  /**
   * Emits a JSON value as an event, for all integrations. Anybody else gets it only if the network is open, or if
   * `publicevents` of contract.json lists its topic. A topic has 1 to 200 of the characters
   * `A-Z a-z 0-9 _ . / : -`. A request that fails emits nothing, and a read cannot emit.
   */
  emit(topic: string, value?: unknown): void
  /**
   * Like `emit`, but only the users with these public keys get the event. Every node's operator can still read it. The keys
   * count towards `limits.allEventBytes`, with 65 bytes each.
   */
  emitTo(users: string | readonly string[], topic: string, value?: unknown): void
  /**
   * Makes a job run at a time, or at an interval. The name, up to its first slash, chooses the function in the option `jobs`.
   * It has the characters of a topic, and replaces a job of the same name. A request that fails schedules nothing.
   */
  schedule(name: string, when: Schedule): void
  /** Removes a job, if it is scheduled. */
  unschedule(name: string): void
}

/** When a job runs. Give `at`, `every`, or both. */
export interface Schedule {
  /** A time in whole seconds since 1970, like `ledger.time`. It is no delay. */
  at?: number
  /**
   * An interval of at least 60 seconds. The job runs at each of `at`, `at + every` and so on that lies after `ledger.time`.
   * `at` is then 0 by default, so 86,400 means midnight UTC.
   */
  every?: number
  /** With `every`: if several runs are due, as after a halt, only the last of them happens. By default, all do. */
  skipMissed?: boolean
}

/** One run of a scheduled job. */
export interface Job {
  /** What follows the first slash in the job's name: `7` for `remind/7`. It may be empty. */
  id: string
  /** The time for which this run was scheduled. `ledger.time` may be later. */
  time: number
}

/**
 * Returns the answer to a request: text, bytes or a JSON value, or a promise of one. If it throws, the request's changes of
 * `state` and `db` are undone, and the ledger's other requests go on.
 */
export type Handler = (request: Request, ledger: Ledger) => unknown

/** The options of `serve`. */
export interface ServeOptions {
  /**
   * For clients of the Hot Pocket prototype: takes all of a user's input in a ledger as one message, and writes the answer
   * without a frame or line end.
   */
  raw?: boolean
  /** Runs after the requests of each execution, even if there were none. If it throws, its changes are undone. */
  onLedger?: (ledger: Ledger) => unknown
  /**
   * The functions of the jobs that `ledger.schedule` names. Due jobs run before a ledger's requests. If one throws, its changes
   * are undone, and it is tried again every minute, or within seconds if the party line has refused it.
   */
  jobs?: Record<string, (job: Job, ledger: Ledger) => unknown>
  /**
   * Returns true to let a stranger's request enter a ledger. It needs `"gate": true` in contract.json, and runs like a
   * read, on the user's node alone. So the handler must check again. For an upload, `mayUpload` is asked next.
   */
  gate?: (request: Request, ledger: Ledger) => boolean | Promise<boolean>
  /**
   * Returns true to allow an upload, or `'sealed'` to allow only an encrypted file. It is asked before the first byte is
   * stored, and again before the handler gets the message with the whole file. Without it, the contract takes no uploads.
   */
  mayUpload?: (
    request: Request & { file: UploadedFile },
    ledger: Ledger
  ) => boolean | 'sealed' | Promise<boolean | 'sealed'>
  /**
   * SQL scripts or functions that set up or change your data. Each runs once, before the requests of the first ledger whose
   * program lists it. Add new ones at the end, and never remove one. If a migration fails, the whole ledger fails.
   */
  migrations?: readonly (string | ((ledger: Ledger) => unknown))[]
}

/** JSON values by key. A key is text of at most 250 bytes. A request that fails changes nothing, and a read cannot write. */
export interface State {
  /** Returns a copy of the key's value, or undefined if the key is missing. To keep a change of the copy, call `set`. */
  get<Value = unknown>(key: string): Value | undefined
  /** With a `fallback`, returns that in place of undefined. */
  get<Value>(key: string, fallback: Value): Value
  /** Stores a value. A bigint or a Buffer in it comes back as such. Throws for a `Date`, a `Map`, another instance, a function, NaN or undefined. */
  set(key: string, value: unknown): void
  /** Removes a key, if it exists. */
  delete(key: string): void
  /** Returns all keys that begin with `prefix`, sorted by their bytes. If there can be many, use `range`. */
  keys(prefix?: string): string[]
  /** Returns one page of keys with their values, sorted by the keys' bytes. */
  range<Value = unknown>(options?: RangeOptions): Range<Value>
}

/** Chooses the keys of `state.range`. */
export interface RangeOptions {
  /** Only keys that begin with this text. */
  prefix?: string
  /** The range begins at this key. To get the next page, give the last page's `next`. */
  from?: string | null
  /** The range ends before this key. */
  to?: string
  /** The most entries in one page; 100 by default. */
  limit?: number
}

/** One page of `state.range`. */
export interface Range<Value> {
  /** The keys with their values. */
  entries: [key: string, value: Value][]
  /** The first key of the next page, or null if this page is the last. */
  next: string | null
}

/**
 * The calls that `node:sqlite` and the package better-sqlite3 have in common. A request's own transactions nest inside the
 * ledger's. An integer that a number cannot hold exactly comes back as a bigint.
 */
export interface Database {
  /** Runs one or more statements that have no parameters. */
  exec(sql: string): unknown
  /** Compiles one statement. */
  prepare<Row = Record<string, unknown>>(sql: string): Statement<Row>
}

/** A compiled SQL statement. Each call takes the values of its parameters. */
export interface Statement<Row> {
  /** Runs the statement, and returns how many rows it changed and the id of the last inserted row. */
  run(...values: unknown[]): { changes: number | bigint; lastInsertRowid: number | bigint }
  /** Returns the first row, or undefined if there is none. */
  get(...values: unknown[]): Row | undefined
  /** Returns all rows. */
  all(...values: unknown[]): Row[]
  /** Ends the statement, as `using` does. A statement needs no closing. */
  close(): void
  [Symbol.dispose](): void
}

/**
 * Exchanges JSON values between the nodes while they execute the same request. Every node must make the same calls in the
 * same order. A call waits at most `timeoutMs`, which is 5 seconds by default, and 10 for `collect`.
 */
export interface PartyLine {
  /** Sends a value to all nodes, this one included. They get it from `receive`. */
  send(value: unknown): void
  /** Returns the next value that a validator gave to `send`, or null after the timeout. The order differs between nodes. */
  receive<Value = unknown>(timeoutMs?: number): Promise<{ node: string; value: Value } | null>
  /** Sends a value, and returns every validator's value by its key. Throws a `Refusal` if any validator does not answer. */
  everybody<Value>(value: Value, timeoutMs?: number): Promise<Record<string, Value>>
  /** Sends a value, and returns the value that over two thirds of the validators sent. Throws a `Refusal` if there is none. */
  quorum<Value>(value: Value, timeoutMs?: number): Promise<Value>
  /**
   * Sends a number that differs between nodes, such as a price, and returns the same number on all of them. The result lies
   * between the honest validators' numbers, even if under a third of the validators are down or lie. A node that has no
   * number passes null or NaN. Throws a `Refusal` if the validators agree on no number in time.
   */
  median(value: number | null, timeoutMs?: number): Promise<number>
  /**
   * Sends a value that differs between nodes, such as a signature, and returns the same values on all of them, by validator
   * and sorted by key. They come from over two thirds of the validators, and from all on a healthy network. None is forged,
   * even if under a third of the validators lie. Throws a `Refusal` if the value has more than 64,000 bytes of JSON, if
   * too many values are rejected, or if the validators do not agree in time.
   */
  collect<Value>(value: Value, options?: CollectOptions<Value>): Promise<Record<string, Value>>
}

/** The options of `party.collect`. */
export interface CollectOptions<Value = unknown> {
  /**
   * Checks a validator's value, which may be any JSON. The value is left out if this returns false or throws. It must not
   * be async or change anything, and must give the same verdict on every node.
   */
  accept?: (value: Value, node: string) => boolean
  /** The default is 10,000. Once it has enough values, the call waits a twentieth of this time for the rest. */
  timeoutMs?: number
}
