/**
 * Maps each connected user to their connections. `UserServer` uses it to deliver outputs, and to supply the sorted list
 * of users that goes into a proposal.
 */
import type { ProposalUser, PublicKey } from '../../base/model/index.ts'
import { SetMap } from '../../base/util/collections/index.ts'
import type { Connection } from './connection.ts'

/** The connections of each user, and the users sorted by key. */
export class SessionTable<T extends { connection: Connection }> {
  readonly #sessions = new SetMap<PublicKey, T>()
  /** Kept sorted by key, because sorting again for each of thousands of arrivals would be slow. */
  readonly #sorted: ProposalUser[] = []
  #list: ProposalUser[] | null = []

  get users(): number {
    return this.#sessions.size
  }

  countOf(user: PublicKey): number {
    return this.#sessions.get(user)?.size ?? 0
  }

  /** Oldest first. */
  sessionsOf(user: PublicKey): Iterable<T> {
    return this.#sessions.get(user) ?? []
  }

  /** True when the user list changed. */
  add(user: PublicKey, session: T): boolean {
    const isKnown = this.#sessions.has(user)
    this.#sessions.add(user, session)
    if (isKnown) return false
    this.#sorted.splice(this.#placeOf(user), 0, entryOf(user, session))
    return this.#change()
  }

  /** True when the user list changed: the user is gone, or their proof is now that of another connection. */
  remove(user: PublicKey, session: T): boolean {
    const [oldest] = this.sessionsOf(user)
    if (!this.#sessions.remove(user, session) || oldest !== session) return false
    const [next] = this.sessionsOf(user)
    this.#sorted.splice(this.#placeOf(user), 1, ...(next === undefined ? [] : [entryOf(user, next)]))
    return this.#change()
  }

  /** One entry per user, ascending by key, with the proof of the oldest connection; the same array until a change. */
  list(): ProposalUser[] {
    this.#list ??= this.#sorted.slice()
    return this.#list
  }

  /** Returns the user's index in the list, or the index at which to insert them. */
  #placeOf(user: PublicKey): number {
    let low = 0
    let high = this.#sorted.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((this.#sorted[middle] as ProposalUser).key < user) low = middle + 1
      else high = middle
    }
    return low
  }

  #change(): true {
    this.#list = null
    return true
  }
}

/** The connection must be authenticated. */
function entryOf(key: PublicKey, { connection }: { connection: Connection }): ProposalUser {
  return { key, proof: connection.proof! }
}

/**
 * Also tracks the listeners: users whom ledgers should list even without an input, so that the contract can send to
 * them.
 */
export class UserTable<T extends { connection: Connection }> extends SessionTable<T> {
  readonly #listening = new SessionTable<T>()

  /** A new connection listens. */
  override add(user: PublicKey, session: T): boolean {
    const hasChanged = super.add(user, session)
    return this.#listening.add(user, session) || hasChanged
  }

  override remove(user: PublicKey, session: T): boolean {
    const hasChanged = super.remove(user, session)
    return this.#listening.remove(user, session) || hasChanged
  }

  /** True when the listeners changed. */
  setListening(session: T, isListening: boolean): boolean {
    const { user, isClosing } = session.connection
    if (user === null || isClosing) return false
    return isListening ? this.#listening.add(user, session) : this.#listening.remove(user, session)
  }

  /** Like `list`. */
  listeners(): ProposalUser[] {
    return this.#listening.list()
  }
}
