/**
 * Performs one execution for the `Executor`: it installs the agreed program, undoes changes from outside, runs the
 * contract, hashes the changed state, and records the result. A failed run is rolled back here. A successful run stays
 * uncommitted, because the next ledger decides whether it counts.
 *
 * The order of the writes makes crashes safe. The attempt is counted first, so that a contract that brings the node
 * down is given up after a few tries. The new state is made durable before the result is recorded, because a restart
 * trusts the record.
 */

import type { ConsensusConfig, Hash, LastExecution, Ledger, LedgerHeader } from '../../../base/model/index.ts'
import { ContractError, type ExecutionOutcome } from '../../../contract/index.ts'
import { ATTEMPTS_MAX, readConfig } from '../../../storage/ledger/index.ts'
import { isStateError } from '../../../storage/state/index.ts'
import type { EngineObserver } from '../../api/status.ts'
import type { CoordinatedRestart } from '../../run/coordinated-restart.ts'
import { completedRun, executionOf, failedRun, isSkipped, type Run, skippedRun, withReport } from '../../run/run.ts'
import { contractLimits } from '../../run/runner.ts'
import type { ExecutorOptions, Installed } from './executor-options.ts'
import { describeFailure, type Failures, failedOnInput } from './failures.ts'
import { executeWithRetry } from './retry-run.ts'

interface Watchers {
  readonly failures: Failures
  readonly observer: Pick<EngineObserver, 'executed'> | null
}

export class LedgerRuns {
  lastExecution: LastExecution | null = null
  /** The header of the ledger executed last, which the store may have pruned since. */
  #previous: LedgerHeader | null = null
  /** The ledger whose attempt is counted and has not ended. */
  unfinished: Ledger | null = null
  /**
   * The state root of the contract's last run, once the network has agreed with it. A resident program keeps running
   * only if the next ledger builds on this root. Null forces a new process.
   */
  agreedRun: Hash | null = null
  readonly #options: ExecutorOptions
  readonly #signal: AbortSignal
  readonly #coordinatedRestart: CoordinatedRestart
  readonly #watchers: Watchers

  constructor(options: ExecutorOptions, coordinatedRestart: CoordinatedRestart, watchers: Watchers) {
    this.#options = options
    this.#signal = options.lifecycle.signal
    this.#coordinatedRestart = coordinatedRestart
    this.#watchers = watchers
  }

  /**
   * Returns null if the agreed program or the agreed state is not available yet.
   *
   * @param isAgreed the network has already kept this execution, so request budgets and the check for disk space do not
   * apply
   */
  async execute(ledger: Ledger, isAgreed: boolean): Promise<Run | null> {
    const { programs, trials } = this.#options
    // Reads get a new program even if its first ledger is skipped.
    if (ledger.config !== null) await programs?.prepare(ledger.config.program)
    const execute = () => this.#runRecorded(ledger, isAgreed)
    const run = (await this.#isSkipped(ledger))
      ? skippedRun(ledger)
      : await (trials?.watch(ledger, execute) ?? execute())
    if (run !== null) this.#previous = ledger.header
    return run
  }

  /** The interface never changes, so the config of the genesis tells it. */
  get firstConfig(): ConsensusConfig {
    return this.#options.ledgers.getGenesis()?.config ?? this.#options.config.consensus
  }

  #isSkipped(ledger: Ledger): Promise<boolean> {
    const { ledgers } = this.#options
    const headerOf = async (seq: number) => (this.#previous?.seq === seq ? this.#previous : await ledgers.header(seq))
    return isSkipped(ledger, this.firstConfig, headerOf)
  }

  async #runRecorded(ledger: Ledger, isAgreed: boolean): Promise<Run | null> {
    const { ledgers, programs, stateRepair } = this.#options
    const agreed = await readConfig(ledgers, ledger.header.result.configHash)
    const installed = programs === undefined ? {} : await programs.prepare(agreed.program)
    if (installed === null || !(await stateRepair.undoOutsideChanges(ledger.header.result.stateRoot))) return null
    if (!(await ledgers.executions.begin(ledger))) {
      return await this.#undo(ledger, `this node ended in each of ${ATTEMPTS_MAX} attempts`, 0)
    }
    this.unfinished = ledger
    let run = await this.#runContract(ledger, agreed, installed, isAgreed)
    // The signal that stops the node may have hit the contract too, and that failure would be no result.
    if (run.reason !== null && this.#options.lifecycle.isDraining)
      run = await this.#runContract(ledger, agreed, installed, isAgreed)
    // The state must be durable before its record, because a restart trusts the record.
    if (run.result.status === 'ok') run = await this.#preserve(run)
    // An abandoned run is no result, and a restart must not take it for one.
    if (run.party?.isAbandoned) await ledgers.executions.withdraw(ledger)
    else await ledgers.executions.finish(ledger, run.result, run.outputs)
    this.unfinished = null
    await this.#coordinatedRestart.askOnArrival(ledger.header, this.#isAlone(agreed))
    return run
  }

  #isAlone({ unl }: ConsensusConfig): boolean {
    return unl.length === 1 && this.#options.driver.isValidator
  }

  async #preserve(run: Run): Promise<Run> {
    const { state } = this.#options
    try {
      await state.preserve()
      return run
    } catch (error) {
      // Somebody has written to the state since its scan.
      if (!isStateError(error, 'changing')) throw error
      return await this.#undo(run.ledger, error.message, 0)
    }
  }

  async #runContract(ledger: Ledger, agreed: ConsensusConfig, installed: Installed, isAgreed: boolean): Promise<Run> {
    const { config, runner, stateRepair, lifecycle, log } = this.#options
    const { seq } = ledger.header
    const startMs = performance.now()
    // A restart begins with the old server's last save, which this node's server may lack.
    const mayDiffer = this.#coordinatedRestart.explainsDifference && !this.#isAlone(agreed)
    const renews = runner.needsCoordinatedRestart ? await this.#coordinatedRestart.findDue(ledger) : undefined
    this.#signal.throwIfAborted()
    runner.setLimits(contractLimits(config, agreed))
    if (this.#options.stateRepair.takeRewritten()) this.agreedRun = null
    const continues = this.agreedRun === ledger.header.result.stateRoot
    this.agreedRun = null
    const execution = { ...executionOf(ledger, agreed), ...installed, renews, continues, isUntimed: isAgreed }
    const outcome = await executeWithRetry(this.#options, execution)
    // The outcome says nothing about the contract when the directory has moved, or when a stop has killed the contract.
    lifecycle.directory.check()
    this.#signal.throwIfAborted()
    if (outcome instanceof ContractError) {
      log.error(`the contract could not be run for ledger ${seq}: ${outcome.message}`)
      return await this.#undo(ledger, 'the contract could not be started', performance.now() - startMs, outcome.message)
    }
    if (outcome.party?.isAbandoned) {
      await stateRepair.rollBack()
      // Users get this reason only if the network has agreed on a failure.
      return { ...failedRun(ledger, 'failed on most nodes'), party: outcome.party }
    }
    const run = withReport(await this.#conclude(ledger, agreed, outcome, isAgreed), outcome)
    if (runner.needsCoordinatedRestart && mayDiffer && run.reason === null) run.hasOwnServer = true
    return run
  }

  async #conclude(ledger: Ledger, agreed: ConsensusConfig, outcome: ExecutionOutcome, isAgreed: boolean): Promise<Run> {
    const { state } = this.#options
    const { status, reason, durationMs, faults } = outcome
    if (status === 'failed')
      return await this.#undo(
        ledger,
        reason ?? 'failed',
        durationMs,
        describeFailure(outcome),
        failedOnInput(ledger, outcome)
      )
    let stateRoot: Hash
    try {
      stateRoot = (await state.scan(outcome.written)).root
    } catch (error) {
      // Other errors are faults of this machine, and must not become a result. The scan can fill the disk when it turns
      // hard links into files.
      if (!isStateError(error, 'unsupported-entry', 'limit', 'changing', 'disk-full')) throw error
      return await this.#undo(ledger, error.message, durationMs)
    }
    const lackOfRoom = isAgreed ? null : await state.checkRoomForCommit()
    if (lackOfRoom !== null) return await this.#undo(ledger, lackOfRoom, durationMs)
    this.lastExecution = { seq: ledger.header.seq, status, reason, durationMs, ...(faults && { faults }) }
    if (outcome.jobs?.nextMs !== undefined) this.lastExecution.nextJobMs = outcome.jobs.nextMs
    this.#watchers.observer?.executed(this.lastExecution)
    return completedRun(ledger, agreed, outcome, stateRoot)
  }

  /** Rolls a failed execution back. @param detail for the operator only, because it may name local paths */
  async #undo(ledger: Ledger, reason: string, durationMs: number, detail = reason, isOnInput = false): Promise<Run> {
    const { seq } = ledger.header
    await this.#options.stateRepair.rollBack()
    this.lastExecution = { seq, status: 'failed', reason: detail, durationMs }
    this.#watchers.observer?.executed(this.lastExecution)
    this.#watchers.failures.failed(seq, detail, isOnInput)
    this.#options.log.warn(`execution of ledger ${seq} failed: ${detail.startsWith(reason) ? detail : reason}`)
    return failedRun(ledger, reason)
  }
}
