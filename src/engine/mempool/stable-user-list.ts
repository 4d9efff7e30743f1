import type { ProposalUser, PublicKey } from '../../base/model/index.ts'

/** Idle users who connect or leave change the list at most this often. */
const REFRESH_MS = 1000

/**
 * A proposal lists the connected users, so that the contract can send to them. After each change of that list, every
 * validator has to fetch it, verify it and open descriptors for its users. When many users are connected,
 * `PendingInputs` therefore uses this bounded list, which changes as rarely as possible.
 */
export class StableUserList {
  readonly #now: () => number
  /** Users at the front are evicted first. */
  #listed = new Map<PublicKey, ProposalUser>()
  #list: ProposalUser[] = []
  #connected: ProposalUser[] | null = null
  #refreshedMs = Number.NEGATIVE_INFINITY

  /** @param now a monotonic clock, in ms */
  constructor(now: () => number) {
    this.#now = now
  }

  /**
   * Returns all `senders` with their proofs, and as many connected users as fit. Users who are listed already take
   * precedence. The result is sorted by key, and is the same array until it changes.
   *
   * @param connected sorted by key; the same array until it changes
   * @param senders users with inputs in the proposal, who are listed even beyond `max`
   */
  update(connected: ProposalUser[], senders: ReadonlyMap<PublicKey, ProposalUser>, max: number): ProposalUser[] {
    let next = this.#isDue(connected) ? this.#follow(connected, max) : null
    // An earlier proposal had more than `max` senders. The most recent senders stay.
    if (next === null && this.#listed.size > max) next = new Map(this.#listed)
    for (const [key, user] of senders) {
      const listed = (next ?? this.#listed).get(key)
      if (listed?.proof !== user.proof) next ??= new Map(this.#listed)
      const users = next ?? this.#listed
      // A sender moves to the end, to be evicted last.
      users.delete(key)
      users.set(key, listed?.proof === user.proof ? listed : user)
    }
    if (next === null) return this.#list
    for (const key of next.keys()) {
      if (next.size <= max) break
      if (!senders.has(key)) next.delete(key)
    }
    const isOther =
      next.size !== this.#listed.size || [...next].some(([key, { proof }]) => this.#proofOf(key) !== proof)
    this.#listed = next
    if (isOther) this.#list = [...next.values()].sort((a, b) => (a.key < b.key ? -1 : 1))
    return this.#list
  }

  #isDue(connected: ProposalUser[]): boolean {
    if (connected === this.#connected) return false
    const nowMs = this.#now()
    if (nowMs - this.#refreshedMs < REFRESH_MS) return false
    this.#connected = connected
    this.#refreshedMs = nowMs
    return true
  }

  /** Returns the list without the users who have left, filled up with new users. */
  #follow(connected: ProposalUser[], max: number): Map<PublicKey, ProposalUser> {
    const present = new Map(connected.map((user) => [user.key, user]))
    const next = new Map<PublicKey, ProposalUser>()
    for (const key of this.#listed.keys()) {
      const user = present.get(key)
      if (user !== undefined) next.set(key, user)
    }
    for (const user of connected) {
      if (next.size >= max) break
      if (!next.has(user.key)) next.set(user.key, user)
    }
    return next
  }

  #proofOf(key: PublicKey): ProposalUser['proof'] | undefined {
    return this.#listed.get(key)?.proof
  }
}
