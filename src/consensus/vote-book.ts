import type { Hash, PublicKey, Vote, VoteKind, VoteSet } from '../model/index.js'

/** Votes for attempts further ahead than this are only noted as seen, so that memory stays bounded. */
const ATTEMPTS_AHEAD = 8
/** Votes that are more attempts old than this are dropped. A node that still needs them catches up instead. */
const ATTEMPTS_BACK = 32

/** The votes of one kind in one attempt. They are counted as they come, because every event asks for the count. */
class StepVotes extends Map<PublicKey, Vote> {
  readonly #counts = new Map<Hash | null, number>()
  leader: Hash | null = null
  most = 0

  count(hash: Hash | null): void {
    const count = (this.#counts.get(hash) ?? 0) + 1
    this.#counts.set(hash, count)
    if (count <= this.most) return
    this.leader = hash
    this.most = count
  }
}

export interface Tally {
  /** Validators that voted. */
  total: number
  /** The value with the most votes; null is nil. */
  leader: Hash | null
  /** Votes for the leader. */
  most: number
  /** Validators that did not vote here and have reached a later attempt: their votes need not come any more. */
  gone: number
}

/** Votes of one seq. Only votes of members of the UNL may be added; a second vote of one validator is not counted. */
export class VoteBook {
  readonly #attempts = new Map<number, Record<VoteKind, StepVotes>>()
  readonly #latest = new Map<PublicKey, number>()
  #highest = 0

  /** @returns false when the vote was known, out of the window, or contradicts one that is counted */
  add(vote: Vote, currentAttempt: number): boolean {
    // A precommit for nil gives its attempt up, which is as good as having reached the next.
    this.see(vote.validator, vote.kind === 'precommit' && vote.hash === null ? vote.attempt + 1 : vote.attempt)
    if (vote.attempt > currentAttempt + ATTEMPTS_AHEAD || vote.attempt < currentAttempt - ATTEMPTS_BACK) return false
    let votes = this.#attempts.get(vote.attempt)
    if (votes === undefined) {
      votes = { prevote: new StepVotes(), precommit: new StepVotes() }
      this.#attempts.set(vote.attempt, votes)
    }
    if (votes[vote.kind].has(vote.validator)) return false
    votes[vote.kind].set(vote.validator, vote)
    votes[vote.kind].count(vote.hash)
    return true
  }

  /** Returns the hash in the counted vote of this validator, attempt and kind, or undefined without such a vote. */
  hashOf({ validator, attempt, kind }: Vote): Hash | null | undefined {
    return this.#attempts.get(attempt)?.[kind].get(validator)?.hash
  }

  /** Those of `validators` whose vote has not come. */
  missing(attempt: number, kind: VoteKind, validators: readonly PublicKey[]): PublicKey[] {
    const votes = this.#attempts.get(attempt)?.[kind]
    return validators.filter((validator) => !votes?.has(validator))
  }

  /** Notes that a validator has reached an attempt. */
  see(validator: PublicKey, attempt: number): void {
    if (attempt > (this.#latest.get(validator) ?? -1)) this.#latest.set(validator, attempt)
    this.#highest = Math.max(this.#highest, attempt)
  }

  /** The highest attempt that `count` validators have reached, or -1. */
  attemptReachedBy(count: number): number {
    if (this.#highest === 0) return this.#latest.size >= count ? 0 : -1
    const reached = [...this.#latest.values()].sort((a, b) => b - a)
    return reached[count - 1] ?? -1
  }

  tally(attempt: number, kind: VoteKind): Tally {
    const votes = this.#attempts.get(attempt)?.[kind]
    let gone = 0
    if (this.#highest > attempt) {
      for (const [validator, latest] of this.#latest) if (latest > attempt && !votes?.has(validator)) gone++
    }
    return { total: votes?.size ?? 0, leader: votes?.leader ?? null, most: votes?.most ?? 0, gone }
  }

  /** Votes for one hash, as they stand in a certificate. */
  voteSet(seq: number, attempt: number, kind: VoteKind, hash: Hash): VoteSet {
    const signatures = this.votes(attempt, kind)
      .filter((vote) => vote.hash === hash)
      .map(({ validator, signature }) => ({ validator, signature }))
      .sort((a, b) => (a.validator < b.validator ? -1 : 1))
    return { seq, attempt, hash, signatures }
  }

  votes(attempt: number, kind: VoteKind): Vote[] {
    return [...(this.#attempts.get(attempt)?.[kind].values() ?? [])]
  }

  /** Attempts that have votes, ascending. */
  attempts(): number[] {
    return [...this.#attempts.keys()].sort((a, b) => a - b)
  }

  forget(currentAttempt: number): void {
    for (const attempt of this.#attempts.keys()) {
      if (attempt < currentAttempt - ATTEMPTS_BACK) this.#attempts.delete(attempt)
    }
  }
}
