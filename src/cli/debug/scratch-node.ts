/**
 * Executes a contract exactly as a node does, but without consensus or a network. `hp-p2p check`, `hp-p2p replay` and
 * the dry run of a deploy are built on it.
 */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pino } from 'pino'
import { outputsRootOf } from '../../base/codec/index.ts'
import { LOG_FILES } from '../../base/logs/index.ts'
import type { Hash, Ledger } from '../../base/model/index.ts'
import { removeAll } from '../../base/util/files.ts'
import { contractPaths, type NodeConfig } from '../../config/index.ts'
import type {
  ContractLimits,
  ContractRunner,
  DeployedProgram,
  Execution,
  ExecutionOutcome
} from '../../contract/index.ts'
import { executeUndoing } from '../../contract/run/undo.ts'
import { openStateStore } from '../../engine/replication/stopped.ts'
import { recordAnswers } from '../../engine/run/ledger-requests.ts'
import { contractLimits, createRunner, type RunnerPlace } from '../../engine/run/runner.ts'
import { LocalResult } from '../../storage/compare/index.ts'
import { isStateError, OPEN_READ, rootOf, type StateStore } from '../../storage/state/index.ts'

const LOGS = [LOG_FILES.stdout, LOG_FILES.stderr]
const PRINTED_BYTES_MAX = 8192
const log = pino({ level: 'silent' })

export const openScratchState = (dir: string): Promise<StateStore> => openStateStore(dir, log)

export interface ScratchRun {
  outcome: ExecutionOutcome
  /** Its files can be read until the next rollback or execution. */
  result: LocalResult
  status: 'ok' | 'failed'
  stateRoot: Hash
  outputsRoot: Hash
}

/** A node's runner and state store without the rest of the node. It executes ledgers in a disposable directory. */
export class ScratchNode {
  readonly config: NodeConfig
  readonly dir: string
  readonly runner: ContractRunner
  readonly state: StateStore
  /** The program that has replaced that of `config` in bin/. */
  program: DeployedProgram | undefined
  /** The root that the last execution has left, if that succeeded. */
  #leftRoot: Hash | null = null

  private constructor(config: NodeConfig, dir: string, runner: ContractRunner, state: StateStore) {
    this.config = config
    this.dir = dir
    this.runner = runner
    this.state = state
  }

  /**
   * Takes the files in `place.dir`/state as the agreed state.
   *
   * @param scanned the store of that directory, if the caller has just scanned it. The node takes it over.
   */
  static async open(
    config: NodeConfig,
    place: RunnerPlace & { dir: string },
    scanned?: StateStore
  ): Promise<ScratchNode> {
    const runner = createRunner(config, log, place)
    const state = scanned ?? (await openScratchState(place.dir))
    const node = new ScratchNode(config, place.dir, runner, state)
    try {
      await runner.start()
      await state.commitFirst(state.scannedTree === undefined ? (await state.scan()).root : rootOf(state.scannedTree))
      return node
    } catch (error) {
      await node.close()
      throw error
    }
  }

  /**
   * The caller then commits or rolls back. Throws ContractError if the program cannot be started.
   *
   * @param execution with its `ledger`, the answers to that ledger's signed requests are recorded as a node does it
   */
  async execute(
    { ledger, ...execution }: Execution & { ledger?: Ledger },
    signal: AbortSignal,
    limits: Partial<ContractLimits> = {}
  ): Promise<ScratchRun> {
    const { runner, state, config } = this
    const kill = () => runner.kill('stopped')
    signal.throwIfAborted()
    signal.addEventListener('abort', kill)
    runner.setLimits({ ...contractLimits(config, execution.config ?? config.consensus), ...limits })
    const continues = this.#leftRoot === state.committedRoot
    const undoState = { rollBack: () => state.rollback().then(() => !signal.aborted), scan: () => state.scan() }
    const outcome = await executeUndoing((each) => runner.execute(each), undoState, {
      continues,
      isUntimed: true,
      ...(this.program && { program: this.program }),
      ...execution
    }).finally(() => signal.removeEventListener('abort', kill))
    signal.throwIfAborted()
    const failure = outcome.reason ?? (await this.#scan(outcome))
    const before = state.committedTree
    const recorded = () => (ledger ? recordAnswers(ledger, execution.config ?? {}, outcome.outputs) : outcome.outputs)
    const effects =
      failure === null
        ? { outputs: recorded(), config: outcome.config, after: state.scannedTree ?? before }
        : { outputs: [], after: before }
    this.#leftRoot = failure === null ? rootOf(effects.after) : null
    return {
      outcome,
      result: new LocalResult({ ...effects, failure, before, dir: state.stateDir }),
      status: failure === null ? 'ok' : 'failed',
      stateRoot: rootOf(effects.after),
      outputsRoot: outputsRootOf(effects.outputs)
    }
  }

  /** Returns the end of what the contract has printed since the last call. */
  async takePrinted(logDir = contractPaths(this.dir).log): Promise<string> {
    let printed = ''
    for (const name of LOGS) {
      const path = join(logDir, name)
      const bytes = await readFile(path, { flag: OPEN_READ }).catch(() => Buffer.alloc(0))
      printed += bytes.subarray(-PRINTED_BYTES_MAX).toString()
      await removeAll(path)
    }
    return printed.trimEnd()
  }

  async close(): Promise<void> {
    await this.runner.stop()
    await this.state.close()
  }

  /**
   * Hashes the state. Returns an error message if the contract has left files that a state cannot hold, and otherwise
   * null.
   */
  async #scan({ written }: ExecutionOutcome): Promise<string | null> {
    try {
      await this.state.scan(written)
      return null
    } catch (error) {
      if (!isStateError(error, 'unsupported-entry', 'limit', 'changing')) throw error
      return error.message
    }
  }
}
