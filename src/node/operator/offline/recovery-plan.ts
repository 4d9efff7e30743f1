import { readFile } from 'node:fs/promises'
import { shellWord } from '../../../base/shell-word.js'
import { errorCodeOf } from '../../../base/thrown.js'
import { CodecError } from '../../../codec/index.js'
import { contractPaths } from '../../../config/index.js'
import { ATTEMPTS_MAX, buildRecovery, type LedgerStore } from '../../../ledger/index.js'
import type { Certificate, ConsensusConfig, ExecutionResult, Ledger, PublicKey } from '../../../model/index.js'
import { JournalError, parseJournal } from '../../driver/journal-format.js'
import { seqOfRecord } from '../../driver/journaled.js'
import { readConfig, readToExecute } from '../../driver/read-chain.js'
import { NodeError } from '../../errors.js'
import { failedRun, isSkipped, skippedRun } from '../../execution/run.js'

/** The recovery that a survivor can make from its last ledger. */
export interface Plan {
  ledger: Ledger
  certificate: Certificate
  /** The config that the recovery replaces. */
  before: ConsensusConfig
  /** This validator is locked on a next ledger or has pledged one. The lost validators may have closed it. */
  isLocked: boolean
}

/** Builds the recovery, and changes nothing. @throws NodeError with what the operator must do first */
export async function planRecovery(dir: string, ledgers: LedgerStore, unl: readonly PublicKey[]): Promise<Plan> {
  const last = ledgers.tipLink()
  const { seq, result: agreed } = last.header
  const { newestSeq, isLocked } = await readVotes(dir, seq + 1)
  if (newestSeq > seq + 1) {
    throw new NodeError(
      `the ledgers here end with ${seq}, but its journal shows that this validator had ledger ${newestSeq - 1}: recover on a survivor that has it; if none has, give it up with \`hp-p2p forget-votes ${shellWord(dir)}\``
    )
  }
  const before = await readConfig(ledgers, agreed.configHash)
  const result = await findResult(ledgers, seq, before)
  if (result === null) {
    throw new NodeError(
      `ledger ${seq}, the last one here, has not been executed on this node, and a recovery must keep its result: run the node until \`hp-p2p status\` shows that execution, stop it and try again, or recover on another survivor`
    )
  }
  return { ...buildRecovery(last, before, result, unl), before, isLocked }
}

/** Returns the result that this node would have proposed for the next ledger, or null if it has none. */
async function findResult(
  ledgers: LedgerStore,
  seq: number,
  config: ConsensusConfig
): Promise<Omit<ExecutionResult, 'configHash'> | null> {
  const ledger = await readToExecute(ledgers, seq)
  if (ledger === null) return null
  if (await isSkipped(ledger, config, (before) => ledgers.header(before))) return skippedRun(ledger).result
  const { result, attempts } = await ledgers.executions.get(seq, ledger.hash)
  return result ?? (attempts >= ATTEMPTS_MAX ? failedRun(ledger, 'the node died in each attempt').result : null)
}

/** A missing or damaged journal tells nothing. The node's next start deals with that. */
async function readVotes(dir: string, nextSeq: number): Promise<{ newestSeq: number; isLocked: boolean }> {
  try {
    const { records } = parseJournal(await readFile(contractPaths(dir).journal))
    return {
      newestSeq: records.reduce((newest, record) => Math.max(newest, seqOfRecord(record)), 0),
      isLocked: records.some(({ lock }) => lock?.seq === nextSeq)
    }
  } catch (error) {
    const isUnreadable = error instanceof JournalError || error instanceof CodecError
    if (!isUnreadable && errorCodeOf(error) !== 'ENOENT') throw error
    return { newestSeq: 0, isLocked: false }
  }
}
