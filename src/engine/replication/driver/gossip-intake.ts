/**
 * The gossip validator for consensus messages. It decodes and verifies each proposal, vote, candidate, attestation,
 * approval list and piece of evidence, and turns it into an event for the core. Any peer can send these, so the cheap
 * checks (membership, ledger number, duplicates) come before the signature checks.
 *
 * Each handler returns a `GossipValidation`:
 * - `accept`: the message may be relayed, and its processing time is charged to the sending peer's share.
 * - `uncharged`: the same, but the peer is not charged.
 * - `ignore`: the message is not relayed. It may still have been given to the core.
 * - `reject`: the message is invalid, and the peer is penalized.
 *
 * A message is never relayed without a signature check, because peers would penalize this node for a forgery.
 */

import type { Logger } from 'pino'
import {
  type CandidatePayload,
  CodecError,
  decodeAttestationPayload,
  decodeCandidatePayload,
  decodeConsensusMessage,
  decodeProposalPayload,
  decodeVotePayload,
  isSignatureValid,
  type ParsedCandidate,
  type ProposalMessage,
  type ProposalPayload,
  proposalHashOf,
  SIGNING_DOMAINS,
  type Signed,
  signingBytes,
  voteBytes
} from '../../../base/codec/index.ts'
import { verifySignature } from '../../../base/crypto/index.ts'
import type { Hash, PublicKey, Vote, VoteSet } from '../../../base/model/index.ts'
import { WIRE } from '../../../base/model/wire.ts'
import { wireNeededBy } from '../../../base/model/wire-needs.ts'
import type { Consensus } from '../../../consensus/consensus.ts'
import type { ConsensusEvent } from '../../../consensus/events.ts'
import type { GossipValidation } from '../../../network/index.ts'
import { EVIDENCE_LEDGERS, type EvidenceChain, EvidenceStore } from './evidence-store.ts'
import { HeardMessages } from './heard-messages.ts'
import { openProposal, partNamesOf } from './proposal-parts.ts'
import type { ProposalPool } from './proposal-pool.ts'

export interface GossipIntakeOptions {
  networkId: Hash
  self: PublicKey
  maxGossipBytes: number
  pool: ProposalPool
  log: Logger
  evidenceDir?: string
  evidenceChain?: EvidenceChain
  /** A read-only view of the core. Events reach the core only through `push`. */
  core: Pick<Consensus, 'tip' | 'seq' | 'round' | 'unl' | 'members' | 'quorum' | 'wire' | 'hasPrevoteQuorum'>
  push: (event: ConsensusEvent) => void
  /** True while the core's event queue is full. */
  isFull: () => boolean
  /** Whether this node relays messages between validators that cannot reach each other. Defaults to false. */
  relaysGossip?: () => boolean
  /** A validator is at a later ledger. */
  onBehind: (seq: number, from: PublicKey) => void
  /**
   * True while ledgers are being fetched from this validator. Its messages about later ledgers are ignored meanwhile.
   */
  isCatchingUpWith?: (validator: PublicKey) => boolean
}

/** Rounds around the current one in which every vote and candidate is kept by the core. */
const NEAR_ROUNDS = 4

/** The signatures in a part beyond this size may take a while to check. */
const isLargePart = (part: Uint8Array): boolean => part.length > 16_384

export class GossipIntake {
  readonly #options: GossipIntakeOptions
  readonly evidence: EvidenceStore
  /** Messages that the core has received. A duplicate is not checked again. */
  readonly #heard = new HeardMessages()

  /** When each validator last sent this node a message about the current or a later ledger, by performance.now(). */
  readonly #lastHeard = new Map<PublicKey, number>()

  constructor(options: GossipIntakeOptions) {
    this.#options = options
    this.evidence = new EvidenceStore(options.evidenceDir, options.log, options.evidenceChain)
  }

  /** Forgets the messages about the closed ledger `seq` and earlier ledgers. */
  forgetUntil(seq: number): void {
    this.#heard.forgetUntil(seq)
    this.#lastHeard.clear()
  }

  /** The validators that sent a message about the current ledger or a later ledger within the last `ms`. */
  heardWithin(ms: number): PublicKey[] {
    const sinceMs = performance.now() - ms
    return [...this.#lastHeard].filter(([, atMs]) => atMs > sinceMs).map(([validator]) => validator)
  }

  /**
   * Checks a gossip message and queues it for the core. Messages about ledgers too far ahead are not relayed, because
   * their duplicates are not tracked.
   */
  receive(bytes: Uint8Array, from: PublicKey): GossipValidation {
    try {
      const message = decodeConsensusMessage(bytes, this.#options.maxGossipBytes)
      switch (message.type) {
        case 'proposal': {
          const { signed } = message.proposal
          const payload = decodeProposalPayload(signed.payload)
          return chargeAuthorOnly(
            signed,
            from,
            this.#ifReadable(payload, this.#onProposal(message.proposal, payload, from))
          )
        }
        case 'vote':
          return chargeAuthorOnly(
            message.vote.signed,
            from,
            this.#onVote(message.vote.signed, message.vote.proposals, from)
          )
        case 'candidate':
          return chargeAuthorOnly(message.candidate.signed, from, this.#onCandidate(message.candidate))
        case 'attestation':
          return chargeAuthorOnly(message.signed, from, this.#onAttestation(message.signed, from))
        case 'approvals':
          return chargeAuthorOnly(message.signed, from, this.#onApprovals(message.signed))
        case 'evidence':
          return this.#onEvidence(message.first, message.second)
      }
    } catch (error) {
      if (!(error instanceof CodecError)) throw error
      this.#options.log.debug(`message from ${from} refused: ${error.message}`)
      return 'reject'
    }
  }

  /**
   * Does not relay a message that needs a newer wire version than the one in force, since older peers could not read
   * it. It may still be valid for the next ledger.
   */
  #ifReadable(
    payload: Pick<ProposalPayload, 'result' | 'slow' | 'approvalLists' | 'salt'>,
    validation: GossipValidation
  ): GossipValidation {
    if (validation === 'reject') return validation
    if (payload.approvalLists !== undefined && this.#options.core.wire < WIRE.approvalLists) return 'ignore'
    return wireNeededBy(payload) > this.#options.core.wire ? 'ignore' : validation
  }

  #onProposal(message: ProposalMessage, payload: ProposalPayload, from: PublicKey): GossipValidation {
    const { seq } = payload
    const { key } = message.signed
    if (!this.#options.core.members.has(key) || key === this.#options.self || seq < this.#options.core.tip.seq)
      return 'ignore'
    this.#noteHeard(seq, key, from)
    if (this.#isTooEarly(seq, key)) return 'ignore'
    const hash = proposalHashOf(message.signed)
    const { pool } = this.#options
    const name = `proposal ${hash}`
    const isValid = (): boolean => isSignatureValid(SIGNING_DOMAINS.proposal, message.signed)
    if (pool.whole(hash) !== undefined) return this.#heardAgain(seq, key, name, isValid)
    if (pool.isFull(seq, key, hash)) return 'ignore'
    openProposal(message, this.#options.networkId, payload)
    if (seq > this.#options.core.seq + 1) {
      this.#options.onBehind(seq, key)
      return 'ignore'
    }
    const isLarge = message.parts.length < partNamesOf(payload).length || message.parts.some(isLargePart)
    if (isLarge && !this.#heard.has(seq, name)) this.#options.push({ type: 'announcement', validator: key, seq })
    void pool.take(message, payload, [from]).then((proposal) => {
      if (proposal !== null) this.#options.push({ type: 'proposal', proposal })
    })
    // A first copy is not charged to its sender, because users decide its size. A repeat may bring missing parts.
    if (this.#heard.has(seq, name)) return this.#heardAgain(seq, key, name, isValid)
    this.#heard.add(seq, name, null)
    return 'uncharged'
  }

  /**
   * Handles a repeated message, which shows that its validator is still waiting. If the validator is ahead, catching up
   * is retried. The message is also relayed at intervals, in case another validator missed it.
   *
   * @param isValid checks the whole message, because peers would blame this node for relaying a tampered copy
   */
  #heardAgain(seq: number, validator: PublicKey, name: string, isValid: () => boolean): GossipValidation {
    if (seq > this.#options.core.seq) this.#options.onBehind(seq, validator)
    if (!this.#relaysGossip() || !this.#heard.isDue(seq, name)) return 'ignore'
    if (!isValid()) return 'reject'
    this.#heard.noteRelayed(seq, name)
    return 'accept'
  }

  /** Only direct messages show that a validator is alive. A relayed message may be stale. */
  #noteHeard(seq: number, validator: PublicKey, from: PublicKey): void {
    if (from === validator && seq >= this.#options.core.seq) this.#lastHeard.set(validator, performance.now())
  }

  #relaysGossip(): boolean {
    return this.#options.relaysGossip?.() ?? false
  }

  #onAttestation(signed: Signed, from: PublicKey): GossipValidation {
    const { core, self, isFull, push } = this.#options
    const { networkId, seq, lcl, result } = decodeAttestationPayload(signed.payload)
    const validator = signed.key
    if (networkId !== this.#options.networkId) return 'reject'
    if (!core.members.has(validator) || validator === self || seq < core.seq || seq > core.seq + 1) return 'ignore'
    this.#noteHeard(seq, validator, from)
    const name = `attestation ${validator}`
    if (this.#heard.has(seq, name) || isFull()) return 'ignore'
    // If the author sent it directly, the authenticated connection is proof enough, because attestations are never put
    // into a certificate. An attestation whose signature was not checked is not relayed.
    const isUnchecked = from === validator && !this.#relaysGossip()
    if (!isUnchecked && !isSignatureValid(SIGNING_DOMAINS.attestation, signed)) return 'reject'
    this.#heard.add(seq, name, null)
    push({ type: 'attestation', attestation: { validator, seq, lcl, result } })
    return isUnchecked ? 'ignore' : this.#ifReadable({ result }, 'accept')
  }

  #onApprovals(signed: Signed): GossipValidation {
    const { core, self, pool } = this.#options
    if (core.wire < WIRE.approvalLists || !core.members.has(signed.key) || signed.key === self) return 'ignore'
    // A Byzantine validator can sign any number of newer lists, so only one per validator and ledger is relayed.
    const name = `approvals ${signed.key}`
    if (!pool.approvalBook.add(signed) || this.#heard.has(core.seq, name)) return 'ignore'
    this.#heard.add(core.seq, name, null)
    return 'accept'
  }

  #onVote(signed: Signed, hint: Hash[], from: PublicKey): GossipValidation {
    const { networkId, self } = this.#options
    const payload = decodeVotePayload(signed.payload)
    if (payload.networkId !== networkId) return 'reject'
    const { core } = this.#options
    const { seq, round, kind, hash } = payload
    if (!core.members.has(signed.key) || signed.key === self) return 'ignore'
    this.#noteHeard(seq, signed.key, from)
    if (this.#isTooEarly(seq, signed.key)) return 'ignore'
    const step = `${kind} ${round} ${signed.key}`
    const isValid = (): boolean => isSignatureValid(SIGNING_DOMAINS.vote, signed)
    const first = this.#heard.get(seq, `${step} true`) ?? this.#heard.get(seq, `${step} false`)
    const conflicts = first !== null && Buffer.compare(first.payload, signed.payload) !== 0
    // The pair is not gossiped, because the message `evidence` holds only proposals.
    if (conflicts && this.evidence.wants({ validator: signed.key, kind: 'vote', seq })) {
      if (!isValid()) return 'reject'
      this.evidence.keep('vote', seq, [first, signed])
    }
    // This node has no use for the vote. A relaying node still takes surplus prevotes, since others may need them.
    if (seq < core.seq || (kind === 'prevote' && core.hasPrevoteQuorum(seq, round) && !this.#relaysGossip())) {
      // The signature is unchecked, so the vote counts only if it came directly from its validator.
      if (from === signed.key) this.#noteLateVote(from)
      return 'ignore'
    }
    // The hint lists the proposals of the ledger that was voted for. It is unsigned and a relay could alter it, so it
    // counts only when it comes directly from the validator.
    const proposals = from === signed.key ? hint : []
    const name = `${step} ${proposals.length > 0}`
    if (this.#heard.has(seq, name)) {
      const isSame = this.#heard.isSame(seq, name, signed.signature)
      return isSame ? this.#heardAgain(seq, signed.key, name, isValid) : 'ignore'
    }
    if (this.#options.isFull()) return 'ignore'
    if (!isValid()) return 'reject'
    const isNear = this.#isNear(seq, round)
    if (isNear) this.#heard.add(seq, name, signed)
    const vote: Vote = { validator: signed.key, seq, round, kind, hash, signature: signed.signature, proposals }
    this.#options.push({ type: 'vote', vote })
    return isNear ? 'accept' : 'ignore'
  }

  #noteLateVote(validator: PublicKey): void {
    const name = `late vote ${validator}`
    if (this.#heard.has(this.#options.core.seq, name) || this.#options.isFull()) return
    this.#heard.add(this.#options.core.seq, name, null)
    this.#options.push({ type: 'late-vote', validator })
  }

  #onCandidate({ signed, prevotes: parsePrevotes }: ParsedCandidate): GossipValidation {
    const { networkId, self, core } = this.#options
    const payload = decodeCandidatePayload(signed.payload)
    if (payload.networkId !== networkId) return 'reject'
    if (!this.#options.core.members.has(signed.key) || signed.key === self || payload.seq < this.#options.core.seq)
      return 'ignore'
    const { seq, round, hash, proposals } = payload
    // A candidate's prevotes may cost a hundred signature checks, so each validator gets one candidate per round.
    const name = `candidate ${round} ${signed.key}`
    const coordinator = core.unl[(seq + round) % core.unl.length]
    if (round < 1 || (signed.key !== coordinator && payload.validRound === null)) return 'ignore'
    if (this.#heard.has(seq, name)) {
      const isValid = (): boolean =>
        isSignatureValid(SIGNING_DOMAINS.candidate, signed) && this.#readPrevotes(payload, parsePrevotes) !== 'wrong'
      const isSame = this.#heard.isSame(seq, name, signed.signature)
      return isSame ? this.#heardAgain(seq, signed.key, name, isValid) : 'ignore'
    }
    if (this.#options.isFull()) return 'ignore'
    if (!isSignatureValid(SIGNING_DOMAINS.candidate, signed)) return 'reject'
    if (seq > this.#options.core.seq + 1) {
      this.#options.onBehind(seq, signed.key)
      return 'ignore'
    }
    if (!this.#isNear(seq, round)) return 'ignore'
    // The next ledger may have another UNL, so these prevotes cannot be checked yet. The candidate will be resent.
    if (seq > core.seq && parsePrevotes !== null) return 'ignore'
    // A candidate from another validator than the coordinator is a nomination, and only the coordinator needs its
    // prevotes. Other nodes skip the check, and then do not relay it.
    const isUnchecked = signed.key !== coordinator && self !== coordinator && !this.#relaysGossip()
    const prevotes = isUnchecked ? null : this.#readPrevotes(payload, parsePrevotes)
    if (prevotes === 'wrong') return 'reject'
    this.#heard.add(seq, name, signed)
    this.#options.push({
      type: 'candidate',
      candidate: { validator: signed.key, seq, round, hash, proposals, prevotes }
    })
    return isUnchecked ? 'ignore' : 'accept'
  }

  #readPrevotes({ seq, validRound }: CandidatePayload, parse: ParsedCandidate['prevotes']): VoteSet | null | 'wrong' {
    const prevotes = parse === null ? null : parse(this.#options.core.unl)
    // A relay could strip the prevotes, which would make locked validators vote against the candidate.
    if ((prevotes?.round ?? null) !== validRound) return 'wrong'
    return prevotes === null || this.#arePrevotesValid(prevotes, seq) ? prevotes : 'wrong'
  }

  /** While catching up, further proof that the validator is ahead is not worth a signature check. */
  #isTooEarly(seq: number, validator: PublicKey): boolean {
    return seq > this.#options.core.seq + 1 && this.#options.isCatchingUpWith?.(validator) === true
  }

  /** True for the rounds that the core keeps. Messages further ahead have to be resent. */
  #isNear(seq: number, round: number): boolean {
    if (seq === this.#options.core.seq) return Math.abs(round - this.#options.core.round) <= NEAR_ROUNDS
    return seq === this.#options.core.seq + 1 && round < NEAR_ROUNDS
  }

  #arePrevotesValid({ seq, round, hash, signatures }: VoteSet, expectedSeq: number): boolean {
    const signers = new Set(signatures.map(({ validator }) => validator))
    if (seq !== expectedSeq || signers.size !== signatures.length || signers.size < this.#options.core.quorum)
      return false
    const payload = voteBytes(this.#options.networkId, { seq, round, kind: 'prevote', hash })
    const bytes = signingBytes(SIGNING_DOMAINS.vote, payload)
    return signatures.every(
      ({ validator, signature }) =>
        this.#options.core.members.has(validator) && verifySignature(validator, bytes, signature)
    )
  }

  #onEvidence(first: Signed, second: Signed): GossipValidation {
    const a = decodeProposalPayload(first.payload)
    const b = decodeProposalPayload(second.payload)
    const { networkId, core } = this.#options
    if (first.key !== second.key || a.seq !== b.seq || a.networkId !== networkId || b.networkId !== networkId) {
      return 'reject'
    }
    if (proposalHashOf(first) === proposalHashOf(second)) return 'reject'
    // After a recovery or a restore, an honest validator proposes for the same seq on another parent.
    if (a.lcl !== b.lcl || Math.abs(a.seq - core.seq) > EVIDENCE_LEDGERS || !core.members.has(first.key))
      return 'ignore'
    if (!this.evidence.wants({ validator: first.key, kind: 'proposal', seq: a.seq })) return 'ignore'
    const domain = SIGNING_DOMAINS.proposal
    if (!isSignatureValid(domain, first) || !isSignatureValid(domain, second)) return 'reject'
    this.evidence.keep('proposal', a.seq, [first, second])
    return this.#ifReadable(a, this.#ifReadable(b, 'accept'))
  }
}

/** A peer is not charged for valid messages that it only relays. */
function chargeAuthorOnly({ key }: Signed, from: PublicKey, validation: GossipValidation): GossipValidation {
  return validation === 'accept' && key !== from ? 'uncharged' : validation
}
