/** What `ContractRunner` passes to a contract interface (`fdlist`, `resident` or `hotpocket`), and gets back. */

import type { PartyLine } from '../party-line/party-line.ts'
import type { StartSpec } from '../start/types.ts'
import type { Execution, ExecutionOutcome, RunnerOptions } from '../types.ts'
import type { RequestClock } from './marks.ts'
import type { Supervisor } from './supervisor.ts'
import type { RunTools } from './tools.ts'

/** What an interface gets for one execution. */
export interface RunContext {
  options: RunnerOptions
  tools: RunTools
  /** The start as the operator has set it up. An interface adapts it. */
  spec: StartSpec
  execution: Execution
  supervisor: Supervisor
  partyLine: PartyLine
  /** Null where requests have no budget. */
  clock: RequestClock | null
  /** Whether an earlier execution has sent a message. */
  hasUsedPartyLine: boolean
  /** The contract runs, and its party line takes messages from now on. */
  onStarted: () => void
}

/** The part of an outcome that depends on the interface. An execution with a `reason` has failed. */
export type RunResult = Pick<
  ExecutionOutcome,
  | 'exitCode'
  | 'signal'
  | 'reason'
  | 'outputs'
  | 'localOutputs'
  | 'following'
  | 'config'
  | 'written'
  | 'sqliteVersion'
  | 'undo'
>
