/**
 * Builds the recovery ledger for `hp-p2p recover` (see recover.ts). Each ledger records the result of executing the one
 * before it, so the recovery must choose the result of the survivor's last ledger. It must not contradict what users
 * may have been told, so it is refused if this node lacks that result, or if its journal shows a newer ledger or a
 * state that this node does not have.
 */

import type { Certificate, ConsensusConfig, ExecutionResult, Ledger, PublicKey } from '../../base/model/index.ts'
import { NodeError } from '../../base/util/node-error.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { readVotes } from '../../engine/replication/stopped.ts'
import { failedRun, isSkipped, skippedRun } from '../../engine/run/run.ts'
import {
  ATTEMPTS_MAX,
  buildRecovery,
  type LedgerLink,
  type LedgerStore,
  type RecoveredResult,
  readConfig,
  readToExecute
} from '../../storage/ledger/index.ts'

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
  const before = await readConfig(ledgers, agreed.configHash)
  const { newestSeq, locked } = await readVotes(dir, last, before)
  if (newestSeq > seq + 1) {
    throw new NodeError(
      `the ledgers here end with ${seq}, but its journal shows that this validator had ledger ${newestSeq - 1}: recover on a survivor that has it; if none has, give it up with \`hp-p2p forget-votes ${shellWord(dir)}\``
    )
  }
  const own = await findResult(ledgers, seq, before)
  if (own === null) {
    throw new NodeError(
      `ledger ${seq}, the last one here, has not been executed on this node, and a recovery must keep its result: run the node until \`hp-p2p status\` shows that execution, stop it and try again, or recover on another survivor`
    )
  }
  const result = locked === null ? own : chooseResult(dir, last, own, locked)
  return { ...buildRecovery(last, before, result, unl), before, isLocked: locked !== null }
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

/**
 * A lock shows which result most validators had, and users may have been told that one. A result of this node alone
 * would take back their answers, or give effect to inputs that were reported as void.
 */
function chooseResult(dir: string, last: LedgerLink, own: RecoveredResult, locked: RecoveredResult): RecoveredResult {
  const { seq, result: agreed } = last.header
  if (locked.stateRoot === own.stateRoot || locked.stateRoot === agreed.stateRoot) return locked
  throw new NodeError(
    `most validators had the state ${locked.stateRoot} after ledger ${seq}, as this validator's journal shows, and users may have been answered from it; this node has ${own.stateRoot}: recover on a survivor that has that state; if none has, give it up with \`hp-p2p forget-votes ${shellWord(dir)}\``
  )
}
