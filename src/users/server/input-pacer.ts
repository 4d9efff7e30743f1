import type { Logger } from 'pino'
import type { PublicKey } from '../../base/model/index.ts'
import type { PeerRates } from '../../base/util/rates/peer-rates.ts'
import type { UserLimits } from '../../config/user-limits.ts'
import type { Connection } from './connection.ts'
import { RaisedLimits } from './raised-limits.ts'
import { createUserRates } from './user-rates.ts'

const LOG_EVERY_MS = 60_000

/**
 * Enforces each user's message rate (`pubmaxcpm`) by reading more slowly. Closing the connection instead would hide
 * from the user which inputs were accepted, and lose their outputs.
 *
 * A message beyond the rate is accepted, and puts the user's token bucket into debt. The connection is then paused
 * until the bucket has refilled. A user can exceed the rate only by the one or two messages that each connection has
 * already parsed.
 *
 * A signed batch is one message. Counting its requests would hold back only honest users, since keys cost nothing.
 * The work of requests is bounded where they wait for a ledger.
 */
export class InputPacer {
  readonly raised: RaisedLimits
  readonly #perMinute: number
  readonly #rates: PeerRates
  readonly #log: Logger
  readonly #now: () => number
  #loggedMs = Number.NEGATIVE_INFINITY

  constructor(limits: UserLimits, log: Logger, now: () => number) {
    this.raised = new RaisedLimits(limits, log, now)
    this.#perMinute = limits.messagesPerMinute
    this.#rates = createUserRates(limits.messagesPerMinute, now)
    this.#log = log
    this.#now = now
  }

  /** A new connection waits for its user's debt, or reconnecting would evade the limit. Returns the user's allowance. */
  enter(connection: Connection, user: PublicKey): { perMinute: number; left: number } {
    const debtMs = this.#rates.debtMsOf(user)
    if (debtMs > 0) connection.rest(debtMs)
    return { perMinute: this.#perMinute, left: this.#rates.leftOf(user) }
  }

  /**
   * For HTTP callers, who cannot be paused. Charges a message and returns 0, or charges nothing and returns the time to
   * wait.
   */
  take(account: string): number {
    if (this.#rates.leftOf(account) === 0) return this.#rates.debtMsOf(account) + 60_000 / this.#perMinute
    this.raised.noteCounted(account)
    this.#rates.borrow(account)
    return 0
  }

  count(connection: Connection): void {
    const { user } = connection
    if (user === null) return
    this.raised.noteCounted(user)
    const pauseMs = this.#rates.borrow(user)
    if (pauseMs === 0) return
    connection.rest(pauseMs)
    if (this.#now() - this.#loggedMs < LOG_EVERY_MS) return
    this.#loggedMs = this.#now()
    this.#log.info({ user }, `A user sends more than ${this.#perMinute} messages a minute (pubmaxcpm), and is slowed.`)
  }
}
