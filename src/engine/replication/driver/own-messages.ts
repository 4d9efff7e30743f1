/**
 * Creates this validator's consensus messages for the ledger being decided. Each is signed, added to the journal
 * (except a candidate), and kept for resending until the ledger closes. `Effects` flushes the journal and sends them.
 */

import {
  encodeAttestationPayload,
  encodeCandidatePayload,
  encodeConsensusMessage,
  SIGNING_DOMAINS,
  signPayload,
  voteBytes
} from '../../../base/codec/index.ts'
import type { Hash, PublicKey } from '../../../base/model/index.ts'
import type { ConsensusEffect, ConsensusEvent, Lock } from '../../../consensus/events.ts'
import type { ConsensusDriverOptions } from './driver-options.ts'
import { addLock, addProposal, addVote, type OwnVote, type Restored } from './journaled.ts'
import type { OwnProposal, ProposalDraft } from './proposal-pool.ts'

type Effect<Type> = Extract<ConsensusEffect, { type: Type }>

type OwnMessagesOptions = Pick<ConsensusDriverOptions, 'networkId' | 'signer' | 'journal' | 'pool'>

/** A signed message, as peers get it and as this node's core does. Neither may get it before the journal is flushed. */
export interface OwnMessage {
  bytes: Uint8Array
  event: ConsensusEvent
}

export class OwnMessages {
  readonly #options: OwnMessagesOptions
  /** The records of the newest ledger that the journal held at the start. */
  readonly #newest: Restored['newest']
  #attestation: Uint8Array | null
  #proposal: OwnProposal | null = null
  /** The votes that still bind this validator. */
  #votes: OwnVote[]
  /** The lock of the last precommit for a ledger, or else the pledge. */
  #lock: Lock | null
  #candidate: { round: number; bytes: Uint8Array } | null = null
  #inJournal = new Set<Hash>()

  /** @param round the round in which the core has resumed */
  constructor(options: OwnMessagesOptions, restored: Restored | null, round: number) {
    this.#options = options
    this.#newest = restored?.newest ?? { seq: 0, records: [] }
    this.#attestation = restored?.attestation ?? null
    this.#lock = restored?.journaled.lock ?? null
    this.#votes = restored?.votes ?? []
    this.#forgetVotes(round)
    const proposal = restored?.journaled.proposal
    const whole = proposal && options.pool.whole(proposal.hash)
    if (proposal && whole) this.#proposal = { proposal, whole, gossip: options.pool.forGossip(whole) }
  }

  /** True for the proposals of the journal's lock. A compaction writes them again, also after a pledge is released. */
  isInLock(proposal: Hash): boolean {
    return this.#lock?.ledger.header.proposals.includes(proposal) ?? false
  }

  /** The votes, which the core has to count again after a restart. */
  events(): ConsensusEvent[] {
    return this.#votes.map(({ vote }) => ({ type: 'vote', vote }))
  }

  attest({ seq, lcl, result }: Effect<'attest'>): OwnMessage {
    const { networkId, signer, journal } = this.#options
    const payload = encodeAttestationPayload({ networkId, seq, lcl, result })
    journal.add({ attestation: payload })
    this.#attestation = payload
    const signed = signPayload(SIGNING_DOMAINS.attestation, payload, signer)
    return {
      bytes: encodeConsensusMessage({ type: 'attestation', signed }),
      event: { type: 'attestation', attestation: { validator: signed.key, seq, lcl, result } }
    }
  }

  propose(draft: ProposalDraft): OwnMessage {
    const own = this.#options.pool.create(draft)
    this.#journalProposal(own)
    this.#proposal = own
    return { bytes: encodeProposal(own), event: { type: 'proposal', proposal: own.proposal } }
  }

  vote({ seq, round, kind, hash, proposals, lock, unl }: Effect<'vote'>): OwnMessage {
    const { networkId, signer, journal, pool } = this.#options
    this.#forgetVotes(round)
    if (journal.isLong) this.#compactJournal(seq, unl)
    if (lock !== null) addLock(journal, lock, pool, this.#inJournal, unl)
    this.#lock = lock ?? this.#lock
    const signed = signPayload(SIGNING_DOMAINS.vote, voteBytes(networkId, { seq, round, kind, hash }), signer)
    const vote = { validator: signed.key, seq, round, kind, hash, signature: signed.signature, proposals }
    const own = { vote, signed }
    addVote(journal, own)
    this.#votes.push(own)
    return { bytes: encodeVote(own), event: { type: 'vote', vote } }
  }

  /** A candidate is not journaled, because two candidates of one coordinator cannot harm safety. */
  nominate({ seq, round, hash, proposals, prevotes, unl }: Effect<'candidate'>): OwnMessage {
    const { networkId, signer } = this.#options
    const validRound = prevotes?.round ?? null
    const payload = encodeCandidatePayload({ networkId, seq, round, hash, proposals, validRound })
    const signed = signPayload(SIGNING_DOMAINS.candidate, payload, signer)
    const bytes = encodeConsensusMessage({ type: 'candidate', candidate: { signed, prevotes } }, unl)
    this.#candidate = { round, bytes }
    const candidate = { validator: signed.key, seq, round, hash, proposals, prevotes }
    return { bytes, event: { type: 'candidate', candidate } }
  }

  /** Every message that still counts, because gossip may have lost it. */
  *toResend(seq: number, round: number): Generator<Uint8Array> {
    if (this.#proposal?.proposal.seq === seq) {
      this.#options.pool.sendPartsAgain()
      yield encodeProposal(this.#proposal)
    }
    const votes = this.#votes.filter(({ vote }) => vote.seq === seq)
    const lastLock = votes.findLast(isForLock)
    // The precommit of the round before shows that this validator has left it.
    for (const own of votes) if (own.vote.round >= round - 1 || own === lastLock) yield encodeVote(own)
    if (this.#candidate?.round === round) yield this.#candidate.bytes
  }

  /** Ledger `seq` is on disk. */
  async ledgerClosed(seq: number): Promise<void> {
    // The journal's records for later ledgers still bind this validator.
    if (seq >= this.#newest.seq) await this.#options.journal.ledgerClosed()
    this.#attestation = null
    this.#proposal = null
    this.#votes = []
    this.#lock = null
    this.#candidate = null
    this.#inJournal = new Set()
  }

  #journalProposal({ proposal, whole }: OwnProposal): void {
    addProposal(this.#options.journal, 'proposal', whole)
    this.#inJournal.add(proposal.hash)
  }

  /** Forgets the votes of earlier rounds, except the precommit that carries the lock. */
  #forgetVotes(round: number): void {
    const lastLock = this.#votes.findLast(isForLock)
    this.#votes = this.#votes.filter((own) => own.vote.round >= round || own === lastLock)
  }

  /**
   * Rewrites the journal with only the records that still bind. One ledger's records could otherwise grow without
   * limit, because more than n - q Byzantine validators can force any number of rounds.
   */
  #compactJournal(seq: number, unl: readonly PublicKey[]): void {
    const { journal, pool } = this.#options
    journal.replaceOnNextFlush()
    this.#inJournal = new Set()
    if (this.#attestation !== null) journal.add({ attestation: this.#attestation })
    if (this.#proposal !== null) this.#journalProposal(this.#proposal)
    if (this.#lock !== null) addLock(journal, this.#lock, pool, this.#inJournal, unl)
    for (const own of this.#votes) addVote(journal, own)
    if (this.#newest.seq > seq) for (const record of this.#newest.records) journal.add(record)
  }
}

function encodeProposal({ gossip }: OwnProposal): Uint8Array {
  return encodeConsensusMessage({ type: 'proposal', proposal: gossip })
}

function encodeVote({ signed, vote }: OwnVote): Uint8Array {
  return encodeConsensusMessage({ type: 'vote', vote: { signed, proposals: vote.proposals } })
}

function isForLock({ vote }: OwnVote): boolean {
  return vote.kind === 'precommit' && vote.hash !== null
}
