/**
 * What a node does with a read of an adapted server that asks for a ledger (src/adapters/http/read-verdict.ts).
 *
 * Invariant: a read that has changed the state gets a ledger or an error. The budget and its guesses about who calls only
 * choose between those two. A read that has merely set a first cookie has written nothing, and may keep its own answer.
 * So may a read that can have no ledger, if the adapter has sent its answer along.
 */
import type { Logger } from 'pino'
import type { HttpRequest } from '../../../../adapters/http/message.ts'
import { type ReadMarks, WITHOUT_PAGE } from '../../../../adapters/http/read-verdict.ts'
import { BoundedMap } from '../../../../base/util/collections/index.ts'
import { TokenBucket } from '../../../../base/util/rates/token-bucket.ts'

const MIB = 1024 * 1024
/** The bytes of requests and responses that the reads of one address may add to the ledgers. */
export const BUDGET = {
  burst: 256 * MIB,
  perSecond: MIB / 8,
  perRequest: 2048,
  /** A local output is not stored, but takes room in its ledger's execution. */
  perLocalByte: 1 / 64,
  /** A request on which the nodes differ restarts all their servers. */
  perVoid: 4 * MIB,
  /** Mere cookies get a ledger only while half of the budget is left, and never take from this part. */
  reserved: 96 * MIB
}
/** How many times the bytes of a caller count who shows no sign of browsing, for a write and for a mere cookie. */
const CRAWLER_WEIGHTS = { write: 4, cookie: 128 }
const OF_BROWSERS = ['cookie', 'authorization', 'referer']
const ADDRESSES_MAX = 65_536
const REPORTED_MAX = 256
const WARN_EVERY_MS = 10_000

export interface ReadCase
  extends Pick<ReadMarks, 'cause' | 'hasAnswer' | 'isUntried'>,
    Pick<HttpRequest, 'method' | 'headers'> {
  isSigned: boolean
  /** The network refuses unsigned requests. */
  isSignedOnly: boolean
  /** The read's answer is too large for a ledger. */
  isLarge: boolean
  /** What is left of its address's budget. */
  leftBytes: number
}

/** After `try ledger`, the read's answer serves if no ledger does. */
export type Course = {
  action: 'answer' | 'refuse signed' | 'refuse unsigned' | 'refuse many' | 'ledger' | 'try ledger'
  weight: number
}

export function chooseCourse(read: ReadCase): Course {
  const { cause, hasAnswer, isUntried, method, headers, isSigned, isSignedOnly, isLarge, leftBytes } = read
  const isBrowsing = headers.some(([name]) => OF_BROWSERS.includes(name))
  const weight = isBrowsing ? 1 : CRAWLER_WEIGHTS[cause === 'cookie' ? 'cookie' : 'write']
  if (cause === null || (hasAnswer && (isSigned || isSignedOnly || isLarge || WITHOUT_PAGE.includes(method))))
    return { action: 'answer', weight }
  // Nobody has signed a request for a signed read, and a one-time user must not take the signer's place.
  if (isSigned) return { action: 'refuse signed', weight }
  if (isSignedOnly && !isUntried) return { action: 'refuse unsigned', weight }
  // The project has asked for these ledgers, so they are limited only as those of POSTs are.
  if (isUntried) return { action: 'ledger', weight: 0 }
  if (cause === 'cookie') return { action: leftBytes > BUDGET.burst / 2 ? 'try ledger' : 'answer', weight }
  return { action: leftBytes > 0 ? 'ledger' : 'refuse many', weight }
}

export class WritingReads {
  private readonly log: Pick<Logger, 'warn' | 'info'>
  private readonly now
  readonly #budgets = new BoundedMap<string, TokenBucket>(ADDRESSES_MAX)
  readonly #reported = new Set<string>()
  #warnedMs = Number.NEGATIVE_INFINITY

  constructor(log: Pick<Logger, 'warn' | 'info'>, now = () => performance.now()) {
    this.log = log
    this.now = now
  }

  budgetOf(address: string): TokenBucket {
    return this.#budgets.touch(address, () => new TokenBucket(BUDGET.perSecond, BUDGET.burst, this.now))
  }

  reportDropped({ droppedBy }: ReadMarks): void {
    for (const entry of droppedBy) {
      if (this.#reported.has(entry) || this.#reported.size >= REPORTED_MAX) continue
      this.#reported.add(entry)
      this.log.info(
        { entry },
        'a write during a read was discarded because of this entry. If it is data, set "disposable" or "writes" in "adapteroptions" of contract.json without the entry'
      )
    }
  }

  /** @param path without the query, which may hold a token */
  reportVoid(path: string, { written }: ReadMarks): void {
    if (this.now() - this.#warnedMs < WARN_EVERY_MS) return
    this.#warnedMs = this.now()
    this.log.warn(
      { path: path.slice(0, 512), written },
      'a read that writes had no effect, because the nodes differ on it. `hp-p2p check` finds the cause. If nobody needs what it writes, add that to "disposable" in "adapteroptions" of contract.json'
    )
  }
}
