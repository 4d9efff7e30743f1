import type { Attestation, Candidate, Proposal, PublicKey, Vote } from '../base/model/index.ts'

/** Early votes are kept only for this many rounds. */
const ROUNDS = 4

/**
 * Keeps messages for the next seq until it begins, so that a node which is slightly behind needs no resend. It holds
 * each validator's last attestation, proposal and candidate, and one vote per kind and round.
 */
export class EarlyMessages {
  readonly #attestations = new Map<PublicKey, Attestation>()
  readonly #proposals = new Map<PublicKey, Proposal>()
  readonly #votes = new Map<string, Vote>()
  readonly #candidates = new Map<PublicKey, Candidate>()

  keepAttestation(attestation: Attestation): void {
    this.#attestations.set(attestation.validator, attestation)
  }

  keepProposal(proposal: Proposal): void {
    this.#proposals.set(proposal.validator, proposal)
  }

  keepVote(vote: Vote): void {
    const name = `${vote.validator} ${vote.round} ${vote.kind}`
    // A relayed copy has no hint.
    if (vote.round < ROUNDS && (vote.proposals.length > 0 || !this.#votes.has(name))) this.#votes.set(name, vote)
  }

  keepCandidate(candidate: Candidate): void {
    this.#candidates.set(candidate.validator, candidate)
  }

  /** The caller replays the four kinds of messages in the order of these methods. */
  attestations(): Iterable<Attestation> {
    return this.#attestations.values()
  }
  proposals(): Iterable<Proposal> {
    return this.#proposals.values()
  }
  votes(): Iterable<Vote> {
    return this.#votes.values()
  }
  candidates(): Iterable<Candidate> {
    return this.#candidates.values()
  }
}
