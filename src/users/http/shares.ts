/**
 * Rate limits for HTTP callers. They draw on the same budgets as WebSocket users, so that changing the transport gains
 * nothing. See protocols/http.md, "Limits".
 */

import type { PublicKey } from '../../base/model/index.ts'
import { BoundedMap, Counts } from '../../base/util/collections/index.ts'
import { PeerRates } from '../../base/util/rates/peer-rates.ts'
import type { UserLimits } from '../../config/user-limits.ts'
import type { Arrival } from '../server/connection-rates.ts'
import type { InputPacer } from '../server/input-pacer.ts'
import { HttpError } from './errors.ts'

/** Only the most recent addresses and users are remembered. */
const REMEMBERED = 65_536
/** A WebSocket's handshake costs the node about as much as this many HTTP requests. */
const CALLS_PER_CONNECTION = 20
/** Over HTTP/2, a browser asks for up to 250 parts of a page at once. */
const PAGE_FACTOR = 4

/** The rate limiters that HTTP shares with WebSockets. */
export interface SharedRates {
  pacer: Pick<InputPacer, 'take' | 'raised'>
  /** Counts a new connection. */
  arrive(address: string): Arrival
}

const tooMany = (reason: string, retryAfterMs = 1000) => new HttpError(429, 'too_many', reason, { retryAfterMs })

/** The refusal of a caller beyond the rates of new connections. */
export const tooManyNew = (): HttpError =>
  tooMany('too many new connections or users in a short time (pubmaxaddrconnrate): try again in a few seconds')

/**
 * Charges each request to an account, which is the user's key if the caller has proven one. Anybody can generate keys,
 * so all anonymous callers of an address share one account. A method refuses by throwing an HttpError.
 */
export class HttpShares {
  readonly #limits: UserLimits
  readonly #shared: SharedRates
  readonly #calls: PeerRates
  readonly #known = new BoundedMap<string, true>(REMEMBERED)
  readonly #waiting = new Counts<string>()

  constructor(limits: UserLimits, shared: SharedRates, now: () => number) {
    this.#limits = limits
    this.#shared = shared
    const perSecond = CALLS_PER_CONNECTION * limits.addressConnectionsPerSecond
    this.#calls = new PeerRates({ perSecond, burst: perSecond + limits.connectionsPerAddress }, REMEMBERED, now)
  }

  /** Counts any HTTP request, because a connection that stays alive is counted only once. */
  countCall(address: string): void {
    if (this.#calls.take(address)) return
    // A flood must connect again, and then meets the rates of connections, whose refusals cost next to nothing.
    const details = { retryAfterMs: 1000, headers: { Connection: 'close' } }
    throw new HttpError(429, 'too_many', 'too many HTTP requests from one address: send them more slowly', details)
  }

  noteBody(bytes: number): void {
    this.#shared.pacer.raised.noteMessage(bytes)
  }

  /** A key that is new from this address counts as a connection, which it would need for a WebSocket. */
  countUser(address: string, user: PublicKey): void {
    const name = `${address} ${user}`
    if (!this.#known.has(name) && this.#shared.arrive(address) !== 'in') throw tooManyNew()
    this.#known.touch(name, () => true)
  }

  /** Charges a message to the account's rate, unless it is a page, and occupies one of its concurrency slots while `work` runs. */
  async withPlace<T>(account: string, work: () => Promise<T>, isPage = false): Promise<T> {
    const { messagesPerMinute } = this.#limits
    const connectionsPerUser = this.#limits.connectionsPerUser * (isPage ? PAGE_FACTOR : 1)
    const who = 'one user, or the unsigned callers of one address,'
    if (this.#waiting.of(account) >= connectionsPerUser)
      throw tooMany(
        `${who} may have ${connectionsPerUser} unanswered requests (pubmaxuserconns): wait for answers, or send many messages in one signed batch`
      )
    const waitMs = isPage ? 0 : this.#shared.pacer.take(account)
    if (waitMs > 0)
      throw tooMany(
        `${who} may send ${messagesPerMinute} messages a minute (pubmaxcpm): wait as long as Retry-After says`,
        waitMs
      )
    this.#waiting.add(account, 1)
    return await work().finally(() => this.#waiting.add(account, -1))
  }
}
