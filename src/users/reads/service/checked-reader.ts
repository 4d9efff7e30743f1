/**
 * A development aid that detects stale reads. A resident program serves reads in a different process than the one that
 * executes ledgers. If it caches state in memory, writes never refresh that cache, and its reads return old data.
 *
 * Once the state has changed, each read therefore also runs in a fresh process, and a consistent difference between the
 * two answers is reported. The user still gets the answer of the long-running process, as in production.
 */

import type { Hash } from '../../../base/model/index.ts'
import type { ContractLimits, ContractRunner, Execution, ExecutionOutcome } from '../../../contract/index.ts'
import { compareBytes, type Difference } from '../../../storage/compare/index.ts'

/** What reads need of a runner. */
export type Reader = Pick<ContractRunner, 'start' | 'stop' | 'setLimits' | 'kill' | 'execute'>

/**
 * An answer may depend on the time or on chance, so a difference counts only if it holds for this many further answers.
 */
const REPEATS = { restarted: 3, running: 12 }

/**
 * True for a resident program without an adapter. An adapter restarts its server for each state, and other programs
 * start afresh for each read.
 */
export const readsCanRemember = (settings: readonly string[] = []): boolean =>
  settings.includes('resident=true') && !settings.some((setting) => setting.startsWith('adapter='))

export class CheckedReader implements Reader {
  private readonly runners: [running: Reader, restarted: Reader]
  private readonly settings: readonly string[] | undefined
  private readonly onStale: (difference: Difference, execution: Execution) => void
  #firstRoot: Hash | undefined
  #hasSeenChange = false
  #reportedRoot: Hash | undefined
  #isKilled = false

  /**
   * @param settings the settings of the original program, which apply until one is deployed
   * @param onStale called at most once for each state
   */
  constructor(
    runners: [running: Reader, restarted: Reader],
    settings: readonly string[] | undefined,
    onStale: (difference: Difference, execution: Execution) => void
  ) {
    this.runners = runners
    this.settings = settings
    this.onStale = onStale
  }

  async start(): Promise<void> {
    for (const runner of this.runners) await runner.start()
  }

  async stop(): Promise<void> {
    await Promise.all(this.runners.map((runner) => runner.stop()))
  }

  setLimits(limits: Partial<ContractLimits>): void {
    for (const runner of this.runners) runner.setLimits(limits)
  }

  kill(reason: string): void {
    this.#isKilled = true
    for (const runner of this.runners) runner.kill(reason)
  }

  async execute(given: Execution): Promise<ExecutionOutcome> {
    const [running, restarted] = this.runners
    if (!readsCanRemember(given.program?.settings ?? this.settings)) return await running.execute(given)
    // The reads of a group would share the new process's memory. Without `following`, the caller repeats them one by one.
    const { following: _left, ...execution } = given
    this.#isKilled = false
    this.#firstRoot ??= execution.stateRoot
    this.#hasSeenChange ||= execution.stateRoot !== this.#firstRoot
    const ask = () => restarted.execute({ ...execution, continues: false })
    const before = this.#hasSeenChange && execution.stateRoot !== this.#reportedRoot ? await ask() : null
    if (before !== null && this.#isKilled) return before
    const { following: _none, ...outcome } = await running.execute(execution)
    const difference = before === null ? null : findDifference(outcome, before)
    if (before === null || difference === null) return outcome
    const differs = async () => findDifference(await running.execute(execution), before) !== null
    const agrees = async () => {
      const after = await ask()
      return after.status === 'ok' && findDifference(after, before) === null
    }
    if ((await this.#holds(REPEATS.restarted, agrees)) && (await this.#holds(REPEATS.running, differs))) {
      this.#reportedRoot = execution.stateRoot
      this.onStale(difference, execution)
    }
    return outcome
  }

  async #holds(times: number, test: () => Promise<boolean>): Promise<boolean> {
    for (let left = times; left > 0; left--) if (this.#isKilled || !(await test())) return false
    return true
  }
}

function findDifference(first: ExecutionOutcome, second: ExecutionOutcome): Difference | null {
  if (first.status !== 'ok' || second.status !== 'ok') return null
  const bytesOf = ({ outputs }: ExecutionOutcome) => Buffer.concat(outputs.map(({ content }) => content))
  return compareBytes('the answer', bytesOf(first), bytesOf(second))
}
