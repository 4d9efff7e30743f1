/** Gives an Idempotency-Key without a time its expiry. protocols/http.md has the argument. */
import { BoundedMap } from '../../base/collections/index.js'
import type { Ledger, PublicKey } from '../../model/index.js'
import { HttpError } from '../../users/http/errors.js'
import { within } from '../../users/http/exchange.js'
import type { SearchedLedgers } from '../signed-requests/old-batches.js'

export const UNDATED_KEYS = {
  /** Expiries lie on this grid, and 1 ms beyond it. Those of dated keys are whole seconds. */
  stepMs: 240_000,
  /** How long a key is known at least. */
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

const statusOf = ({ inputs }: Ledger): [PublicKey, number][] =>
  inputs.flatMap((input): [PublicKey, number][] =>
    input.kind === 'batch' && input.batch.claim !== undefined && isOnGrid(input.batch.expiryMs)
      ? [[input.user, input.batch.expiryMs]]
      : []
  )

/** Reads the stored ledgers only when a caller brings such a key, so other networks pay nothing. */
export class UndatedKeys {
  readonly #expiries: BoundedMap<PublicKey, number>
  /** The newest ledger that has been read. */
  #read = { seq: -1, timeMs: 0 }
  #reading: Promise<boolean> | null = null

  constructor(
    private readonly ledgers: SearchedLedgers,
    private readonly limits = UNDATED_KEYS
  ) {
    this.#expiries = new BoundedMap(limits.count)
  }

  /** The expiry with which a ledger has taken this one-time user's batch, or else the next one. Rejects with an HttpError. */
  async expiryOf(user: PublicKey): Promise<number> {
    const { stepMs, memoryMs, count, waitMs } = this.limits
    let isWhole: boolean | undefined
    await within(
      waitMs,
      this.#catchUp().then((result) => (isWhole = result))
    )
    const known = this.#expiries.get(user)
    if (known !== undefined) return known
    if (isWhole === undefined) throw cannotTell('it is still reading its ledgers')
    if (!isWhole) throw cannotTell('it lacks ledgers of the last hour')
    const { timeMs } = this.#read
    const [oldest = 0] = this.#expiries.values()
    if (this.#expiries.size === count && oldest > timeMs - memoryMs)
      throw cannotTell(`the last hour has brought more than ${count} of them`)
    return Math.ceil(timeMs / stepMs) * stepMs + 1
  }

  #catchUp(): Promise<boolean> {
    const forget = (): void => {
      this.#reading = null
    }
    this.#reading ??= this.#readNew()
      .catch(() => false)
      .then((isWhole) => {
        if (isWhole) forget()
        else setTimeout(forget, this.limits.restMs).unref()
        return isWhole
      })
    return this.#reading
  }

  /** Goes back from the newest ledger. Returns false if one that matters is missing. */
  async #readNew(): Promise<boolean> {
    const { ledgers } = this
    const { memoryMs, pauseMs, count } = this.limits
    const tip = await ledgers.header(ledgers.tip().seq)
    if (tip === null) return false
    const found: [PublicKey, number][] = []
    let [header, ageMs] = [tip, 0]
    while (header.seq > this.#read.seq && header.taken !== undefined && ageMs <= memoryMs && found.length < count) {
      const before = await ledgers.header(header.seq - 1)
      if (before === null) return false
      // A ledger without batches repeats the link.
      if (before.taken?.hash !== header.taken.hash) {
        const stored = await ledgers.get(header.seq)
        if (stored === null) return false
        for (const each of statusOf(stored.ledger)) found.push(each)
      }
      ageMs += Math.min(pauseMs, header.timeMs - before.timeMs)
      header = before
    }
    for (const [user, expiryMs] of found.reverse()) this.#expiries.set(user, expiryMs)
    this.#read = { seq: tip.seq, timeMs: tip.timeMs }
    return true
  }
}
