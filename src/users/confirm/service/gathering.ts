/**
 * Gathers matching signatures for one question.
 *
 * Signatures match only if the validators have answered at the same ledger, and a validator cannot read a past state.
 * The first round asks the nearest validators for their newest state, which is enough on a quiet network. Under constant
 * writes the question reaches them ledgers apart. Each further round therefore asks all of them for a ledger just ahead:
 * by as many ledgers as have closed during the round before. They wait for it, but only briefly, as the writes may stop.
 *
 * Invariants:
 * - Signatures of all rounds count, and each is verified here, so a dishonest validator cannot spoil the proof.
 * - No round waits long for one validator's signature, and no single validator chooses the next target.
 */
import { parseCursor } from '../../../base/codec/events/cursor.js'
import type { ConfirmQuery, ConfirmReply } from '../../../base/codec/pb/confirm.js'
import { taggedHash, toHex, verifySignature } from '../../../base/crypto/index.js'
import {
  ANSWER_DOMAIN,
  type ConfirmRefusal,
  type Statement,
  statementBytes,
  toConfirmRefusal
} from '../../../base/model/confirmation.js'
import type { Hash, PublicKey } from '../../../base/model/index.js'
import { Changes } from '../../../base/util/collections/changes.js'
import { CONFIRM_LIMITS } from '../limits.js'
import { CHANNEL_LOST } from './peer-channels.js'

/** The least time that a round gives to slower validators, and that they wait for a target. */
const SLACK_MS = 50
/** A read that uses the ledger's time can differ briefly at one ledger. */
const DEADLOCKS_MAX = 3

export interface GatheringOptions {
  subject: Pick<Statement, 'network' | 'config' | 'question'>
  /** The query of the first round. */
  query: ConfirmQuery
  /** The reachable validators, best first. */
  validators: readonly PublicKey[]
  needed: number
  ask(validator: PublicKey, query: ConfirmQuery): Promise<ConfirmReply>
  /** This node's newest result. */
  headSeq(): number
  /** Reserves memory for an answer, or returns false. */
  reserve(bytes: number): boolean
  /** Counts further work against the user's rate. */
  charge(): void
  /** False once the client has left. */
  isWanted(): boolean
}

type Vote = Pick<ConfirmReply, 'signature' | 'staleMs' | 'isGap'>

const isFlawless = ({ staleMs, isGap }: Vote): boolean => staleMs === 0 && !isGap
/** The votes that count after each round. Other validators may be current, or have lost fewer events. */
const STANDARDS = [isFlawless, ({ isGap }: Vote) => !isGap, () => true]

export interface Agreement {
  cursor: string
  answer: Uint8Array
  votes: Map<PublicKey, Vote>
}

export class Gathering {
  readonly #options: GatheringOptions
  readonly #endMs = performance.now() + CONFIRM_LIMITS.totalMs
  readonly #changes = new Changes()
  readonly #pending = new Set<PublicKey>()
  /** These validators are not asked again. */
  readonly #refusals = new Map<PublicKey, ConfirmRefusal>()
  readonly #lostOnce = new Set<PublicKey>()
  /** The ledger of each validator's last answer. */
  readonly #seqs = new Map<PublicKey, number>()
  readonly #gapEnds = new Map<PublicKey, number>()
  readonly #groups = new Map<string, Omit<Agreement, 'answer'> & { hash: Hash; seq: number }>()
  readonly #answers = new Map<Hash, Uint8Array>()
  #isOver = false

  constructor(options: GatheringOptions) {
    this.#options = options
  }

  async run(): Promise<Agreement | ConfirmRefusal> {
    const { validators, needed, headSeq, isWanted } = this.#options
    let { query } = this.#options
    for (let round = 0, deadlocks = 0; round < CONFIRM_LIMITS.rounds; round++) {
      if (this.#isHopeless || !isWanted() || performance.now() >= this.#endMs) break
      const [startMs, startSeq] = [performance.now(), headSeq()]
      if (round > 1) this.#options.charge()
      await this.#round(query, round === 0 ? needed : validators.length)
      if (this.#find(STANDARDS[round] ?? (() => true)) !== undefined) break
      const seqs = [...this.#seqs.values()].sort((a, b) => a - b)
      const target = Math.max(headSeq(), seqs.at(-needed) ?? 0) + (headSeq() - startSeq) + 1
      const holdMs = Math.min(Math.ceil(performance.now() - startMs) + SLACK_MS, CONFIRM_LIMITS.holdMs)
      query = { ...query, target, holdMs, gapEnd: round === 0 ? 0 : this.#chooseGapEnd(), hashOnly: false }
      // More rounds cannot help a read whose answers keep differing at one ledger.
      if (this.#pending.size === 0 && seqs[0] === seqs.at(-1) && ++deadlocks === DEADLOCKS_MAX) break
    }
    this.#isOver = true
    return STANDARDS.map((counts) => this.#find(counts)).find(Boolean) ?? this.#explain()
  }

  /** A gap should end where enough validators have events again, but enough others must be able to sign it. */
  #chooseGapEnd(): number {
    const { needed } = this.#options
    const ends = [...this.#gapEnds.values()].sort((a, b) => a - b)
    const withoutGap = this.#seqs.size - ends.length
    return ends[Math.max(0, Math.min(needed - 1 - withoutGap, ends.length - needed))] ?? 0
  }

  /** Asks `count` validators, a further one for each that refuses, and all if they are slow. */
  async #round(query: ConfirmQuery, count: number): Promise<void> {
    const { validators, needed } = this.#options
    const startMs = performance.now()
    const asked = new Set(this.#pending)
    let hedgeAtMs = startMs + CONFIRM_LIMITS.hedgeMs
    let endMs = this.#endMs
    while (performance.now() < endMs && !this.#isHopeless && this.#find(isFlawless) === undefined) {
      const nowMs = performance.now()
      if (nowMs >= hedgeAtMs) hedgeAtMs = Number.POSITIVE_INFINITY
      const able = validators.filter((key) => !this.#refusals.has(key))
      for (const key of Number.isFinite(hedgeAtMs) ? able.slice(0, count) : able) {
        if (!asked.has(key)) void this.#ask(key, query)
        asked.add(key)
      }
      if (this.#pending.size === 0) return
      const answered = able.filter((key) => asked.has(key) && !this.#pending.has(key))
      const graceMs = query.hashOnly && this.#awaitsOnlyBytes ? CONFIRM_LIMITS.bytesMs : nowMs - startMs + SLACK_MS
      if (answered.length >= needed) endMs = Math.min(endMs, nowMs + graceMs)
      await this.#changes.next(Math.min(endMs, hedgeAtMs))
    }
  }

  /** In the first round, only the first validator sends a large answer. */
  get #awaitsOnlyBytes(): boolean {
    const { validators, needed } = this.#options
    const agreed = [...this.#groups.values()].find(({ votes }) => votes.size >= needed)
    return agreed !== undefined && !this.#answers.has(agreed.hash) && this.#pending.has(validators[0] as PublicKey)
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
    const refusal = reply.refusal === '' ? this.#count(key, reply) : toConfirmRefusal(reply.refusal)
    if (refusal !== null) this.#refusals.set(key, refusal)
    this.#changes.notify()
  }

  #count(
    key: PublicKey,
    { cursor, staleMs, answerHash, answer, signature, isGap }: ConfirmReply
  ): ConfirmRefusal | null {
    const seq = parseCursor(cursor)?.seq
    const hash = answer === undefined ? toHex(answerHash.subarray(0, 32)) : taggedHash(ANSWER_DOMAIN, answer)
    if (seq === undefined) return 'unavailable'
    const statement = statementBytes({ ...this.#options.subject, cursor, staleMs, answer: hash })
    if (!verifySignature(key, statement, signature)) return 'unavailable'
    if (answer !== undefined && !this.#answers.has(hash)) {
      if (!this.#options.reserve(answer.length)) return 'busy'
      this.#answers.set(hash, new Uint8Array(answer))
    }
    const group = this.#groups.get(`${cursor} ${hash}`) ?? { cursor, seq, hash, votes: new Map<PublicKey, Vote>() }
    this.#groups.set(`${cursor} ${hash}`, group)
    group.votes.set(key, { signature: new Uint8Array(signature), staleMs, isGap })
    this.#seqs.set(key, seq)
    if (isGap) this.#gapEnds.set(key, seq)
    return null
  }

  /** Of two gaps, it returns the shorter. */
  #find(counts: (vote: Vote) => boolean): Agreement | undefined {
    for (const { cursor, hash, votes } of [...this.#groups.values()].sort((a, b) => a.seq - b.seq)) {
      const counted = [...votes].filter(([, vote]) => counts(vote))
      const answer = this.#answers.get(hash)
      if (answer !== undefined && counted.length >= this.#options.needed)
        return { cursor, answer, votes: new Map(counted) }
    }
    return undefined
  }

  /** A read that has crashed an honest validator's program is kept from the others. */
  get #isHopeless(): boolean {
    const { validators, needed } = this.#options
    const failures = [...this.#refusals.values()].filter((refusal) => refusal === 'failed')
    return validators.length - this.#refusals.size < needed || failures.length >= needed
  }

  #explain(): ConfirmRefusal {
    if (!this.#isHopeless && this.#seqs.size >= this.#options.needed) return 'no_agreement'
    return [...this.#refusals.values()].find((refusal) => refusal !== 'unavailable') ?? 'unavailable'
  }
}
