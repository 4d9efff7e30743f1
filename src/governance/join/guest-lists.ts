/**
 * Stores and merges the guest lists that say who may connect to a closed network besides its validators. Each validator
 * (the host) has a list of its own, and a node admits the union of the current validators' lists. ../guests.ts
 * exchanges the lists with peers.
 *
 * A validator that is removed must lose its access, even if it first came as a guest. So a key leaves all lists when it
 * becomes a validator, and a list from a peer that has missed a change of the validators is ignored. "Guests" in
 * protocols/join.md has the rules.
 */

import * as v from 'valibot'
import type { Ledger, PublicKey } from '../../base/model/index.ts'
import { prefixOf } from '../../base/model/network-id.ts'
import type { AgreedChain, LedgerListener } from '../../engine/api/engine.ts'
import { type MetaStore, readStored, writeStored } from '../../storage/ledger/index.ts'

/** The most observers that one validator may host. It equals a node's limit on connected observers. */
export const OBSERVERS_MAX = 128
/** A list also has the holders of open invitations. */
export const GUESTS_MAX = OBSERVERS_MAX + 256

/** A `since` that is beyond every node's last ledger, so that the list only adds keys, and is asked for again. */
export const ONLY_ADDS = Number.MAX_SAFE_INTEGER

/** The list of a restored validator takes a key away by naming it with this `untilMs`. */
export const EXPIRED_MS = 1

/** `untilMs` is 0 for a guest who stays. */
const GUEST = v.object({ key: v.string(), untilMs: v.number() })
export type Guest = v.InferOutput<typeof GUEST>

const INVITER = v.object({
  key: v.string(),
  untilSeq: v.number(),
  untilMs: v.number(),
  /** The relay through which the inviter was reached. Its `untilMs` is 0 until this node has caught up. */
  relay: v.optional(GUEST)
})
/** A relay may itself be a guest. A node that has caught up needs it for this long, to fetch the list that says so. */
const RELAY_GRACE_MS = 60_000
/** The clock of a joining node may be behind the ledgers' time. */
const CLOCK_SLACK_MS = 60_000
const META = {
  own: 'guests',
  candidates: 'guests-candidates',
  inviter: 'inviter',
  pruned: 'guests-pruned',
  of: (validator: PublicKey) => `guests.${prefixOf(validator)}`
}

export interface GuestList {
  guests: Guest[]
  /** The sender's last ledger. */
  seq: number
  /** The ledger that last changed the validators, as far as the sender knows. */
  since: number
}

export interface GuestListsOptions {
  self: PublicKey
  ledgers: MetaStore & { tipLink(): { header: { seq: number; timeMs: number } } }
  chain: Pick<AgreedChain, 'agreed' | 'isValidator'> & {
    dates: Pick<AgreedChain['dates'], 'validatorsSince' | 'removedAt'>
  }
}

/**
 * Records the validator that invited this node. The new node's ledgers may end before the inviter became a validator,
 * so the inviter is admitted until this node has ledger `untilSeq`. The inviter supplies that number, and could inflate
 * it to stay admitted after its removal. So the admission also ends once this node has a ledger that closed at least
 * `CLOCK_SLACK_MS` after the join. The same goes for the relay, without which the inviter may be out of reach.
 */
export function saveInviter(store: MetaStore, key: PublicKey, untilSeq: number, relay?: PublicKey): Promise<void> {
  return writeStored(store, META.inviter, {
    key,
    untilSeq,
    untilMs: Date.now() + CLOCK_SLACK_MS,
    ...(relay && { relay: { key: relay, untilMs: 0 } })
  })
}

/** The nodes that `saveInviter` has recorded. */
export async function readInviterKeys(store: MetaStore): Promise<PublicKey[]> {
  const inviter = await readStored(store, META.inviter, INVITER)
  if (inviter === null) return []
  return inviter.relay === undefined ? [inviter.key] : [inviter.key, inviter.relay.key]
}

const isLive = ({ untilMs }: Guest): boolean => untilMs === 0 || Date.now() < untilMs

/**
 * Stores this node's guests, and the last list of each other validator, which stays valid while that one is offline.
 */
export class GuestLists implements LedgerListener {
  /** The holders of this node's open invitations. */
  invited: () => Guest[] = () => []
  readonly #options: GuestListsOptions
  readonly #lists = new Map<PublicKey, Guest[]>()
  /** The validators that have sent their whole list since the start. */
  readonly #complete = new Set<PublicKey>()
  #observers: PublicKey[] = []
  /** The nodes that are guests because the operator approves them as validators. They must connect to catch up. */
  #candidates: PublicKey[] = []
  #inviter: v.InferOutput<typeof INVITER> | null = null

  private constructor(options: GuestListsOptions) {
    this.#options = options
  }

  /** @param approved the nodes that the operator still approves as validators. Approvals are stored apart from the guests. */
  static async open(options: GuestListsOptions, approved: readonly PublicKey[] = []): Promise<GuestLists> {
    const { ledgers, chain } = options
    const lists = new GuestLists(options)
    lists.#observers = (await readStored(ledgers, META.own, v.array(v.string()))) ?? []
    const candidates = (await readStored(ledgers, META.candidates, v.array(v.string()))) ?? []
    lists.#candidates = candidates.filter((key) => approved.includes(key))
    lists.#inviter = await readStored(ledgers, META.inviter, INVITER)
    for (const validator of chain.agreed.unl) {
      const guests = await readStored(ledgers, META.of(validator), v.array(GUEST))
      if (guests !== null) lists.#lists.set(validator, guests)
    }
    await lists.#prune()
    return lists
  }

  /** The list that this node sends to its peers. */
  get own(): GuestList {
    const { ledgers, chain } = this.#options
    const all = [...this.#named().map((key) => ({ key, untilMs: 0 })), ...this.invited()]
    const guests = all.filter(({ key }) => !chain.isValidator(key))
    return { guests, seq: ledgers.tipLink().header.seq, since: chain.dates.validatorsSince }
  }

  /** The guests of all present validators. */
  list(): (Guest & { host: PublicKey })[] {
    const { self, chain } = this.#options
    return chain.agreed.unl.flatMap((host) => {
      const guests = host === self ? this.own.guests : (this.#lists.get(host) ?? [])
      return guests.filter(isLive).map((guest) => ({ ...guest, host }))
    })
  }

  /** True once each other validator has sent its whole list since the start. */
  get isComplete(): boolean {
    const { self, chain } = this.#options
    return chain.agreed.unl.every((host) => host === self || this.#complete.has(host))
  }

  /** The guests that stay, unlike the holders of invitations. */
  permanent(): PublicKey[] {
    return this.list().flatMap(({ key, untilMs }) => (untilMs === 0 ? [key] : []))
  }

  /** The keys that the lists of other validators take away by name. */
  dropped(): PublicKey[] {
    return [...this.#lists.values()].flat().flatMap(({ key, untilMs }) => (untilMs === EXPIRED_MS ? [key] : []))
  }

  /** The keys that this node admits besides the validators. */
  admitted(): Set<PublicKey> {
    const keys = new Set(this.list().map(({ key }) => key))
    const inviter = this.#inviter
    if (inviter === null) return keys
    const { key, relay } = inviter
    const isBehind = this.#isBehindInviter()
    if (isBehind) keys.add(key)
    if (relay !== undefined && isLive(relay) && (isBehind || this.#options.chain.dates.removedAt(relay.key) === 0))
      keys.add(relay.key)
    return keys
  }

  #isBehindInviter(): boolean {
    const { seq, timeMs } = this.#options.ledgers.tipLink().header
    return this.#inviter !== null && seq < this.#inviter.untilSeq && timeMs < this.#inviter.untilMs
  }

  #named(...more: PublicKey[]): PublicKey[] {
    return [...new Set([...this.#observers, ...this.#candidates, ...more])]
  }

  hasRoomFor(...keys: PublicKey[]): boolean {
    return this.#named(...keys).length <= OBSERVERS_MAX
  }

  /** Adds or removes future validators. Returns false if nothing changes. */
  async setCandidates(keys: readonly PublicKey[], areGuests: boolean): Promise<boolean> {
    if (keys.every((key) => this.#candidates.includes(key) === areGuests)) return false
    this.#candidates = [...this.#candidates.filter((key) => !keys.includes(key)), ...(areGuests ? keys : [])]
    await writeStored(this.#options.ledgers, META.candidates, this.#candidates)
    return true
  }

  /** Adds or removes a permanent guest of this node. Returns false if nothing changes. */
  async setObserver(key: PublicKey, isGuest: boolean): Promise<boolean> {
    if (this.#observers.includes(key) === isGuest) return false
    this.#observers = isGuest ? [...this.#observers, key] : this.#observers.filter((each) => each !== key)
    await writeStored(this.#options.ledgers, META.own, this.#observers)
    return true
  }

  /**
   * Stores a peer's list. If the peer has missed a change of the validators, the list is ignored. If this node has
   * missed one, the list removes no keys. Both cases return false, and the caller must fetch the list again.
   */
  async take(host: PublicKey, { guests, seq, since }: GuestList): Promise<boolean> {
    const { ledgers, chain } = this.#options
    if (!chain.isValidator(host)) return true
    // A guest on this list may have become a validator since, and have been removed.
    if (seq < chain.dates.validatorsSince) return false
    // A guest that is missing may have become a validator in a ledger that this node lacks.
    const isAhead = since > ledgers.tipLink().header.seq
    const named = new Set(guests.map(({ key }) => key))
    // A restored host holds no invitations, because they are void.
    const endsInvitations = since === ONLY_ADDS && seq <= ledgers.tipLink().header.seq
    const isKept = ({ key, untilMs }: Guest) => !named.has(key) && (untilMs === 0 || !endsInvitations)
    const kept = isAhead ? (this.#lists.get(host) ?? []).filter(isKept) : []
    await this.#store(host, [...guests, ...kept].slice(0, GUESTS_MAX))
    if (!isAhead) this.#complete.add(host)
    return !isAhead
  }

  async ledgerClosed({ config }: Pick<Ledger, 'config'>): Promise<void> {
    if (config !== null) await this.#prune()
    if (this.#inviter?.relay?.untilMs !== 0 || this.#isBehindInviter()) return
    this.#inviter.relay.untilMs = Date.now() + RELAY_GRACE_MS
    await writeStored(this.#options.ledgers, META.inviter, this.#inviter)
  }

  /**
   * Drops validators from all lists, so that a later removal from the UNL shuts them out. It also drops keys that have
   * left the UNL since the last pruning, because a node that has skipped ledgers may never have seen them in it.
   */
  async #prune(): Promise<void> {
    const { ledgers, chain } = this.#options
    const before = (await readStored(ledgers, META.pruned, v.number())) ?? 0
    const now = chain.dates.validatorsSince
    const isGone = (key: PublicKey): boolean => chain.isValidator(key) || chain.dates.removedAt(key) > before
    for (const key of this.#observers.filter(isGone)) await this.setObserver(key, false)
    await this.setCandidates(this.#candidates.filter(isGone), false)
    for (const host of this.#lists.keys()) {
      const guests = (this.#lists.get(host) ?? []).filter(({ key }) => !isGone(key))
      await this.#store(host, chain.isValidator(host) ? guests : [])
    }
    if (now !== before) await writeStored(ledgers, META.pruned, now)
  }

  async #store(host: PublicKey, all: Guest[]): Promise<void> {
    const { ledgers, chain } = this.#options
    const guests = all.filter(({ key }) => !chain.isValidator(key))
    if (JSON.stringify(guests) === JSON.stringify(this.#lists.get(host) ?? [])) return
    this.#lists.set(host, guests)
    await writeStored(ledgers, META.of(host), guests)
  }
}
