/** The dependencies of `Executor`. They have a file of their own because `LedgerRuns` needs them too. */

import type { Logger } from 'pino'
import type { LedgerHeader } from '../../../base/model/index.ts'
import type { NodeConfig } from '../../../config/index.ts'
import type { ContractRunner, Execution } from '../../../contract/index.ts'
import type { LedgerStore } from '../../../storage/ledger/index.ts'
import type { StateStore } from '../../../storage/state/index.ts'
import type { GovernanceLayer } from '../../api/engine.ts'
import type { Lifecycle } from '../../lifecycle/lifecycle.ts'
import type { PendingInputs } from '../../mempool/pending-inputs.ts'
import type { CoordinatedRestartOptions } from '../../run/coordinated-restart.ts'
import type { Run } from '../../run/run.ts'
import type { ConsensusDriver } from '../driver/consensus-driver.ts'
import type { Answers } from './answers.ts'
import type { Backlog } from './backlog.ts'
import type { FastForward } from './fast-forward.ts'
import type { StateRepair } from './state-repair.ts'

export type Installed = Pick<Execution, 'program'>

export interface ExecutorOptions extends Pick<CoordinatedRestartOptions, 'networkId' | 'users'> {
  config: NodeConfig
  ledgers: LedgerStore
  state: StateStore
  runner: ContractRunner
  /** Without this part, every ledger runs the original program. */
  programs?: Pick<GovernanceLayer['programs'], 'prepare'>
  trials?: GovernanceLayer['trials']
  backlog: Backlog
  stateRepair: StateRepair
  driver: ConsensusDriver
  /** Measures how long a ledger takes until it is executed and answered. */
  pending: PendingInputs
  answers: Answers
  fastForward: FastForward
  /** Sees each run before it is committed or rolled back. */
  differences?: { settling(run: Run, agreed: LedgerHeader['result']): Promise<void>; excuse(seq: number): void }
  /** Notified of each ledger while the state that it builds on is the committed one. */
  checkpoints?: { executing(header: LedgerHeader): void }
  /** Hears from each new run when the next scheduled job is due. */
  jobClock?: { executed(run: Run): void }
  lifecycle: Lifecycle
  log: Logger
}
