/**
 * From round 1 on, each round has a coordinator (Tendermint's proposer), whose candidate names the ledger to vote on. A
 * candidate of any other validator is a nomination: it shows the coordinator a ledger that has had a quorum of prevotes
 * in an earlier round.
 */

import type { Candidate, PublicKey, VoteSet } from '../base/model/index.ts'

/** Candidates for rounds further ahead than this are not kept. */
const ROUNDS_AHEAD = 4

/** Holds the coordinator's candidate and the other validators' nominations for each round of one seq. */
export class CandidateBook {
  readonly #seq: number
  readonly #unl: readonly PublicKey[]
  readonly #members: ReadonlySet<PublicKey>
  readonly #quorum: number
  readonly #byRound = new Map<number, Map<PublicKey, Candidate>>()

  /** @param unl sorted */
  constructor(seq: number, unl: readonly PublicKey[], quorum: number) {
    this.#seq = seq
    this.#unl = unl
    this.#members = new Set(unl)
    this.#quorum = quorum
  }

  coordinator(round: number): PublicKey {
    return this.#unl[(this.#seq + round) % this.#unl.length] as PublicKey
  }

  at(round: number): Candidate | undefined {
    return this.#byRound.get(round)?.get(this.coordinator(round))
  }

  /** The quorums of prevotes that validators have shown for `round`, newest first. */
  quorumsShown(round: number): VoteSet[] {
    const shown = [...(this.#byRound.get(round)?.values() ?? [])].flatMap(({ prevotes }) => prevotes ?? [])
    return shown.sort((a, b) => b.round - a.round)
  }

  /** False if the candidate carries prevotes that are not a quorum for its ledger from an earlier round. */
  isInOrder(candidate: Candidate): boolean {
    const { prevotes } = candidate
    return prevotes === null || this.#makesValid(prevotes, candidate)
  }

  /** @returns false if the candidate is stale, too far ahead, or not its validator's first for the round */
  add(candidate: Candidate, currentRound: number): boolean {
    const { round, validator } = candidate
    if (round < currentRound || round > currentRound + ROUNDS_AHEAD) return false
    const candidates = this.#byRound.get(round) ?? new Map<PublicKey, Candidate>()
    if (candidates.has(validator)) return false
    this.#byRound.set(round, candidates.set(validator, candidate))
    return true
  }

  forget(currentRound: number): void {
    for (const round of this.#byRound.keys()) if (round < currentRound) this.#byRound.delete(round)
  }

  /** True if `prevotes` are a quorum for the candidate's ledger, from an earlier round. */
  #makesValid(prevotes: VoteSet, { seq, round, hash }: Candidate): boolean {
    return prevotes.seq === seq && prevotes.hash === hash && prevotes.round < round && this.#isQuorum(prevotes)
  }

  #isQuorum({ signatures }: VoteSet): boolean {
    const signers = new Set(signatures.map(({ validator }) => validator).filter((key) => this.#members.has(key)))
    return signers.size === signatures.length && signers.size >= this.#quorum
  }
}
