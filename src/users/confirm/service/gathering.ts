/**
 * Gathers matching signatures for one question.
 *
 * Signatures match only if the validators have answered at the same ledger, and a validator cannot read a past state.
 * The first round asks the nearest validators for their newest state, which is enough on a quiet network. Under constant
 * writes the question reaches them ledgers apart. Each further round therefore asks all of them for a ledger just ahead:
 * by as many ledgers as have closed during the round before. They wait for it, but only briefly, as the writes may stop.
 *
 * A validator is in one of three states:
 * - idle: a round may ask it, which makes it pending.
 * - pending: its reply is awaited, also across rounds. A valid vote makes it idle. A lost channel is retried once.
 * - refused: it has refused, or its reply did not count. It is not asked again.
 *
 * Invariants:
 * - The votes of all rounds count (tally.ts).
 * - No round waits long for one validator's signature, and no single validator chooses the next target.
 */
import type { ConfirmQuery, ConfirmReply } from '../../../base/codec/pb/confirm.ts'
import { type ConfirmRefusal, toConfirmRefusal } from '../../../base/model/confirmation.ts'
import type { PublicKey } from '../../../base/model/index.ts'
import { Changes } from '../../../base/util/collections/changes.ts'
import { CONFIRM_LIMITS } from '../limits.ts'
import { CHANNEL_LOST } from './peer-channels.ts'
import { type Agreement, ANY, FLAWLESS, Tally, type TallyOptions, WITHOUT_GAP } from './tally.ts'

/** The least time that a round gives to slower validators, and that they wait for a target. */
const SLACK_MS = 50
/** A read that uses the ledger's time can differ briefly at one ledger. */
const DEADLOCKS_MAX = 3
/** Each round settles for less. Until then, other validators may be current, or have lost fewer events. */
const STANDARD_BY_ROUND = [FLAWLESS, WITHOUT_GAP, ANY]

export interface GatheringOptions extends TallyOptions {
  /** The query of the first round. */
  query: ConfirmQuery
  /** The reachable validators, best first. */
  validators: readonly PublicKey[]
  ask(validator: PublicKey, query: ConfirmQuery): Promise<ConfirmReply>
  /** This node's newest result. */
  headSeq(): number
  /** Counts further work against the user's rate. */
  charge(): void
  /** False once the client has left. */
  isWanted(): boolean
}

export class Gathering {
  readonly #options: GatheringOptions
  readonly #endMs = performance.now() + CONFIRM_LIMITS.totalMs
  readonly #changes = new Changes()
  readonly #pending = new Set<PublicKey>()
  readonly #refused = new Map<PublicKey, ConfirmRefusal>()
  readonly #lostOnce = new Set<PublicKey>()
  readonly #tally: Tally
  #isOver = false

  constructor(options: GatheringOptions) {
    this.#options = options
    this.#tally = new Tally(options)
  }

  async run(): Promise<Agreement | ConfirmRefusal> {
    const { validators, needed, headSeq, isWanted } = this.#options
    let { query } = this.#options
    for (let round = 0, deadlocks = 0; round < CONFIRM_LIMITS.rounds; round++) {
      if (this.#isHopeless || !isWanted() || performance.now() >= this.#endMs) break
      const [startMs, startSeq] = [performance.now(), headSeq()]
      // The question's price covers two rounds.
      if (round > 1) this.#options.charge()
      await this.#round(query, round === 0 ? needed : validators.length)
      if (this.#tally.find(STANDARD_BY_ROUND[round] ?? ANY) !== undefined) break
      // If validators still lack the requested events after two rounds, they are told where to end the gap.
      const gapEnd = round === 0 ? 0 : this.#tally.chooseGapEnd()
      query = { ...query, ...this.#chooseTarget(startMs, startSeq), gapEnd, hashOnly: false }
      if (this.#isDeadlocked && ++deadlocks === DEADLOCKS_MAX) break
    }
    this.#isOver = true
    return STANDARD_BY_ROUND.map((standard) => this.#tally.find(standard)).find(Boolean) ?? this.#explain()
  }

  /** Returns the ledger to ask for next, and how long validators wait for it, given the start of the last round. */
  #chooseTarget(startMs: number, startSeq: number): Pick<ConfirmQuery, 'target' | 'holdMs'> {
    const { needed, headSeq } = this.#options
    const reachedByEnough = this.#tally.seqs.at(-needed) ?? 0
    const closedInRound = headSeq() - startSeq
    return {
      target: Math.max(headSeq(), reachedByEnough) + closedInRound + 1,
      holdMs: Math.min(Math.ceil(performance.now() - startMs) + SLACK_MS, CONFIRM_LIMITS.holdMs)
    }
  }

  /**
   * Asks `count` validators, and a further one for each that refuses. If they are slow, the round hedges: it asks all.
   * Once enough have answered without a match, the others get a grace period, about as long as the round has taken.
   */
  async #round(query: ConfirmQuery, count: number): Promise<void> {
    const { validators, needed } = this.#options
    const startMs = performance.now()
    const asked = new Set(this.#pending)
    const hedgeAtMs = startMs + CONFIRM_LIMITS.hedgeMs
    let endMs = this.#endMs
    while (performance.now() < endMs && !this.#isHopeless && this.#tally.find(FLAWLESS) === undefined) {
      const nowMs = performance.now()
      const isHedging = nowMs >= hedgeAtMs
      const able = validators.filter((key) => !this.#refused.has(key))
      for (const key of isHedging ? able : able.slice(0, count)) {
        if (!asked.has(key)) void this.#ask(key, query)
        asked.add(key)
      }
      if (this.#pending.size === 0) return
      const answered = able.filter((key) => asked.has(key) && !this.#pending.has(key))
      // Signatures on a hash are of no use without the answer itself, which takes longer to arrive.
      const graceMs = query.hashOnly && this.#awaitsOnlyBytes ? CONFIRM_LIMITS.bytesMs : nowMs - startMs + SLACK_MS
      if (answered.length >= needed) endMs = Math.min(endMs, nowMs + graceMs)
      await this.#changes.next(isHedging ? endMs : Math.min(endMs, hedgeAtMs))
    }
  }

  /** In the first round, only the first validator sends a large answer. */
  get #awaitsOnlyBytes(): boolean {
    return this.#tally.lacksOnlyBytes && this.#pending.has(this.#options.validators[0] as PublicKey)
  }

  async #ask(key: PublicKey, query: ConfirmQuery): Promise<void> {
    this.#pending.add(key)
    const reply = await this.#options.ask(key, query)
    if (this.#isOver) return
    if (reply.refusal === CHANNEL_LOST && !this.#lostOnce.has(key)) {
      this.#lostOnce.add(key)
      return await this.#ask(key, query)
    }
    this.#pending.delete(key)
    const refusal = reply.refusal === '' ? this.#tally.add(key, reply) : toConfirmRefusal(reply.refusal)
    if (refusal !== null) this.#refused.set(key, refusal)
    this.#changes.notify()
  }

  /** All have answered at one ledger. More rounds cannot help a read whose answers keep differing there. */
  get #isDeadlocked(): boolean {
    const { seqs } = this.#tally
    return this.#pending.size === 0 && seqs[0] === seqs.at(-1)
  }

  /** Too few validators are left, or the read has crashed the programs of `needed`, one of which is honest. */
  get #isHopeless(): boolean {
    const { validators, needed } = this.#options
    const failures = [...this.#refused.values()].filter((refusal) => refusal === 'failed')
    return validators.length - this.#refused.size < needed || failures.length >= needed
  }

  #explain(): ConfirmRefusal {
    if (!this.#isHopeless && this.#tally.seqs.length >= this.#options.needed) return 'no_agreement'
    return this.#refused.values().find((refusal) => refusal !== 'unavailable') ?? 'unavailable'
  }
}
