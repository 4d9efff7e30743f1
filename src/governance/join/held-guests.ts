/**
 * The nodes that a restored node admitted when its backup was made. Any of them may have been expelled since, and no
 * ledger records that. But one may have the newest backup, or be the relay without which the validators cannot meet.
 *
 * So a held node may connect, give and relay, and gets no ledger, state, program or gossip. While this node holds guests
 * of its own, its list takes from its peers only the keys that it has dropped since. The operator ends those holds, and
 * the other validators' lists end the rest.
 */
import type { PublicKey } from '../../base/model/index.ts'
import type { AgreedChain } from '../../engine/api/engine.ts'
import { type Held, type MetaStore, readHeld, writeHeld } from '../../storage/ledger/index.ts'
import { OBSERVERS_MAX } from './guest-lists.ts'

/** As many as a validator may host, so that the operator can expel all. */
const DROPPED_MAX = OBSERVERS_MAX

export interface HeldGuestsOptions {
  ledgers: MetaStore & { tipLink(): { header: { timeMs: number } } }
  chain: Pick<AgreedChain, 'isValidator'> & { dates: Pick<AgreedChain['dates'], 'removedAt'> }
  /** The `observers` of hp.cfg, or none while the node is open, where that list admits nobody new. */
  observers: readonly PublicKey[]
}

export class HeldGuests {
  readonly #options: HeldGuestsOptions
  #held: Held

  private constructor(options: HeldGuestsOptions, held: Held) {
    this.#options = options
    this.#held = held
  }

  static async open(options: HeldGuestsOptions): Promise<HeldGuests> {
    return new HeldGuests(options, await readHeld(options.ledgers))
  }

  /** The nodes that this node's operator has yet to admit again, or to expel. */
  get own(): PublicKey[] {
    const { observers, chain } = this.#options
    const listed = this.#held.listed.filter((key) => observers.includes(key) && !chain.isValidator(key))
    return [...new Set([...this.hosted, ...listed])]
  }

  /** Those of `own` that were guests of this node, and not just listed in its hp.cfg. */
  get hosted(): PublicKey[] {
    return this.#held.own.filter((key) => this.#isStillGuest(key))
  }

  /** The held nodes that wait for the list of another validator. */
  get others(): PublicKey[] {
    return this.#held.others.filter((key) => this.has(key))
  }

  /** True from the restore until this node has a ledger that closed after it. */
  get #awaitsLedger(): boolean {
    return this.#options.ledgers.tipLink().header.timeMs < this.#held.sinceMs
  }

  /** A list that only adds takes no key away by leaving it out, and no list ends a restored peer's wait that way. */
  get #namesDropped(): boolean {
    return this.hosted.length > 0 || this.#awaitsLedger
  }

  /** The keys that this node has dropped since the restore, for as long as its peers must be told. */
  get dropped(): PublicKey[] {
    return this.#namesDropped ? (this.#held.dropped ?? []) : []
  }

  async noteDropped(keys: PublicKey[]): Promise<void> {
    if (keys.length === 0 || !this.#namesDropped) return
    this.#held.dropped = [...new Set([...keys, ...this.dropped])].slice(0, DROPPED_MAX)
    await writeHeld(this.#options.ledgers, this.#held)
  }

  has(key: PublicKey): boolean {
    const { own, listed, others } = this.#held
    // A key that is not in `listed` has come into hp.cfg after the restore, which confirms it.
    if (this.#options.observers.includes(key)) return listed.includes(key)
    return (own.includes(key) || others.includes(key)) && this.#isStillGuest(key)
  }

  /** A guest that becomes a validator is nobody's guest after its removal. */
  #isStillGuest(key: PublicKey): boolean {
    const { chain } = this.#options
    return !chain.isValidator(key) && chain.dates.removedAt(key) <= this.#held.seq
  }

  async confirm(key: PublicKey): Promise<void> {
    await this.#remove(key, ['own', 'listed', 'others'])
  }

  /** A node that hp.cfg lists stays held, or it would have access again. Returns false if nothing changes. */
  async expel(key: PublicKey): Promise<boolean> {
    // Even a key that is not held may have become this node's guest after the backup.
    await this.noteDropped([key])
    return await this.#remove(key, ['own', 'others'])
  }

  /** Call it when each other validator has sent its whole list. Until a new ledger closes, a held node may have a newer backup. */
  async releaseOthers(): Promise<void> {
    if (this.#held.others.length === 0 || this.#awaitsLedger) return
    this.#held.others = []
    await writeHeld(this.#options.ledgers, this.#held)
  }

  async #remove(key: PublicKey, lists: ('own' | 'listed' | 'others')[]): Promise<boolean> {
    if (!lists.some((name) => this.#held[name].includes(key))) return false
    for (const name of lists) this.#held[name] = this.#held[name].filter((each) => each !== key)
    await writeHeld(this.#options.ledgers, this.#held)
    return true
  }
}
