/**
 * Reads from a stopped validator's journal how it voted on the ledger after its last stored one. `hp-p2p recover` needs
 * this, because the lost validators may have closed that ledger and answered users from it. If this validator was
 * locked on a set of proposals, the result that they agree on is recomputed here (see recovery-plan.ts).
 */

import { readFile } from 'node:fs/promises'
import {
  bytesToHex,
  CodecError,
  decodeProposalMessage,
  decodeProposalPayload,
  HASH_BYTES,
  proposalHashOf
} from '../../../base/codec/index.ts'
import type { ConsensusConfig, Hash, Proposal } from '../../../base/model/index.ts'
import { ifThere } from '../../../base/util/files.ts'
import { NodeError } from '../../../base/util/node-error.ts'
import { shellWord } from '../../../base/util/shell-word.ts'
import { contractPaths } from '../../../config/index.ts'
import { closeLedger, tipOf } from '../../../consensus/close-ledger.ts'
import type { LedgerLink, RecoveredResult } from '../../../storage/ledger/index.ts'
import { JournalError, type JournalRecord, parseJournal } from '../driver/journal-format.ts'
import { seqOfRecord } from '../driver/journaled.ts'

export interface LastVotes {
  /** The highest ledger that the validator has worked on; 0 without a journal. */
  newestSeq: number
  /** The result in the next ledger, if the validator is locked on one or has pledged one. */
  locked: RecoveredResult | null
}

/**
 * @param config the config in force after `last`
 * @throws NodeError if the journal is damaged
 */
export async function readVotes(dir: string, last: LedgerLink, config: ConsensusConfig): Promise<LastVotes> {
  const bytes = await ifThere(readFile(contractPaths(dir).journal))
  if (bytes === null) return { newestSeq: 0, locked: null }
  try {
    const { records, isEndDamaged } = parseJournal(bytes)
    if (isEndDamaged || (records.length === 0 && bytes.length > 0)) throw new JournalError()
    const newestSeq = records.reduce((newest, record) => Math.max(newest, seqOfRecord(record)), 0)
    return { newestSeq, locked: findLocked(records, last, config) }
  } catch (error) {
    if (!(error instanceof JournalError || error instanceof CodecError)) throw error
    throw new NodeError(
      `the journal (hist/journal) is damaged, so it cannot show whether this validator had later ledgers or another result: recover on another survivor; if none has ledger ${last.header.seq}, discard the journal with \`hp-p2p forget-votes ${shellWord(dir)}\``
    )
  }
}

function findLocked(records: JournalRecord[], last: LedgerLink, config: ConsensusConfig): RecoveredResult | null {
  const lock = records.findLast((record) => record.lock?.seq === last.header.seq + 1)?.lock
  if (lock === undefined) return null
  const known = readProposals(records)
  const proposals = lock.proposals.map((hash) => {
    const proposal = known.get(bytesToHex(hash, HASH_BYTES))
    if (proposal === undefined) throw new JournalError()
    return proposal
  })
  // All validators may have lost and replaced the ledger that the lock builds on.
  if (proposals.some(({ lcl }) => lcl !== last.hash)) return null
  const next = closeLedger(tipOf({ ...last, users: [], inputs: [], config: null }), proposals, config)
  const { status, stateRoot, outputsRoot } = next.header.result
  return { status, stateRoot, outputsRoot, ...(next.config !== null && { config: next.config }) }
}

/** Users, inputs and approvals are left out. They have no bearing on the result, and the recovery abandons them. */
function readProposals(records: JournalRecord[]): Map<Hash, Proposal> {
  const proposals = new Map<Hash, Proposal>()
  for (const record of records) {
    const bytes = record.proposal ?? record.content
    if (bytes === undefined) continue
    const { signed } = decodeProposalMessage(bytes)
    const { seq, lcl, timeMs, result } = decodeProposalPayload(signed.payload)
    const hash = proposalHashOf(signed)
    proposals.set(hash, { hash, validator: signed.key, seq, lcl, timeMs, result, users: [], inputs: [], approvals: [] })
  }
  return proposals
}
