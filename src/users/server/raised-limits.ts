import type { Logger } from 'pino'
import type { PublicKey } from '../../base/model/index.ts'
import type { PeerRates } from '../../base/util/rates/peer-rates.ts'
import { DEFAULT_USER_LIMITS, NEW_MESSAGE_BYTES, type UserLimits } from '../../config/user-limits.ts'
import { createUserRates } from './user-rates.ts'

const { messagesPerMinute } = DEFAULT_USER_LIMITS

const EFFECTS = {
  pubmaxcpm: `A user sent more than ${messagesPerMinute} messages a minute. A node with the default pubmaxcpm would slow that user down.`,
  pubmaxsize: `A user sent a message of more than ${NEW_MESSAGE_BYTES} bytes. A node with the default pubmaxsize would close the connection.`
}

/**
 * Logs, once for each limit, that users do what only a raised limit allows. A devnet raises these limits and shows the
 * lines, so that an author learns of a limit before production does.
 */
export class RaisedLimits {
  readonly #log: Logger
  readonly #unreported = new Set<keyof typeof EFFECTS>(['pubmaxsize'])
  readonly #defaultRates: PeerRates

  constructor(limits: UserLimits, log: Logger, now: () => number) {
    this.#log = log
    this.#defaultRates = createUserRates(messagesPerMinute, now)
    if (limits.messagesPerMinute > messagesPerMinute) this.#unreported.add('pubmaxcpm')
  }

  noteCounted(user: PublicKey): void {
    if (this.#unreported.has('pubmaxcpm') && !this.#defaultRates.take(user)) this.#reportOnce('pubmaxcpm')
  }

  /** Such a message arrives only where the limit is raised. */
  noteMessage(bytes: number): void {
    if (bytes > NEW_MESSAGE_BYTES) this.#reportOnce('pubmaxsize')
  }

  #reportOnce(raised: keyof typeof EFFECTS): void {
    if (this.#unreported.delete(raised)) this.#log.info({ raised }, EFFECTS[raised])
  }
}
