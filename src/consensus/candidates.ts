import type { Candidate, PublicKey, VoteSet } from '../model/index.js'

/** Candidates for attempts further ahead than this are not kept. */
const ATTEMPTS_AHEAD = 4

/** Holds the coordinator's candidate and the other validators' nominations for each attempt of one seq. */
export class CandidateBook {
  readonly #seq: number
  readonly #unl: readonly PublicKey[]
  readonly #members: ReadonlySet<PublicKey>
  readonly #quorum: number
  readonly #byAttempt = new Map<number, Map<PublicKey, Candidate>>()

  /** @param unl sorted */
  constructor(seq: number, unl: readonly PublicKey[], quorum: number) {
    this.#seq = seq
    this.#unl = unl
    this.#members = new Set(unl)
    this.#quorum = quorum
  }

  coordinator(attempt: number): PublicKey {
    return this.#unl[(this.#seq + attempt) % this.#unl.length] as PublicKey
  }

  at(attempt: number): Candidate | undefined {
    return this.#byAttempt.get(attempt)?.get(this.coordinator(attempt))
  }

  /** The quorums of prevotes that validators have shown for `attempt`, newest first. */
  quorumsShown(attempt: number): VoteSet[] {
    const shown = [...(this.#byAttempt.get(attempt)?.values() ?? [])].flatMap(({ prevotes }) => prevotes ?? [])
    return shown.sort((a, b) => b.attempt - a.attempt)
  }

  /** True unless the candidate has prevotes that do not prove its validity. */
  isInOrder(candidate: Candidate): boolean {
    const { prevotes } = candidate
    return prevotes === null || this.#makesValid(prevotes, candidate)
  }

  /** @returns false if the candidate is stale, too far ahead, or not its validator's first for the attempt */
  add(candidate: Candidate, currentAttempt: number): boolean {
    const { attempt, validator } = candidate
    if (attempt < currentAttempt || attempt > currentAttempt + ATTEMPTS_AHEAD) return false
    const candidates = this.#byAttempt.get(attempt) ?? new Map<PublicKey, Candidate>()
    if (candidates.has(validator)) return false
    this.#byAttempt.set(attempt, candidates.set(validator, candidate))
    return true
  }

  forget(currentAttempt: number): void {
    for (const attempt of this.#byAttempt.keys()) if (attempt < currentAttempt) this.#byAttempt.delete(attempt)
  }

  /** True if `prevotes` are a quorum for the candidate's ledger, from an earlier attempt. */
  #makesValid(prevotes: VoteSet, { seq, attempt, hash }: Candidate): boolean {
    return prevotes.seq === seq && prevotes.hash === hash && prevotes.attempt < attempt && this.#isQuorum(prevotes)
  }

  #isQuorum({ signatures }: VoteSet): boolean {
    const signers = new Set(signatures.map(({ validator }) => validator).filter((key) => this.#members.has(key)))
    return signers.size === signatures.length && signers.size >= this.#quorum
  }
}
