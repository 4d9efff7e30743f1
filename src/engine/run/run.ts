/**
 * A `Run` is this node's local outcome of executing one ledger. These pure functions build the contract's input from a
 * ledger, build a run from the contract's outcome, decide which ledgers need no execution, and compare a local result
 * with the agreed one.
 */

import { configHashOf, EMPTY_OUTPUTS_ROOT, hasWork, outputsRootOf } from '../../base/codec/index.ts'
import { ledgerSecretOf } from '../../base/codec/ledger-secret.ts'
import type {
  AgreedResult,
  ConsensusConfig,
  ExecutionResult,
  Hash,
  Ledger,
  LedgerHeader,
  UserOutput
} from '../../base/model/index.ts'
import { WIRE, wireOf } from '../../base/model/wire.ts'
import { isOnTrial } from '../../consensus/trial.ts'
import type { Execution, ExecutionOutcome } from '../../contract/index.ts'
import { orderOf, recordAnswers, stoppedIn, usersOf } from './ledger-requests.ts'

/** A ledger's outcome on this node. The next ledger says whether the network agrees. */
export interface Run {
  ledger: Ledger
  result: ExecutionResult
  outputs: UserOutput[]
  localOutputs?: ExecutionOutcome['localOutputs'] | undefined
  /** Why the execution failed, in words for users. */
  reason: string | null
  /** True for a ledger that does not start the contract. */
  isSkipped: boolean
  /** Its adapted server has started on this node alone, so the result is expected to differ. */
  hasOwnServer?: true
  /** It ran before the node started, and so does not show that the contract works with today's settings. */
  isResumed?: true
  /** The run was read back after a restart, when the next ledger had discarded its outputs. */
  lacksOutputs?: true
  sqliteVersion?: string | undefined
  costs?: ExecutionOutcome['costs']
  jobs?: ExecutionOutcome['jobs']
  party?: ExecutionOutcome['party']
}

export function skippedRun(ledger: Ledger): Run {
  return { ledger, result: unchanged(ledger, 'ok'), outputs: [], reason: null, isSkipped: true }
}

export function failedRun(ledger: Ledger, reason: string): Run {
  return { ledger, result: unchanged(ledger, 'failed'), outputs: [], reason, isSkipped: false }
}

function unchanged({ header }: Ledger, status: ExecutionResult['status']): ExecutionResult {
  const { stateRoot, configHash } = header.result
  return { status, stateRoot, outputsRoot: EMPTY_OUTPUTS_ROOT, configHash }
}

/**
 * Adds the report of which request was running when the execution failed, and of how fast requests ran. Consensus needs
 * it to isolate a bad request (protocols/retries.md).
 */
export function withReport(run: Run, outcome: ExecutionOutcome): Run {
  const { report, costs, jobs, party } = outcome
  return {
    ...run,
    ...(report && { result: { ...run.result, report }, costs }),
    ...(jobs && { jobs }),
    ...(party && { party })
  }
}

/** The run of a successful execution that has left the state with this root. */
export function completedRun(ledger: Ledger, agreed: ConsensusConfig, outcome: ExecutionOutcome, stateRoot: Hash): Run {
  const { status, config, localOutputs, sqliteVersion } = outcome
  const outputs = recordAnswers(ledger, agreed, outcome.outputs)
  const effects = {
    status,
    stateRoot,
    outputsRoot: outputsRootOf(outputs),
    configHash: ledger.header.result.configHash
  }
  const result = config === undefined ? effects : { ...effects, configHash: configHashOf(config), config }
  return { ledger, result, outputs, localOutputs, reason: null, isSkipped: false, sqliteVersion }
}

/**
 * Decides whether a ledger is skipped, which means that the contract does not run for it. An empty ledger after a
 * ledger with inputs exists only to agree on their result, so an `fdlist` contract skips it. A `hotpocket` contract may
 * count ledgers, and runs for each one after the genesis. The trial ledger of a new program always runs.
 *
 * @returns null if the answer depends on the previous ledger, and `headerOf` lacks it
 */
export async function findSkipped(
  { header, config }: Pick<Ledger, 'header' | 'config'>,
  agreed: ConsensusConfig,
  headerOf: (seq: number) => Promise<LedgerHeader | null>
): Promise<boolean | null> {
  if (hasWork(header) || isOnTrial(config)) return false
  if (header.seq === 0) return true
  if (agreed.interface === 'hotpocket') return false
  const previous = await headerOf(header.seq - 1)
  return previous && hasWork(previous)
}

/** Like `findSkipped`, for a ledger that is to be executed. */
export async function isSkipped(...[ledger, ...rest]: Parameters<typeof findSkipped>): Promise<boolean> {
  const found = await findSkipped(ledger, ...rest)
  if (found !== null) return found
  throw new Error(`ledger ${ledger.header.seq - 1}, before the one to execute, is not in the ledger store`)
}

/** What is compared with an agreed result. The config is not, because the agreeing ledger may put a newer one in force. */
type Outcome = Pick<ExecutionResult, 'status' | 'stateRoot' | 'outputsRoot'>

export function isSame(own: Outcome, agreed: AgreedResult): boolean {
  return own.status === agreed.status && own.stateRoot === agreed.stateRoot && own.outputsRoot === agreed.outputsRoot
}

/** True if the execution left the agreed state, whatever it wrote to its users. */
function hasAgreedState(own: Outcome, agreed: AgreedResult): boolean {
  const counts = agreed.status === 'ok' || agreed.status === 'state-only'
  return counts && own.status === 'ok' && own.stateRoot === agreed.stateRoot
}

/** True if nothing that the ledger agrees on contradicts this result. */
export function isConfirmed(own: Outcome, agreed: AgreedResult): boolean {
  return agreed.status === 'state-only' ? hasAgreedState(own, agreed) : isSame(own, agreed)
}

/** True if the node may commit this result. Under `hotpocket`, the state counts apart from the outputs. */
export function mayCommit(
  own: Outcome,
  agreed: AgreedResult,
  config: Pick<ConsensusConfig, 'interface'> | undefined
): boolean {
  return isSame(own, agreed) || (config?.interface === 'hotpocket' && hasAgreedState(own, agreed))
}

export function describeResult({ status, stateRoot, outputsRoot }: AgreedResult): string {
  return `${status}, state ${stateRoot.slice(0, 8)}, outputs ${outputsRoot.slice(0, 8)}`
}

/** A ledger as the contract sees it: every user, with the inputs in the ledger's order. */
export function executionOf(ledger: Ledger, config: ConsensusConfig): Execution {
  const { seq, timeMs } = ledger.header
  const stopped = stoppedIn(ledger)
  const order = orderOf(ledger, config)
  const secret = ledgerSecretOf(ledger.header)
  const users = usersOf(ledger, config)
  const idleFailed = followsIdleFailure(ledger, config) || undefined
  return { seq, lcl: ledger.hash, secret, timeMs, unl: config.unl, users, config, stopped, order, idleFailed }
}

/**
 * Only the library of release 0.5 needs this hint: its jobs get no ticks, so one that crashes would fail every idle ledger.
 * The previous ledger had no inputs either, or this one would be skipped. A ledger with a new config does
 * not count, because the failure may have been that of another program.
 */
function followsIdleFailure({ header, config: newConfig }: Ledger, config: ConsensusConfig): boolean {
  const isDiscarded = header.result.status === 'failed' || header.result.status === 'void'
  return isDiscarded && !hasWork(header) && newConfig === null && wireOf(config) >= WIRE.idleFailures
}
