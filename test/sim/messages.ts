import type {
  Attestation,
  Candidate,
  Certificate,
  Hash,
  Ledger,
  Proposal,
  PublicKey,
  Vote,
  VoteKind
} from '../../src/base/model/index.ts'

export type Message =
  | { type: 'proposal'; proposal: Proposal }
  | { type: 'vote'; vote: Vote }
  | { type: 'candidate'; candidate: Candidate }
  /** A whole node's attestation keeps its signed bytes, so that a liar can replay it. */
  | { type: 'attestation'; attestation: Attestation; bytes?: Uint8Array }

export interface ClosedLedger {
  ledger: Ledger
  certificate: Certificate
}

/** What the simulated network knows of a node. */
export interface Peer {
  readonly index: number
  readonly key: PublicKey
  readonly up: boolean
  start(): void
  receive(message: Message, from: number): void
  serveProposal(hash: string): Proposal | null
  serveLedgers(afterSeq: number): ClosedLedger[]
  /** It has voted on no later ledger; null when it does not say. */
  serveVotedUntil(): number | null
}

/** The signature itself is not modelled: who signed what stands in the register of `Signatures`. */
export const SIGNATURE = new Uint8Array(64)

/**
 * Signatures as unforgeable objects: only the holder of a key can enter what it signs, anyone can look it up. Simulated
 * nodes enter under their own key only.
 */
export class Signatures {
  /** Nested maps spare the building and hashing of a long key for every message that arrives. */
  readonly #votes = new Map<PublicKey, Map<Hash | null, Pick<Vote, 'seq' | 'round' | 'kind'>[]>>()
  readonly #proposals = new Map<PublicKey, Set<Hash>>()
  readonly #byHash = new Map<Hash, Proposal>()
  readonly #candidates = new Set<string>()

  signVote(vote: Omit<Vote, 'signature'>): Vote {
    const { validator, seq, round, kind, hash, proposals } = vote
    const byHash = entryOf(this.#votes, validator, () => new Map())
    entryOf(byHash, hash, () => []).push({ seq, round, kind })
    return { validator, seq, round, kind, hash, proposals, signature: SIGNATURE }
  }

  signProposal(proposal: Proposal): Proposal {
    entryOf(this.#proposals, proposal.validator, () => new Set()).add(proposal.hash)
    this.#byHash.set(proposal.hash, proposal)
    return proposal
  }

  /** What somebody has signed under this hash. */
  proposalOf(hash: Hash): Proposal | undefined {
    return this.#byHash.get(hash)
  }

  signCandidate(candidate: Candidate): Candidate {
    this.#candidates.add(candidateKey(candidate))
    return candidate
  }

  isVoteSigned(validator: PublicKey, seq: number, round: number, kind: VoteKind, hash: string | null): boolean {
    const signed = this.#votes.get(validator)?.get(hash) ?? []
    return signed.some((vote) => vote.seq === seq && vote.round === round && vote.kind === kind)
  }

  isProposalSigned(proposal: Proposal): boolean {
    return this.#proposals.get(proposal.validator)?.has(proposal.hash) === true
  }

  /** What the node's driver checks before the core sees a message: every signature on its own, and nothing else. */
  isSigned(message: Message): boolean {
    // Simulated nodes attest in their own name only.
    if (message.type === 'attestation') return true
    if (message.type === 'proposal') return this.isProposalSigned(message.proposal)
    if (message.type === 'vote') {
      const { validator, seq, round, kind, hash } = message.vote
      return this.isVoteSigned(validator, seq, round, kind, hash)
    }
    const { prevotes } = message.candidate
    if (!this.#candidates.has(candidateKey(message.candidate))) return false
    if (prevotes === null) return true
    const { seq, round, hash, signatures } = prevotes
    return signatures.every(({ validator }) => this.isVoteSigned(validator, seq, round, 'prevote', hash))
  }
}

function entryOf<K, V>(map: Map<K, V>, key: K, create: () => NoInfer<V>): V {
  if (!map.has(key)) map.set(key, create())
  return map.get(key) as V
}

/** The prevotes of a candidate are not part of what its coordinator signs. */
function candidateKey({ validator, seq, round, hash, proposals }: Candidate): string {
  return `${validator} ${seq} ${round} ${hash} ${proposals.join()}`
}
