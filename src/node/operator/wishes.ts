import type { Logger } from 'pino'
import { decodeWishes, encodeWishes, WISHES_MAX } from '../../codec/index.js'
import * as pb from '../../codec/pb/consensus.js'
import type { ConfigWish, ConsensusConfig, Ledger, PublicKey } from '../../consensus/types.js'
import { applyWishes, compareWishes, isFulfilled, targetOfWish } from '../../consensus/wishes.js'
import type { MetaStore } from '../stored-json.js'

/** A change that somebody wishes for. */
export interface PendingChange {
  wish: ConfigWish
  /** The current validators whose last proposal carried the wish, ascending. */
  supporters: PublicKey[]
  /** This node's operator wishes for it. */
  own: boolean
}

/** A part whose wishes hold only as long as some condition does. They are never stored. */
export interface WishSource {
  /** @param others the wishes of the operator and of earlier sources */
  wishes(others: readonly ConfigWish[]): ConfigWish[]
}

const META = 'wishes'

/** Tracks the config changes that this node's operator and the other validators wish for. */
export class Wishes {
  readonly #store: MetaStore
  readonly #heard = new Map<PublicKey, { seq: number; wishes: ConfigWish[] }>()
  readonly #sources: WishSource[] = []
  #own: ConfigWish[]
  #program: ConsensusConfig['program']
  /** Changes of the own wishes are serialised, so that none overwrites another. */
  #changing: Promise<unknown> = Promise.resolve()

  private constructor(store: MetaStore, own: ConfigWish[], { program }: ConsensusConfig) {
    this.#program = program
    this.#store = store
    this.#own = own
  }

  /** @param config the config in force; wishes that it fulfils are dropped */
  static async load(store: MetaStore, config: ConsensusConfig, log?: Logger): Promise<Wishes> {
    const bytes = await store.getMeta(META)
    let own: ConfigWish[] = []
    try {
      if (bytes !== null) own = decodeWishes(pb.Proposal.decode(bytes).wishes)
    } catch (error) {
      log?.warn(
        { err: error },
        'the changes that were asked of this node are damaged and forgotten: ask for them again'
      )
      await store.setAsideMeta?.(META)
    }
    const open = own.filter((wish) => !isFulfilled(wish, config))
    return new Wishes(store, open, config)
  }

  addSources(...sources: WishSource[]): void {
    this.#sources.push(...sources)
  }

  /** The wishes for this node's next proposal, in the order of `compareWishes`. The operator's wishes take priority. */
  get own(): ConfigWish[] {
    const all = [...this.#own]
    for (const source of this.#sources) {
      for (const wish of source.wishes(all)) {
        if (all.length < WISHES_MAX && !all.some((known) => targetOfWish(known) === targetOfWish(wish))) all.push(wish)
      }
    }
    return all.sort(compareWishes)
  }

  /**
   * Records a wish, which replaces any contrary wish. Wishing for the value in force withdraws a pending wish.
   *
   * @returns 'in-force' if the config has this value, 'taken-back' if that withdrew a wish, and otherwise 'pending'
   * @throws CodecError if the wish is out of range, or there are too many wishes
   */
  add(wish: ConfigWish, config: ConsensusConfig): Promise<'pending' | 'in-force' | 'taken-back'> {
    return this.#change(async () => {
      const others = this.#without(wish)
      const inForce = isFulfilled(wish, config)
      const isKnown = others.length < this.#own.length
      if (!inForce || isKnown) await this.#set(inForce ? others : [...others, wish])
      return inForce ? (isKnown ? 'taken-back' : 'in-force') : 'pending'
    })
  }

  /** Returns the config that would result from this wish and the operator's other feasible wishes. */
  preview(wish: ConfigWish, config: ConsensusConfig): ConsensusConfig {
    return applyWishes(config, [...this.#without(wish), wish])
  }

  /** True when the config would be valid with this wish and the others of the operator. */
  isPossible(wish: ConfigWish, config: ConsensusConfig): boolean {
    return isFulfilled(wish, this.preview(wish, config))
  }

  /** Forgets the wishes that a new config fulfils. */
  async ledgerClosed({ config }: Pick<Ledger, 'config'>): Promise<void> {
    if (config === null) return
    for (const validator of this.#heard.keys()) if (!config.unl.includes(validator)) this.#heard.delete(validator)
    // An approval is meant to replace one program. It must not count against that program's successor.
    const isReplaced = config.program !== this.#program
    this.#program = config.program
    await this.#change(async () => {
      const left = this.#own.filter((wish) => !isFulfilled(wish, config) && !(isReplaced && wish.kind === 'program'))
      if (left.length < this.#own.length) await this.#set(left)
    })
  }

  /** Records the wishes in a validator's proposal for `seq`. */
  hear(validator: PublicKey, seq: number, wishes: ConfigWish[]): void {
    const known = this.#heard.get(validator)
    if (known !== undefined && known.seq > seq) return
    if (wishes.length === 0) this.#heard.delete(validator)
    else this.#heard.set(validator, { seq, wishes })
  }

  /** Lists the wished changes that are not in force yet. */
  pending(config: ConsensusConfig, self: PublicKey): PendingChange[] {
    const changes = new Map<string, PendingChange>()
    const note = (wish: ConfigWish, by: PublicKey): void => {
      if (isFulfilled(wish, config)) return
      const name = JSON.stringify(wish)
      const change = changes.get(name) ?? { wish, supporters: [], own: false }
      if (by === self) change.own = true
      if (config.unl.includes(by) && !change.supporters.includes(by)) change.supporters.push(by)
      change.supporters.sort()
      changes.set(name, change)
    }
    for (const wish of this.own) note(wish, self)
    for (const [validator, { wishes }] of this.#heard) {
      if (validator !== self) for (const wish of wishes) note(wish, validator)
    }
    return [...changes.values()].sort((a, b) => compareWishes(a.wish, b.wish))
  }

  /** The own wishes, except the wish that has the same target. */
  #without(wish: ConfigWish): ConfigWish[] {
    return this.#own.filter((known) => targetOfWish(known) !== targetOfWish(wish))
  }

  #change<T>(work: () => Promise<T>): Promise<T> {
    const next = this.#changing.then(work, work)
    this.#changing = next.catch(() => {})
    return next
  }

  async #set(wishes: ConfigWish[]): Promise<void> {
    const own = [...wishes].sort(compareWishes)
    // The wishes are stored as a proposal with this field alone.
    await this.#store.putMeta(META, pb.Proposal.encode({ wishes: encodeWishes(own) }))
    this.#own = own
  }
}
