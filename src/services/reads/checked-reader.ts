import { compareBytes, type Difference } from '../../compare/compare.js'
import type { ContractLimits, ContractRunner, Execution, ExecutionOutcome } from '../../contract/index.js'
import type { Hash } from '../../model/index.js'

/** What reads need of a runner. */
export type Reader = Pick<ContractRunner, 'start' | 'stop' | 'setLimits' | 'kill' | 'execute'>

/** A read may tell the time, or answer by chance. A difference counts only if it holds for this many further answers. */
const REPEATS = { restarted: 3, running: 12 }

/** An adapter starts its server anew on each state, and other programs start anew for each read. */
export const readsCanRemember = (settings: readonly string[] = []): boolean =>
  settings.includes('resident=true') && !settings.some((setting) => setting.startsWith('adapter='))

/**
 * Finds a resident program that answers reads from memory which a write has outdated. Ledgers run in another process, so
 * nothing renews that memory. Each read therefore runs in a new process too. The user gets the answer of the running one,
 * as in production.
 */
export class CheckedReader implements Reader {
  readonly #runners: [running: Reader, restarted: Reader]
  readonly #settings: readonly string[] | undefined
  readonly #onStale: (difference: Difference, execution: Execution) => void
  #firstRoot: Hash | undefined
  #hasSeenChange = false
  #reportedRoot: Hash | undefined
  #isKilled = false

  /** @param settings those of the program that was not deployed. @param onStale is called once for each state at most */
  constructor(
    runners: [running: Reader, restarted: Reader],
    settings: readonly string[] | undefined,
    onStale: (difference: Difference, execution: Execution) => void
  ) {
    this.#runners = runners
    this.#settings = settings
    this.#onStale = onStale
  }

  async start(): Promise<void> {
    for (const runner of this.#runners) await runner.start()
  }

  async stop(): Promise<void> {
    await Promise.all(this.#runners.map((runner) => runner.stop()))
  }

  setLimits(limits: Partial<ContractLimits>): void {
    for (const runner of this.#runners) runner.setLimits(limits)
  }

  kill(reason: string): void {
    this.#isKilled = true
    for (const runner of this.#runners) runner.kill(reason)
  }

  async execute(given: Execution): Promise<ExecutionOutcome> {
    const [running, restarted] = this.#runners
    if (!readsCanRemember(given.program?.settings ?? this.#settings)) return await running.execute(given)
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
      this.#onStale(difference, execution)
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
