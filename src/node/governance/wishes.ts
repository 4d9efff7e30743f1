import type { Logger } from 'pino'
import { decodeWishes, encodeWishes, WISHES_MAX } from '../../codec/index.js'
import * as pb from '../../codec/pb/consensus.js'
import { isOnTrial } from '../../consensus/trial.js'
import { applyWishes, compareWishes, isFulfilled } from '../../consensus/wishes.js'
import type { ConfigWish, ConsensusConfig, Ledger, PublicKey } from '../../model/index.js'
import { targetOfWish } from '../../model/wish-target.js'
import type { MetaStore } from '../stored-json.js'

/** A change that somebody wishes for. */
export interface PendingChange {
  wish: ConfigWish
  /** The current validators whose last proposal carried the wish, ascending. */
  supporters: PublicKey[]
  /** This node's operator wishes for it. */
  own: boolean
  /** Why this node does not propose it now. */
  heldBack?: string
}

/** A part whose wishes hold only as long as some condition does. They are never stored. */
export interface WishSource {
  /** @param others the wishes of the operator and of earlier sources */
  wishes(others: readonly ConfigWish[]): ConfigWish[]
}

/** Returns why a proposal that has the `carried` wishes should not carry this one now, or null. */
export type WishGuard = (wish: ConfigWish, carried: readonly ConfigWish[]) => string | null

const META = 'wishes'
/** The wishes that no guard holds back. A backup leaves them out, so that a restored node is careful again. */
const META_FORCED = 'forced-wishes'

function includes(wishes: readonly ConfigWish[], wish: ConfigWish): boolean {
  return wishes.some((known) => compareWishes(known, wish) === 0)
}

/** Wishes are stored as a proposal with this field alone. */
function writeWishes(store: MetaStore, name: string, wishes: ConfigWish[]): Promise<void> {
  return store.putMeta(name, pb.Proposal.encode({ wishes: encodeWishes(wishes) }))
}

async function readWishes(store: MetaStore, name: string, log?: Logger): Promise<ConfigWish[]> {
  const bytes = await store.getMeta(name)
  try {
    return bytes === null ? [] : decodeWishes(pb.Proposal.decode(bytes).wishes)
  } catch (error) {
    log?.warn(
      { err: error },
      'the stored approvals of this node are damaged and were dropped: repeat any `unl`, `config set` or `deploy` command that is still pending'
    )
    await store.setAsideMeta?.(name)
    return []
  }
}

/** Tracks the config changes that this node's operator and the other validators wish for. */
export class Wishes {
  readonly #store: MetaStore
  readonly #heard = new Map<PublicKey, { seq: number; wishes: ConfigWish[] }>()
  /** When each validator's last proposal arrived, by performance.now(). */
  readonly #heardAtMs = new Map<PublicKey, number>()
  readonly #sources: WishSource[] = []
  #guard: WishGuard = () => null
  #own: ConfigWish[]
  #forced: ConfigWish[]
  #config: ConsensusConfig
  /** Changes of the own wishes are serialised, so that none overwrites another. */
  #changing: Promise<unknown> = Promise.resolve()

  private constructor(store: MetaStore, own: ConfigWish[], forced: ConfigWish[], config: ConsensusConfig) {
    this.#config = config
    this.#store = store
    this.#own = own
    this.#forced = forced
  }

  /** @param config the config in force; wishes that it fulfils are dropped */
  static async load(store: MetaStore, config: ConsensusConfig, log?: Logger): Promise<Wishes> {
    const stored = await readWishes(store, META, log)
    const open = stored.filter((wish) => !isFulfilled(wish, config))
    // A fulfilled wish that stayed on the disk would come back at a later start, once its change is undone.
    if (open.length < stored.length) await writeWishes(store, META, open)
    return new Wishes(store, open, await readWishes(store, META_FORCED, log), config)
  }

  /** The guard is asked anew for each proposal, because the network changes while a wish waits for other operators. */
  guardWith(guard: WishGuard): void {
    this.#guard = guard
  }

  addSources(...sources: WishSource[]): void {
    this.#sources.push(...sources)
  }

  /** The wishes for this node's next proposal, in the order of `compareWishes`. The operator's wishes take priority. */
  get own(): ConfigWish[] {
    return this.#choose().carried.sort(compareWishes)
  }

  #choose(): { carried: ConfigWish[]; held: { wish: ConfigWish; reason: string }[] } {
    const carried = this.#own.filter((wish) => includes(this.#forced, wish))
    const held: { wish: ConfigWish; reason: string }[] = []
    const targets = new Set(carried.map(targetOfWish))
    const consider = (wish: ConfigWish): void => {
      if (carried.length >= WISHES_MAX || targets.has(targetOfWish(wish))) return
      targets.add(targetOfWish(wish))
      const reason = this.#guard(wish, carried)
      if (reason === null) carried.push(wish)
      else held.push({ wish, reason })
    }
    for (const wish of this.#own) consider(wish)
    for (const source of this.#sources) for (const wish of source.wishes(carried)) consider(wish)
    return { carried, held }
  }

  /**
   * Records a wish, which replaces any contrary wish. Wishing for the value in force withdraws a pending wish.
   *
   * @param isForced the guard never holds this wish back
   * @returns 'in-force' if the config has this value, 'taken-back' if that withdrew a wish, and otherwise 'pending'
   * @throws CodecError if the wish is out of range, or there are too many wishes
   */
  add(wish: ConfigWish, config: ConsensusConfig, isForced = false): Promise<'pending' | 'in-force' | 'taken-back'> {
    return this.#change(async () => {
      const others = this.#without(wish)
      const inForce = isFulfilled(wish, config)
      const isKnown = others.length < this.#own.length
      const forced = this.#forced.filter((known) => includes(others, known))
      if (!inForce) await this.#set([...others, wish], isForced ? [...forced, wish] : forced)
      else if (isKnown) await this.#set(others, forced)
      return inForce ? (isKnown ? 'taken-back' : 'in-force') : 'pending'
    })
  }

  /** Returns the config that would result from this wish and the operator's other wishes that are not held back. */
  preview(wish: ConfigWish, config: ConsensusConfig): ConsensusConfig {
    const { own } = this
    return applyWishes(config, [...this.#without(wish).filter((other) => includes(own, other)), wish])
  }

  /** True when the config would be valid with this wish and the others of the operator. */
  isPossible(wish: ConfigWish, config: ConsensusConfig): boolean {
    return isFulfilled(wish, this.preview(wish, config))
  }

  /** Forgets the wishes that a new config fulfils. */
  async ledgerClosed({ config }: Pick<Ledger, 'config'>): Promise<void> {
    if (config === null) return
    for (const heard of [this.#heard, this.#heardAtMs])
      for (const validator of heard.keys()) if (!config.unl.includes(validator)) heard.delete(validator)
    // An approval is meant to replace one program. It must not count against that program's successor.
    // One that was given during a trial is meant to replace whichever program remains.
    const isReplaced = config.program !== this.#config.program && !isOnTrial(this.#config)
    this.#config = config
    await this.#change(async () => {
      const left = this.#own.filter((wish) => !isFulfilled(wish, config) && !(isReplaced && wish.kind === 'program'))
      if (left.length < this.#own.length)
        await this.#set(
          left,
          this.#forced.filter((wish) => includes(left, wish))
        )
    })
  }

  /** Records the wishes in a validator's proposal for `seq`. */
  hear(validator: PublicKey, seq: number, wishes: ConfigWish[]): void {
    this.#heardAtMs.set(validator, performance.now())
    const known = this.#heard.get(validator)
    if (known !== undefined && known.seq > seq) return
    if (wishes.length === 0) this.#heard.delete(validator)
    else this.#heard.set(validator, { seq, wishes })
  }

  /** True if a proposal of the validator, with or without wishes, has arrived within the last `ms`. */
  hasHeard(validator: PublicKey, ms: number): boolean {
    return performance.now() - (this.#heardAtMs.get(validator) ?? Number.NEGATIVE_INFINITY) < ms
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
    const { carried, held } = this.#choose()
    for (const wish of carried) note(wish, self)
    for (const { wish, reason } of held)
      changes.set(JSON.stringify(wish), { wish, supporters: [], own: true, heldBack: reason })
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

  async #set(wishes: ConfigWish[], forced: ConfigWish[]): Promise<void> {
    const own = [...wishes].sort(compareWishes)
    // A wish counts as forced only while it is in both lists, so a crash between the writes forces nothing by mistake.
    if (forced.length + this.#forced.length > 0) await writeWishes(this.#store, META_FORCED, forced.sort(compareWishes))
    this.#forced = forced
    await writeWishes(this.#store, META, own)
    this.#own = own
  }
}
