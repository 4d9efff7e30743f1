/**
 * Limits how many requests an adapter runs in one ledger, and how large their answers may be together. Without it, one
 * user could make a ledger exceed the node's limits on time or output, which would fail everybody's requests.
 */
import { isUtf8 } from 'node:buffer'
import { limits } from '../sdk/node/api.ts'
import { openRequestsOf } from './options.ts'

/** The most that a program may answer to one request. */
export const ANSWER_BYTES_MAX = 4 * 1024 * 1024
/** After this many requests have timed out, the remaining ones are refused, so that the ledger does not time out. */
const TIMEOUTS_MAX = 3
/**
 * The share of the output limits that answers may use. The contract library refuses answers beyond 7/8 of the limits,
 * but would keep the program's writes, so the adapter must refuse earlier.
 */
const OUTPUT_SHARE = 3 / 4
const FRAME_HEAD_BYTES = 128
/** The output frame escapes LF, RS and backslash, so each of them takes two bytes. */
const ESCAPED = [0x0a, 0x1e, 0x5c]

/** The bytes that a message takes in the output, of a ledger and of a read alike. */
export function measureOutput(bytes: Buffer): number {
  let size = bytes.length
  for (const byte of ESCAPED) for (let at = bytes.indexOf(byte); at >= 0; at = bytes.indexOf(byte, at + 1)) size++
  return size
}

/** What `measureOutput` may give for one answer. */
export const roomForAnswer = (): number =>
  OUTPUT_SHARE * Math.min(limits.userOutputBytes, limits.outputBytes) - FRAME_HEAD_BYTES

/** The budget of one ledger. It only counts, and reads no clock, so that all nodes refuse the same requests. */
export class LedgerBudget {
  readonly #requestsMax: number
  readonly #outputBytes = new Map<string, number>()
  readonly #timedOut = new Set<string>()
  readonly #served = new Set<string>()
  #requests = 0
  #totalBytes = 0

  constructor(requestsMax: number) {
    this.#requestsMax = requestsMax
  }

  /** The number of the last admitted request, from 1. */
  get requests(): number {
    return this.#requests
  }

  /** Says why the user's next request must not run in this ledger, or returns null. */
  admit(user: string): string | null {
    if (this.#timedOut.has(user))
      return 'not run, because an earlier request of yours in this ledger took too long: send it as a new request'
    const most = this.#served.has(user) ? openRequestsOf(this.#requestsMax) : this.#requestsMax
    if (this.#timedOut.size >= TIMEOUTS_MAX || this.#requests >= most)
      return 'not run, because this ledger has no time left: send it as a new request'
    this.#served.add(user)
    this.#requests++
    return null
  }

  noteTimeout(user: string): void {
    this.#timedOut.add(user)
  }

  /** Charges an answer to the budget. Says why the ledger has no room for it, or returns null. */
  book(user: string, answer: Buffer): string | null {
    const size = measureOutput(answer)
    if (size > roomForAnswer()) return TOO_LARGE
    const bytes = FRAME_HEAD_BYTES + size
    const own = (this.#outputBytes.get(user) ?? 0) + bytes
    const total = this.#totalBytes + bytes
    if (own > OUTPUT_SHARE * limits.userOutputBytes || total > OUTPUT_SHARE * limits.outputBytes) return NO_ROOM
    this.#outputBytes.set(user, own)
    this.#totalBytes = total
    return null
  }
}

export const NO_ROOM = 'the answers of this ledger are too large together: send it as a new request'
const TOO_LARGE = 'the answer is too large for any ledger: ask for less at a time'

/** Returns valid UTF-8 as a string, so that the user receives it as text. */
export const toAnswer = (bytes: Buffer): string | Buffer => (isUtf8(bytes) ? bytes.toString() : bytes)
