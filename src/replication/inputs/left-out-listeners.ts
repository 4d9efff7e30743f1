import type { Logger } from 'pino'
import { formatCount } from '../../base/format.js'
import { listenersPerValidator } from '../../consensus/close-ledger.js'
import type { Ledger, ProposalUser } from '../../model/index.js'
import type { UserServer } from '../../users/index.js'
import type { Chain, LedgerListener } from '../driver/chain.js'
import { observerPlaces } from '../forwarding/composer.js'

/** Looking through thousands of users in every ledger would slow the ledgers down. */
const LOOK_MS = 500
/** A new user needs a second or two to reach the ledgers, and a single ledger may lack this node's proposal. */
const PATIENCE = { ms: 2500, looks: 3 }
/** The notice is repeated for a user's further connections, and the warning for the operator. */
const REPEAT_MS = 60_000

export interface LeftOutListenersOptions {
  users: { readonly server: Pick<UserServer, 'listeners' | 'notify'> | null }
  chain: Pick<Chain, 'agreed'>
  log: Logger
}

interface Absence {
  sinceMs: number
  looks: number
  toldMs: number | null
}

/** Tells the connected users whom the ledgers leave out, and who therefore miss what the contract sends unasked. */
export class LeftOutListeners implements LedgerListener {
  readonly #options: LeftOutListenersOptions
  /** A user who connects anew has a new entry in the list. */
  readonly #absences = new WeakMap<ProposalUser, Absence>()
  #nextLookMs = 0
  #nextWarningMs = 0

  constructor(options: LeftOutListenersOptions) {
    this.#options = options
  }

  ledgerClosed({ header: { seq }, users, inputs }: Ledger): void {
    const { server } = this.#options.users
    const nowMs = performance.now()
    if (server === null || nowMs < this.#nextLookMs) return
    this.#nextLookMs = nowMs + LOOK_MS
    const named = new Set(users)
    // A ledger names every sender, which says nothing of the next ledger.
    const senders = new Set(inputs.map(({ user }) => user))
    // Old ledgers, which a node fetches when it catches up, leave users out too. But few users never exhaust a share.
    const isCrowded = users.length >= observerPlaces(this.#share)
    let told = 0
    for (const user of server.listeners()) {
      if (senders.has(user.key)) continue
      const absence = this.#absences.get(user) ?? { sinceMs: nowMs, looks: 0, toldMs: null }
      if (named.has(user.key)) {
        if (absence.toldMs !== null) server.notify(user.key, { notice: 'listening', seq, reason: NAMED_AGAIN })
        this.#absences.delete(user)
        continue
      }
      if (!isCrowded) continue
      this.#absences.set(user, absence)
      if (++absence.looks < PATIENCE.looks || nowMs - absence.sinceMs < PATIENCE.ms) continue
      if (absence.toldMs !== null && nowMs - absence.toldMs < REPEAT_MS) continue
      absence.toldMs = nowMs
      told++
      server.notify(user.key, { notice: 'not_listening', seq, reason: `the ledgers leave you out: ${this.#explain()}` })
    }
    if (told === 0 || nowMs < this.#nextWarningMs) return
    this.#nextWarningMs = nowMs + REPEAT_MS
    this.#options.log.warn(`the ledgers leave out ${formatCount(told, 'connected user')}: ${this.#explain()}`)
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
