/**
 * Chooses the expiry for an HTTP request whose Idempotency-Key is a plain UUID.
 *
 * The node turns such a request into an idempotent batch, signed by a one-time user whose key derives from the UUID.
 * Ledgers include at most one such batch per user and expiry, so a retry is only recognized if it gets the same expiry.
 * A dated key contains a time that fixes the expiry. An undated key, the UUID, does not. The rule is:
 * - If a stored ledger has included a batch of this user, its expiry is used again.
 * - Otherwise the expiry is the next point of a four-minute grid after the last ledger's time.
 *
 * Nodes at the same ledger thus choose the same expiry. A node moves to a later point only after it has read a ledger
 * whose time has reached the earlier one, and has seen that no ledger included the batch. If it lacks a ledger of the
 * last hour, it answers 503 instead of guessing. See "A UUID as the key" in protocols/http.md.
 *
 * For example, a request at 12:01 gets the expiry 12:04 and runs. Its retry at 12:30, at any node, finds that batch in
 * the ledgers, gets 12:04 again, and is answered without running.
 */

import type { Ledger, PublicKey } from '../../../base/model/index.ts'
import { BoundedMap } from '../../../base/util/collections/index.ts'
import type { SearchedLedgers } from '../../requests/service/old-batches.ts'
import { HttpError } from '../errors.ts'
import { within } from '../exchange.ts'

export const UNDATED_KEYS = {
  /**
   * Expiries are 1 ms past a multiple of this step. That distinguishes them from those of dated keys, which are whole
   * seconds.
   */
  stepMs: 240_000,
  /** How long a key is remembered at least. */
  memoryMs: 3_600_000,
  /** Callers repeat their requests after a halt, so a longer pause between two ledgers counts only this much. */
  pauseMs: 60_000,
  count: 2 ** 18,
  waitMs: 10_000,
  /** A search that has failed is not repeated sooner. */
  restMs: 10_000
}

const isOnGrid = (expiryMs: number): boolean => expiryMs % UNDATED_KEYS.stepMs === 1

function cannotTell(why: string): HttpError {
  const remedy = 'try again, ask another node, or begin new keys with the time, as in "$(date +%s)-$(uuidgen)"'
  const reason = `this node cannot tell whether a request with this UUID has run, because ${why}: ${remedy}`
  return new HttpError(503, 'not_ready', reason, { retryAfterMs: 1000 })
}

/** Returns the user and expiry of each batch in the ledger that was made for an undated key. */
const undatedBatchesIn = ({ inputs }: Ledger): [PublicKey, number][] =>
  inputs.flatMap((input): [PublicKey, number][] =>
    input.kind === 'batch' && input.batch.claim !== undefined && isOnGrid(input.batch.expiryMs)
      ? [[input.user, input.batch.expiryMs]]
      : []
  )

/** Says which keys to remember. */
export interface RememberedKeys {
  /** Lists the name and the expiry of each. */
  in(ledger: Ledger): [string, number][]
  /** No ledger before this time has any, so the node may lack those. */
  sinceMs(): number
}

/** Reads the stored ledgers only when a caller brings such a key, so other networks pay nothing. */
export class UndatedKeys {
  private readonly ledgers: SearchedLedgers
  private readonly limits
  private readonly keys: RememberedKeys
  readonly #expiries: BoundedMap<string, number>
  /** The newest ledger that has been read. */
  #read = { seq: -1, timeMs: 0 }
  #reading: Promise<boolean> | null = null
  /** The newest ledger that could not be read, the time up to which keys may be missing, and how long ago that was. */
  #gap: { seq: number; timeMs: number; ageMs: number } | null = null
  #nextRetryMs = 0
  #isStale = false

  constructor(
    ledgers: SearchedLedgers,
    limits = UNDATED_KEYS,
    keys: RememberedKeys = { in: undatedBatchesIn, sinceMs: () => 0 }
  ) {
    this.ledgers = ledgers
    this.limits = limits
    this.keys = keys
    this.#expiries = new BoundedMap(limits.count)
  }

  /**
   * Returns the expiry of this one-time user's batch in a ledger, or else the next grid point. Rejects with an
   * HttpError.
   */
  async expiryOf(user: PublicKey): Promise<number> {
    const { stepMs } = this.limits
    const { expiryMs, timeMs } = await this.find(user)
    return expiryMs ?? Math.ceil(timeMs / stepMs) * stepMs + 1
  }

  /** Reads the ledgers again at the next call, because other keys matter now. */
  invalidate(): void {
    this.#isStale = true
  }

  /** Takes note of a new ledger. A busy node may prune it within minutes, and could then not read it on demand. */
  follow(ledger: Ledger): void {
    const { seq, timeMs } = ledger.header
    if (this.#reading !== null || this.#isStale || seq !== this.#read.seq + 1) return void this.#catchUp()
    for (const [name, expiryMs] of this.keys.in(ledger)) this.#expiries.set(name, expiryMs)
    if (this.#gap !== null) this.#gap.ageMs += Math.min(this.limits.pauseMs, timeMs - this.#read.timeMs)
    this.#read = { seq, timeMs }
  }

  /**
   * Returns the expiry of a key's batch, if there is one up to the ledger of `timeMs`. Rejects with an HttpError.
   *
   * @param sinceMs no ledger before this time can have the key
   */
  async find(name: string, sinceMs = 0): Promise<{ expiryMs: number | undefined; timeMs: number }> {
    const { memoryMs, count, waitMs } = this.limits
    let isRead: boolean | undefined
    await within(
      waitMs,
      this.#catchUp().then((result) => (isRead = result))
    )
    const { timeMs } = this.#read
    const expiryMs = this.#expiries.get(name)
    if (expiryMs !== undefined) return { expiryMs, timeMs }
    if (isRead === undefined || this.#isStale) throw cannotTell('it is still reading its ledgers')
    if (!isRead || this.#lacksLedgers(sinceMs)) throw cannotTell('it lacks ledgers of the last hour')
    const [oldest = 0] = this.#expiries.values()
    if (this.#expiries.size === count && oldest > Math.max(sinceMs, timeMs - memoryMs))
      throw cannotTell(`the last hour has brought more than ${count} of them`)
    return { expiryMs, timeMs }
  }

  #lacksLedgers(sinceMs: number): boolean {
    const gap = this.#gap
    return gap !== null && gap.ageMs <= this.limits.memoryMs && gap.timeMs >= Math.max(sinceMs, this.keys.sinceMs())
  }

  /** A missing ledger may have been fetched or repaired since. */
  async #isGapFilled(): Promise<boolean> {
    if (this.#gap === null || !this.#lacksLedgers(0) || performance.now() < this.#nextRetryMs) return false
    this.#nextRetryMs = performance.now() + this.limits.restMs
    return (await this.ledgers.get(this.#gap.seq)) !== null
  }

  #catchUp(): Promise<boolean> {
    const forget = (): void => {
      this.#reading = null
    }
    this.#reading ??= this.#readNew()
      .catch(() => false)
      .then((isRead) => {
        if (isRead) forget()
        else setTimeout(forget, this.limits.restMs).unref()
        return isRead
      })
    return this.#reading
  }

  /** Reads the ledgers that are new since the last call, newest first. Stops at one that is missing. */
  async #readNew(): Promise<boolean> {
    const { ledgers } = this
    const { memoryMs, pauseMs, count } = this.limits
    if ((await this.#isGapFilled()) || this.#isStale) {
      this.#isStale = false
      this.#read = { seq: -1, timeMs: 0 }
      this.#gap = null
      this.#expiries.clear()
    }
    const tip = await ledgers.header(ledgers.tip().seq)
    if (tip === null) return false
    const found: [string, number][] = []
    let header = tip
    let ageMs = 0
    let gap = this.#gap
    while (header.seq > this.#read.seq && header.taken !== undefined && ageMs <= memoryMs && found.length < count) {
      const before = await ledgers.header(header.seq - 1)
      // A ledger without batches repeats the previous link to the deduplication log, so its body need not be read.
      const stored = before?.taken?.hash === header.taken.hash ? undefined : await ledgers.get(header.seq)
      if (before === null || stored === null) {
        gap = { seq: before === null ? header.seq - 1 : header.seq, timeMs: header.timeMs, ageMs: 0 }
        break
      }
      for (const each of stored === undefined ? [] : this.keys.in(stored.ledger)) found.push(each)
      ageMs += Math.min(pauseMs, header.timeMs - before.timeMs)
      header = before
    }
    for (const [name, expiryMs] of found.reverse()) this.#expiries.set(name, expiryMs)
    this.#gap = gap && { ...gap, ageMs: gap.ageMs + ageMs }
    this.#read = { seq: tip.seq, timeMs: tip.timeMs }
    return true
  }
}
