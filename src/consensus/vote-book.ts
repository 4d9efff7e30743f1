import type { Hash, PublicKey, Vote, VoteKind, VoteSet } from '../base/model/index.ts'

/** Votes for rounds further ahead than this are only noted as seen, so that memory stays bounded. */
const ROUNDS_AHEAD = 8
/** Votes that are more rounds old than this are dropped. A node that still needs them catches up instead. */
const ROUNDS_BACK = 32

/** The votes of one kind in one round. They are counted as they come, because every event asks for the count. */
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
  /** Validators that did not vote here and have reached a later round: their votes need not come any more. */
  gone: number
}

/**
 * Stores and counts the votes for the ledger being decided, and tracks the highest round that each validator has
 * reached. The caller adds only votes of members of the UNL. A validator's first vote of a kind in a round counts, and
 * any other is ignored.
 */
export class VoteBook {
  readonly #rounds = new Map<number, Record<VoteKind, StepVotes>>()
  readonly #latest = new Map<PublicKey, number>()
  #highest = 0

  /** @returns false when the vote was known, out of the window, or contradicts one that is counted */
  add(vote: Vote, currentRound: number): boolean {
    // A precommit for nil gives its round up, which is as good as having reached the next.
    this.see(vote.validator, vote.kind === 'precommit' && vote.hash === null ? vote.round + 1 : vote.round)
    if (vote.round > currentRound + ROUNDS_AHEAD || vote.round < currentRound - ROUNDS_BACK) return false
    let votes = this.#rounds.get(vote.round)
    if (votes === undefined) {
      votes = { prevote: new StepVotes(), precommit: new StepVotes() }
      this.#rounds.set(vote.round, votes)
    }
    if (votes[vote.kind].has(vote.validator)) return false
    votes[vote.kind].set(vote.validator, vote)
    votes[vote.kind].count(vote.hash)
    return true
  }

  /** Returns the hash in the counted vote of this validator, round and kind, or undefined without such a vote. */
  hashOf({ validator, round, kind }: Vote): Hash | null | undefined {
    return this.#rounds.get(round)?.[kind].get(validator)?.hash
  }

  /** Those of `validators` whose vote has not come. */
  missing(round: number, kind: VoteKind, validators: readonly PublicKey[]): PublicKey[] {
    const votes = this.#rounds.get(round)?.[kind]
    return validators.filter((validator) => !votes?.has(validator))
  }

  /** Notes that a validator has reached a round. */
  see(validator: PublicKey, round: number): void {
    if (round > (this.#latest.get(validator) ?? -1)) this.#latest.set(validator, round)
    this.#highest = Math.max(this.#highest, round)
  }

  /** The highest round that `count` validators have reached, or -1. */
  roundReachedBy(count: number): number {
    if (this.#highest === 0) return this.#latest.size >= count ? 0 : -1
    const reached = [...this.#latest.values()].sort((a, b) => b - a)
    return reached[count - 1] ?? -1
  }

  tally(round: number, kind: VoteKind): Tally {
    const votes = this.#rounds.get(round)?.[kind]
    let gone = 0
    if (this.#highest > round) {
      for (const [validator, latest] of this.#latest) if (latest > round && !votes?.has(validator)) gone++
    }
    return { total: votes?.size ?? 0, leader: votes?.leader ?? null, most: votes?.most ?? 0, gone }
  }

  /** Votes for one hash, as they stand in a certificate. */
  voteSet(seq: number, round: number, kind: VoteKind, hash: Hash): VoteSet {
    const signatures = this.votes(round, kind)
      .filter((vote) => vote.hash === hash)
      .map(({ validator, signature }) => ({ validator, signature }))
      .sort((a, b) => (a.validator < b.validator ? -1 : 1))
    return { seq, round, hash, signatures }
  }

  votes(round: number, kind: VoteKind): Vote[] {
    return [...(this.#rounds.get(round)?.[kind].values() ?? [])]
  }

  /** Rounds that have votes, ascending. */
  rounds(): number[] {
    return [...this.#rounds.keys()].sort((a, b) => a - b)
  }

  forget(currentRound: number): void {
    for (const round of this.#rounds.keys()) {
      if (round < currentRound - ROUNDS_BACK) this.#rounds.delete(round)
    }
  }
}
