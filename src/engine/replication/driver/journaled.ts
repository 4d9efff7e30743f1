/**
 * Writes this validator's proposals, locks and votes as journal records, and rebuilds its consensus state from them at
 * startup, so that it resumes the undecided ledger without contradicting itself.
 *
 * A lock is the ledger that the validator has precommitted, with the quorum of prevotes that justified it. A pledge is
 * a lock without prevotes: the validator's round-0 prevote for a ledger that may close unanimously, without precommits.
 * Both are stored with their proposals, so that the ledger can be rebuilt even if all validators crash.
 *
 * If the journal does not fit the ledger store, for example because it has votes on ledgers beyond the next one, the
 * result includes reasons to abstain.
 */

import {
  bytesToHex,
  CodecError,
  decodeAttestationPayload,
  decodeProposalMessage,
  decodeProposalPayload,
  decodeVotePayload,
  decodeVoteSet,
  encodeProposalMessage,
  encodeVoteSet,
  HASH_BYTES,
  hexToBytes,
  type ProposalMessage,
  partHashOf,
  type Signed
} from '../../../base/codec/index.ts'
import type { ConsensusConfig, Hash, Proposal, PublicKey, Vote } from '../../../base/model/index.ts'
import type { AbstentionReason } from '../../../consensus/abstention.ts'
import { closeLedger, type LedgerTip } from '../../../consensus/close-ledger.ts'
import type { Journaled, Lock } from '../../../consensus/events.ts'
import { type Journal, JournalError, type JournalRecord } from './journal.ts'
import { openProposal, partNamesOf } from './proposal-parts.ts'
import type { ProposalPool } from './proposal-pool.ts'

/** A vote of this validator, with its form on the wire. */
export interface OwnVote {
  vote: Vote
  signed: Signed
}

/** What this validator has signed, read back from the journal. */
export interface Restored {
  journaled: Journaled
  /** The payload of the own attestation. */
  attestation?: Uint8Array | undefined
  votes: OwnVote[]
  abstentionReasons: AbstentionReason[]
  /** The records of the journal's newest ledger. A compacted journal must keep them. */
  newest: { seq: number; records: JournalRecord[] }
}

/** Adds a proposal to the journal, preceded by the parts that the journal lacks. */
export function addProposal(journal: Journal, kind: 'proposal' | 'content', { signed, parts }: ProposalMessage): void {
  const names = partNamesOf(decodeProposalPayload(signed.payload))
  for (const [index, name] of names.entries()) journal.addPart(name, parts[index] as Uint8Array)
  journal.add({ [kind]: encodeProposalMessage({ signed, parts: [] }) })
}

/** Adds a lock and its missing proposals to the journal, so that the content survives a restart of all validators. */
export function addLock(
  journal: Journal,
  lock: Lock,
  pool: ProposalPool,
  inJournal: Set<Hash>,
  unl: readonly PublicKey[]
): void {
  const proposals = lock.ledger.header.proposals
  for (const hash of proposals) {
    const message = pool.whole(hash)
    if (inJournal.has(hash) || message === undefined) continue
    inJournal.add(hash)
    addProposal(journal, 'content', message)
  }
  journal.add({
    lock: {
      seq: lock.ledger.header.seq,
      round: lock.round,
      hash: hexToBytes(lock.ledger.hash, HASH_BYTES),
      proposals: proposals.map((hash) => hexToBytes(hash, HASH_BYTES)),
      prevotes: lock.prevotes === null ? new Uint8Array(0) : encodeVoteSet(lock.prevotes, unl)
    }
  })
}

export function addVote(journal: Journal, { vote, signed }: OwnVote): void {
  journal.add({
    vote: {
      payload: signed.payload,
      signature: signed.signature,
      proposals: vote.proposals.map((proposal) => hexToBytes(proposal, HASH_BYTES))
    }
  })
}

/**
 * Reads back what this validator has signed for the ledger after `tip`.
 *
 * @param tip the last ledger in the store
 * @param isTipWhole false when a missing or damaged ledger hides which forwarded inputs it took
 * @returns null when nothing in the journal is newer than the tip
 * @throws JournalError for records that this validator cannot have written
 */
export async function restoreJournaled(
  records: JournalRecord[],
  tip: LedgerTip,
  pool: ProposalPool,
  config: ConsensusConfig,
  self: PublicKey,
  isTipWhole = true
): Promise<Restored | null> {
  try {
    return await restoreRecords(records, tip, pool, config, self, isTipWhole)
  } catch (error) {
    if (!(error instanceof CodecError)) throw error
    throw damaged(`it contains a record that is not this validator's (${error.message})`)
  }
}

function damaged(what: string): JournalError {
  return new JournalError(
    `the journal (hist/journal) is damaged: ${what}, so this validator does not know how it has voted: move hist/journal away and start it again; it then abstains for about a minute`
  )
}

async function restoreRecords(
  records: JournalRecord[],
  tip: LedgerTip,
  pool: ProposalPool,
  config: ConsensusConfig,
  self: PublicKey,
  isTipWhole: boolean
): Promise<Restored | null> {
  const seqs = records.map(seqOfRecord)
  const newestSeq = seqs.reduce((newest, of) => Math.max(newest, of), 0)
  if (newestSeq <= tip.seq) return null
  const parts = new Map(records.flatMap(({ part }) => (part === undefined ? [] : [[partHashOf(part), part] as const])))
  const recordsOf = (of: number): JournalRecord[] =>
    records.filter((_, index) => seqs[index] === of).map((record) => withParts(record, parts))
  const newest = { seq: newestSeq, records: recordsOf(newestSeq) }
  const seq = tip.seq + 1
  const lacksLedgers = newestSeq > seq
  const ofSeq = lacksLedgers ? recordsOf(seq) : newest.records
  const current = recordsBuildingOn(tip.hash, ofSeq)
  const abstentionReasons: AbstentionReason[] = []
  if (lacksLedgers) abstentionReasons.push({ cause: 'ledgers-lost', mayVoteFrom: newestSeq + 1 })
  if (current.length < ofSeq.length) abstentionReasons.push({ cause: 'parent-replaced', mayVoteFrom: newestSeq + 1 })
  const proposals = new Map<Hash, Proposal>()
  let own: Proposal | null = null
  const votes: OwnVote[] = []
  let lock: Lock | null = null
  /** The lock read last. It counts only once its precommit follows, which a torn write may have lost. */
  let newLock: Lock | null = null
  let isLockHidden = false
  for (const record of current) {
    const bytes = record.proposal ?? record.content
    if (bytes !== undefined) {
      const message = decodeProposalMessage(bytes)
      const proposal = await pool.take(message, openProposal(message, tip.networkId), [], true)
      if (proposal === null) continue
      proposals.set(proposal.hash, proposal)
      if (record.proposal !== undefined) own = proposal
    } else if (record.vote !== undefined) {
      const own = readVote(record.vote, self)
      votes.push(own)
      if (own.vote.kind === 'precommit' && own.vote.hash === newLock?.ledger.hash) lock = newLock
    } else if (record.lock !== undefined) {
      newLock = readLock(record.lock, tip, proposals, config)
      if (newLock === null && isTipWhole) throw damaged('it holds a lock on a ledger that its proposals do not make')
      isLockHidden ||= newLock === null
      // A pledge needs no vote beside it, because a compaction drops the prevote of round 0.
      if (isPledge(record.lock)) lock = newLock
    }
  }
  const hasPledged = current.some((record) => record.lock !== undefined && isPledge(record.lock))
  if (isLockHidden && (hasPledged || votes.some(({ vote }) => vote.kind === 'precommit' && vote.hash !== null))) {
    // The lock cannot be rebuilt, and without it the validator could vote against a ledger that its own vote has
    // closed. Reporting the journal as one ledger ahead keeps the core from voting on this one.
    return { journaled: { seq: seq + 1, proposal: null, votes: [], lock: null }, votes: [], abstentionReasons, newest }
  }
  const cast = votes.map(({ vote: { round, kind, hash } }) => ({ round, kind, hash }))
  const attestation = current.find((record) => record.attestation !== undefined)?.attestation
  const attested = attestation && decodeAttestationPayload(attestation).result
  return {
    journaled: { seq, attested, proposal: own, votes: cast, lock },
    attestation,
    votes,
    abstentionReasons,
    newest
  }
}

/** Puts the parts that a proposal names into its record. */
function withParts(record: JournalRecord, parts: ReadonlyMap<Hash, Uint8Array>): JournalRecord {
  const bytes = record.proposal ?? record.content
  if (bytes === undefined) return record
  const { signed, parts: brought } = decodeProposalMessage(bytes)
  if (brought.length > 0) return record
  const all = partNamesOf(decodeProposalPayload(signed.payload)).map((name) => {
    const part = parts.get(name)
    if (part === undefined) throw damaged('it lacks a list that a proposal in it names')
    return part
  })
  const whole = encodeProposalMessage({ signed, parts: all })
  return record.proposal === undefined ? { content: whole } : { proposal: whole }
}

/** Keeps the records that build on `lcl`. All validators may have lost and replaced an earlier ledger of that number. */
function recordsBuildingOn(lcl: Hash, records: readonly JournalRecord[]): JournalRecord[] {
  let isOther = false
  return records.filter((record) => {
    const parent = positionOf(record)?.lcl
    if (parent !== undefined) isOther = parent !== lcl
    return !isOther
  })
}

export function seqOfRecord(record: JournalRecord): number {
  if (record.lock !== undefined) return record.lock.seq
  if (record.vote !== undefined) return decodeVotePayload(record.vote.payload).seq
  return positionOf(record)?.seq ?? 0
}

/** Only attestations and proposals name the ledger that they build on. */
function positionOf(record: JournalRecord): { seq: number; lcl: Hash } | null {
  if (record.attestation !== undefined) return decodeAttestationPayload(record.attestation)
  const bytes = record.proposal ?? record.content
  return bytes === undefined ? null : decodeProposalPayload(decodeProposalMessage(bytes).signed.payload)
}

function readVote(record: NonNullable<JournalRecord['vote']>, self: PublicKey): OwnVote {
  const { seq, round, kind, hash } = decodeVotePayload(record.payload)
  const proposals = record.proposals.map((bytes) => bytesToHex(bytes, HASH_BYTES))
  const signed = { payload: record.payload, key: self, signature: record.signature }
  return { signed, vote: { validator: self, seq, round, kind, hash, signature: record.signature, proposals } }
}

function isPledge({ prevotes }: NonNullable<JournalRecord['lock']>): boolean {
  return prevotes.length === 0
}

/** @returns null when its proposals make another ledger on this tip */
function readLock(
  record: NonNullable<JournalRecord['lock']>,
  tip: LedgerTip,
  proposals: Map<Hash, Proposal>,
  config: ConsensusConfig
): Lock | null {
  const content = record.proposals.map((bytes) => {
    const proposal = proposals.get(bytesToHex(bytes, HASH_BYTES))
    if (proposal === undefined) throw damaged('it lacks a proposal that its lock needs')
    return proposal
  })
  const ledger = closeLedger(tip, content, config)
  if (ledger.hash !== bytesToHex(record.hash, HASH_BYTES)) return null
  const prevotes = isPledge(record) ? null : decodeVoteSet(record.prevotes, [...config.unl].sort())
  return { round: record.round, ledger, proposals: content, prevotes }
}
