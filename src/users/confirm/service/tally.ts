/**
 * Counts the validators' signed answers to one question. Votes match if they sign the same answer at the same cursor.
 *
 * Invariant: each signature is verified before it counts, so a dishonest validator cannot spoil the proof.
 */
import { parseCursor } from '../../../base/codec/events/cursor.ts'
import type { ConfirmReply } from '../../../base/codec/pb/confirm.ts'
import { taggedHash, toHex, verifySignature } from '../../../base/crypto/index.ts'
import { ANSWER_DOMAIN, type ConfirmRefusal, type Statement, statementBytes } from '../../../base/model/confirmation.ts'
import type { Hash, PublicKey } from '../../../base/model/index.ts'

export interface TallyOptions {
  subject: Pick<Statement, 'network' | 'config' | 'question'>
  /** The number of matching votes that confirm an answer. */
  needed: number
  /** Reserves memory for an answer, or returns false. */
  reserve(bytes: number): boolean
}

/** A vote is stale if its validator is not current. It is for a gap if the validator lacks the requested events. */
type Vote = Pick<ConfirmReply, 'signature' | 'staleMs' | 'isGap'>

/** Says which votes count. */
type Standard = (vote: Vote) => boolean
export const FLAWLESS: Standard = ({ staleMs, isGap }) => staleMs === 0 && !isGap
export const WITHOUT_GAP: Standard = ({ isGap }) => !isGap
export const ANY: Standard = () => true

export interface Agreement {
  cursor: string
  answer: Uint8Array
  votes: Map<PublicKey, Vote>
}

export class Tally {
  readonly #options: TallyOptions
  /** The ledger of each validator's last answer. */
  readonly #seqs = new Map<PublicKey, number>()
  readonly #gapEnds = new Map<PublicKey, number>()
  /** The matching votes, by cursor and hash of the answer. */
  readonly #groups = new Map<string, Omit<Agreement, 'answer'> & { hash: Hash; seq: number }>()
  readonly #answers = new Map<Hash, Uint8Array>()

  constructor(options: TallyOptions) {
    this.#options = options
  }

  /** Counts a reply, or returns why it does not count. */
  add(key: PublicKey, { cursor, staleMs, answerHash, answer, signature, isGap }: ConfirmReply): ConfirmRefusal | null {
    const seq = parseCursor(cursor)?.seq
    const hash = answer === undefined ? toHex(answerHash.subarray(0, 32)) : taggedHash(ANSWER_DOMAIN, answer)
    if (seq === undefined) return 'unavailable'
    const statement = statementBytes({ ...this.#options.subject, cursor, staleMs, answer: hash })
    if (!verifySignature(key, statement, signature)) return 'unavailable'
    if (answer !== undefined && !this.#answers.has(hash)) {
      if (!this.#options.reserve(answer.length)) return 'busy'
      this.#answers.set(hash, new Uint8Array(answer))
    }
    const group = this.#groups.getOrInsertComputed(`${cursor} ${hash}`, () => ({
      cursor,
      seq,
      hash,
      votes: new Map<PublicKey, Vote>()
    }))
    group.votes.set(key, { signature: new Uint8Array(signature), staleMs, isGap })
    this.#seqs.set(key, seq)
    if (isGap) this.#gapEnds.set(key, seq)
    return null
  }

  /** Returns an answer with enough votes that meet the standard. Of two gaps, it returns the shorter. */
  find(counts: Standard): Agreement | undefined {
    for (const { cursor, hash, votes } of [...this.#groups.values()].sort((a, b) => a.seq - b.seq)) {
      const counted = [...votes].filter(([, vote]) => counts(vote))
      const answer = this.#answers.get(hash)
      if (answer !== undefined && counted.length >= this.#options.needed)
        return { cursor, answer, votes: new Map(counted) }
    }
    return undefined
  }

  /** The ledger of each validator's last answer, in ascending order. */
  get seqs(): number[] {
    return [...this.#seqs.values()].sort((a, b) => a - b)
  }

  /** True if enough validators have signed a hash, but none has sent the answer itself. */
  get lacksOnlyBytes(): boolean {
    const agreed = this.#groups.values().find(({ votes }) => votes.size >= this.#options.needed)
    return agreed !== undefined && !this.#answers.has(agreed.hash)
  }

  /** A gap should end where enough validators have events again, but enough others must be able to sign it. */
  chooseGapEnd(): number {
    const { needed } = this.#options
    const ends = [...this.#gapEnds.values()].sort((a, b) => a - b)
    const withoutGap = this.#seqs.size - ends.length
    return ends[Math.max(0, Math.min(needed - 1 - withoutGap, ends.length - needed))] ?? 0
  }
}
