/**
 * Tracks the votes for changes of the agreed config: adding or removing a validator, changing a setting, or deploying a
 * program. Such a vote is an approval (`wish` in JSON and on disk). A validator repeats its approvals in every
 * proposal, and consensus applies a change once a quorum carries it. This file only decides what this node's proposals
 * carry, and remembers the approvals of others in order to show them.
 *
 * This node's approvals come from its operator, in which case they are stored until they are fulfilled, or from an
 * `ApprovalSource`, such as an invitation. Before each proposal a guard may hold an approval back, for example because
 * the change would leave the network without a quorum. A forced approval bypasses the guard.
 *
 * A proposal carries at most one approval for each target (a key, a setting or the program). For example, approving the
 * removal of a key replaces the operator's earlier approval of its addition.
 */

import type { Logger } from 'pino'
import { APPROVALS_MAX, decodeApprovals, encodeApprovals } from '../base/codec/index.ts'
import * as pb from '../base/codec/pb/consensus.ts'
import { targetOfApproval } from '../base/model/approval-target.ts'
import type { ConfigApproval, ConsensusConfig, Hash, Ledger, PendingChange, PublicKey } from '../base/model/index.ts'
import { Mutex } from '../base/util/mutex.ts'
import { applyApprovals, compareApprovals, isFulfilled } from '../consensus/approvals.ts'
import { isOnTrial } from '../consensus/trial.ts'
import type { MetaStore } from '../storage/ledger/index.ts'

/** A component that derives approvals from a current condition, for each proposal. They are never stored. */
export interface ApprovalSource {
  /** @param others the approvals of the operator and of earlier sources */
  approvals(others: readonly ConfigApproval[]): ConfigApproval[]
}

/** Returns why a proposal that has the `carried` approvals should not carry this one now, or null. */
export type ApprovalGuard = (approval: ConfigApproval, carried: readonly ConfigApproval[]) => string | null

const META = 'wishes'
/** The store's key for the forced approvals. A backup omits it, so that the guard applies again on a restored node. */
const META_FORCED = 'forced-wishes'

function includes(approvals: readonly ConfigApproval[], approval: ConfigApproval): boolean {
  return approvals.some((known) => compareApprovals(known, approval) === 0)
}

/** Approvals are stored as a proposal with this field alone. */
function writeApprovals(store: MetaStore, name: string, approvals: ConfigApproval[]): Promise<void> {
  return store.putMeta(name, pb.Proposal.encode({ approvals: encodeApprovals(approvals) }))
}

async function readApprovals(store: MetaStore, name: string, log?: Logger): Promise<ConfigApproval[]> {
  const bytes = await store.getMeta(name)
  try {
    return bytes === null ? [] : decodeApprovals(pb.Proposal.decode(bytes).approvals)
  } catch (error) {
    log?.warn(
      { err: error },
      'the stored approvals of this node are damaged and were dropped: repeat any `unl`, `config set` or `deploy` command that is still pending'
    )
    await store.setAsideMeta?.(name)
    return []
  }
}

/** Tracks the config changes that this node's operator and the other validators approve. */
export class Approvals {
  readonly #store: MetaStore
  /** The approvals in each validator's newest proposal. */
  readonly #heard = new Map<PublicKey, { seq: number; approvals: ConfigApproval[] }>()
  /** When each validator's last proposal arrived, by performance.now(). */
  readonly #heardAtMs = new Map<PublicKey, number>()
  readonly #sources: ApprovalSource[] = []
  #guard: ApprovalGuard = () => null
  #own: ConfigApproval[]
  #forced: ConfigApproval[]
  #config: ConsensusConfig
  /** Changes of the operator's approvals are serialised, so that none overwrites another. */
  readonly #mutex = new Mutex()

  private constructor(store: MetaStore, own: ConfigApproval[], forced: ConfigApproval[], config: ConsensusConfig) {
    this.#config = config
    this.#store = store
    this.#own = own
    this.#forced = forced
  }

  /** @param config the config in force; approvals that it fulfils are dropped */
  static async load(store: MetaStore, config: ConsensusConfig, log?: Logger): Promise<Approvals> {
    const stored = await readApprovals(store, META, log)
    const open = stored.filter((approval) => !isFulfilled(approval, config))
    // A fulfilled approval that stayed on the disk would come back at a later start, once its change is undone.
    if (open.length < stored.length) await writeApprovals(store, META, open)
    return new Approvals(store, open, await readApprovals(store, META_FORCED, log), config)
  }

  /** Sets the guard. It runs for each proposal, because the network may change while an approval waits for a quorum. */
  guardWith(guard: ApprovalGuard): void {
    this.#guard = guard
  }

  addSources(...sources: ApprovalSource[]): void {
    this.#sources.push(...sources)
  }

  /** The approvals for this node's next proposal, in the order of `compareApprovals`. The operator's approvals take priority. */
  get own(): ConfigApproval[] {
    return this.#choose().carried.sort(compareApprovals)
  }

  /** The program that the operator approves, even while that approval is held back. */
  get program(): Hash | undefined {
    return this.#own.find((approval) => approval.kind === 'program')?.hash
  }

  /** The nodes whose addition the operator approves, even while that approval is held back. */
  get additions(): PublicKey[] {
    return this.#own.flatMap((approval) => (approval.kind === 'add-validator' ? approval.key : []))
  }

  /** Splits the candidate approvals into those that the next proposal carries and those that the guard holds back. */
  #choose(): { carried: ConfigApproval[]; held: { approval: ConfigApproval; reason: string }[] } {
    const carried = this.#own.filter((approval) => includes(this.#forced, approval))
    const held: { approval: ConfigApproval; reason: string }[] = []
    const targets = new Set(carried.map(targetOfApproval))
    const consider = (approval: ConfigApproval): void => {
      if (carried.length >= APPROVALS_MAX || targets.has(targetOfApproval(approval))) return
      targets.add(targetOfApproval(approval))
      const reason = this.#guard(approval, carried)
      if (reason === null) carried.push(approval)
      else held.push({ approval, reason })
    }
    for (const approval of this.#own) consider(approval)
    for (const source of this.#sources) for (const approval of source.approvals(carried)) consider(approval)
    return { carried, held }
  }

  /**
   * Records an approval, which replaces any contrary approval. Approving the value in force withdraws a pending approval.
   *
   * @param isForced the guard never holds this approval back
   * @returns 'in-force' if the config has this value, 'taken-back' if that withdrew an approval, and otherwise 'pending'
   * @throws CodecError if the approval is out of range, or there are too many approvals
   */
  add(
    approval: ConfigApproval,
    config: ConsensusConfig,
    isForced = false
  ): Promise<'pending' | 'in-force' | 'taken-back'> {
    return this.#mutex.run(async () => {
      const others = this.#without(approval)
      if (!isFulfilled(approval, config)) {
        await this.#set(others, [approval], isForced)
        return 'pending'
      }
      if (others.length === this.#own.length) return 'in-force'
      await this.#set(others)
      return 'taken-back'
    })
  }

  /**
   * Approves several new validators at once, so that no proposal carries only some of them.
   *
   * @throws CodecError if there are too many approvals
   */
  addValidators(keys: readonly PublicKey[], isForced: boolean): Promise<void> {
    return this.#mutex.run(async () => {
      const added = keys
        .map((key): ConfigApproval => ({ kind: 'add-validator', key }))
        .filter((approval) => !isFulfilled(approval, this.#config))
      const others = this.#own.filter(
        (known) => !added.some((each) => targetOfApproval(each) === targetOfApproval(known))
      )
      await this.#set(others, added, isForced)
    })
  }

  /** Returns the config that would result from this approval and the operator's other approvals that are not held back. */
  preview(approval: ConfigApproval, config: ConsensusConfig): ConsensusConfig {
    const { own } = this
    return applyApprovals(config, [...this.#without(approval).filter((other) => includes(own, other)), approval])
  }

  /** True when the config would be valid with this approval and the others of the operator. */
  isPossible(approval: ConfigApproval, config: ConsensusConfig): boolean {
    return isFulfilled(approval, this.preview(approval, config))
  }

  /** Forgets the approvals that a new config fulfils. */
  async ledgerClosed({ config }: Pick<Ledger, 'config'>): Promise<void> {
    if (config === null) return
    for (const heard of [this.#heard, this.#heardAtMs])
      for (const validator of heard.keys()) if (!config.unl.includes(validator)) heard.delete(validator)
    // An approval is meant to replace one program. It must not count against that program's successor.
    // One that was given during a trial is meant to replace whichever program remains.
    const isReplaced = config.program !== this.#config.program && !isOnTrial(this.#config)
    this.#config = config
    await this.#mutex.run(async () => {
      const left = this.#own.filter(
        (approval) => !isFulfilled(approval, config) && !(isReplaced && approval.kind === 'program')
      )
      if (left.length < this.#own.length) await this.#set(left)
    })
  }

  /** Records the approvals in a validator's proposal for `seq`. */
  hear(validator: PublicKey, seq: number, approvals: ConfigApproval[]): void {
    this.#heardAtMs.set(validator, performance.now())
    const known = this.#heard.get(validator)
    if (known !== undefined && known.seq > seq) return
    if (approvals.length === 0) this.#heard.delete(validator)
    else this.#heard.set(validator, { seq, approvals })
  }

  /** True if a proposal of the validator, with or without approvals, has arrived within the last `ms`. */
  hasHeard(validator: PublicKey, ms: number): boolean {
    return performance.now() - (this.#heardAtMs.get(validator) ?? Number.NEGATIVE_INFINITY) < ms
  }

  /** Lists the approved changes that are not in force yet. */
  pending(config: ConsensusConfig, self: PublicKey): PendingChange[] {
    const changes = new Map<string, PendingChange>()
    const note = (approval: ConfigApproval, by: PublicKey): void => {
      if (isFulfilled(approval, config)) return
      const name = JSON.stringify(approval)
      const change = changes.get(name) ?? { wish: approval, supporters: [], own: false }
      if (by === self) change.own = true
      if (config.unl.includes(by) && !change.supporters.includes(by)) change.supporters.push(by)
      change.supporters.sort()
      changes.set(name, change)
    }
    const { carried, held } = this.#choose()
    for (const approval of carried) note(approval, self)
    for (const { approval, reason } of held)
      changes.set(JSON.stringify(approval), { wish: approval, supporters: [], own: true, heldBack: reason })
    for (const [validator, { approvals }] of this.#heard) {
      if (validator !== self) for (const approval of approvals) note(approval, validator)
    }
    return [...changes.values()].sort((a, b) => compareApprovals(a.wish, b.wish))
  }

  /** Returns the operator's approvals, without the one that has the same target as `approval`. */
  #without(approval: ConfigApproval): ConfigApproval[] {
    return this.#own.filter((known) => targetOfApproval(known) !== targetOfApproval(approval))
  }

  /** A kept approval stays forced if it was. An added one is forced only by `isForced`. */
  async #set(kept: ConfigApproval[], added: ConfigApproval[] = [], isForced = false): Promise<void> {
    const own = [...kept, ...added].sort(compareApprovals)
    const forced = [...this.#forced.filter((known) => includes(kept, known)), ...(isForced ? added : [])]
    // An approval counts as forced only while it is in both lists, so a crash between the writes forces nothing by mistake.
    if (forced.length + this.#forced.length > 0)
      await writeApprovals(this.#store, META_FORCED, forced.sort(compareApprovals))
    this.#forced = forced
    await writeApprovals(this.#store, META, own)
    this.#own = own
  }
}
