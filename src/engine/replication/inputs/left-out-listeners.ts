/**
 * A contract can only send to the users that a ledger lists, and a ledger lists a limited number of connected users
 * without an input ("listeners"). Users beyond that limit would silently miss what the contract pushes.
 *
 * This file samples the closed ledgers. It sends `not_listening` to a user who is repeatedly left out, sends
 * `listening` when the user is listed again, and warns the operator.
 */

import type { Logger } from 'pino'
import type { Ledger, ProposalUser } from '../../../base/model/index.ts'
import { formatCount } from '../../../base/util/format.ts'
import { listenersPerValidator } from '../../../consensus/close-ledger.ts'
import type { ConnectedUsers } from '../../api/data.ts'
import type { LedgerListener } from '../../api/engine.ts'
import type { Chain } from '../driver/chain.ts'
import { observerPlaces } from '../forwarding/composer.ts'

/** The shortest time between two checks. Checking thousands of users for every ledger would slow the ledgers down. */
const CHECK_MS = 500
/**
 * A user is notified only after this long and this many checks. A new user needs a second or two to reach the ledgers,
 * and a single ledger may lack this node's proposal.
 */
const GRACE = { ms: 2500, checks: 3 }
/** The notice is repeated for a user's further connections, and the warning for the operator. */
const REPEAT_MS = 60_000

export interface LeftOutListenersOptions {
  users: { readonly server: Pick<ConnectedUsers, 'listeners' | 'notify'> | null }
  chain: Pick<Chain, 'agreed'>
  log: Logger
}

interface Absence {
  sinceMs: number
  checks: number
  notifiedMs: number | null
}

export class LeftOutListeners implements LedgerListener {
  readonly #options: LeftOutListenersOptions
  /** Keyed by the entry in the server's user list, so a user who reconnects starts afresh. */
  readonly #absences = new WeakMap<ProposalUser, Absence>()
  #nextCheckMs = 0
  #nextWarningMs = 0

  constructor(options: LeftOutListenersOptions) {
    this.#options = options
  }

  ledgerClosed({ header: { seq }, users, inputs }: Ledger): void {
    const { server } = this.#options.users
    const nowMs = performance.now()
    if (server === null || nowMs < this.#nextCheckMs) return
    this.#nextCheckMs = nowMs + CHECK_MS
    const named = new Set(users)
    // A ledger always lists the users who sent an input, which says nothing about their place as listeners.
    const senders = new Set(inputs.map(({ user }) => user))
    // Old ledgers that are fetched in a catch-up also lack these users. An absence only counts if the ledger lists
    // enough users to have reached the limit.
    const isCrowded = users.length >= observerPlaces(this.#share)
    let notified = 0
    for (const user of server.listeners()) {
      if (senders.has(user.key)) continue
      const absence = this.#absences.get(user) ?? { sinceMs: nowMs, checks: 0, notifiedMs: null }
      if (named.has(user.key)) {
        if (absence.notifiedMs !== null) server.notify(user.key, { notice: 'listening', seq, reason: NAMED_AGAIN })
        this.#absences.delete(user)
        continue
      }
      if (!isCrowded) continue
      this.#absences.set(user, absence)
      absence.checks++
      if (absence.checks < GRACE.checks || nowMs - absence.sinceMs < GRACE.ms) continue
      if (absence.notifiedMs !== null && nowMs - absence.notifiedMs < REPEAT_MS) continue
      absence.notifiedMs = nowMs
      notified++
      server.notify(user.key, { notice: 'not_listening', seq, reason: `the ledgers leave you out: ${this.#explain()}` })
    }
    if (notified === 0 || nowMs < this.#nextWarningMs) return
    this.#nextWarningMs = nowMs + REPEAT_MS
    this.#options.log.warn(`the ledgers leave out ${formatCount(notified, 'connected user')}: ${this.#explain()}`)
  }

  get #share(): number {
    const { listeners, unl } = this.#options.chain.agreed
    return listenersPerValidator(listeners, unl.length)
  }

  #explain(): string {
    const { listeners } = this.#options.chain.agreed
    return `they name at most ${this.#share} users without input for each validator ("listeners" is ${listeners}), and the contract can send nothing to the others; events reach any number of users`
  }
}

const NAMED_AGAIN = 'the ledgers name you again, so the contract can send to you'
