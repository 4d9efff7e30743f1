/**
 * Checks this node's programs for bundled libraries and adapters with known data-loss bugs, which
 * governance/programs/known-faults.ts recognises. The findings on the running program go to the log, `status` and `doctor`. A
 * finding on a program that the operator has approved holds that approval back, if the program could not read the
 * current state.
 */

import type { Logger } from 'pino'
import type { Hash } from '../../base/model/index.js'
import { BoundedMap } from '../../base/util/collections/index.js'
import { Mutex } from '../../base/util/mutex.js'
import { messageOf } from '../../base/util/thrown.js'
import { findOriginalRoot, isDeployed } from '../../config/index.js'
import { ORIGINAL_PROGRAM } from '../../consensus/approvals.js'
import {
  checkKnownFaults,
  type FaultReport,
  type FaultyFile,
  findFaultsBelow,
  formatFault,
  reportFaults
} from '../programs/known-faults.js'
import { ProgramStore } from './store.js'

/** The size of the cache of findings. A node approves one program at a time, and an evicted one is examined again. */
const EXAMINED_MAX = 16

/** Examines a node's copy of a program. One that the node has yet to fetch has no files, and so no faults. */
export async function findStoredFaults(dir: string, hash: Hash): Promise<FaultyFile[]> {
  const root = hash === ORIGINAL_PROGRAM ? await findOriginalRoot(dir) : new ProgramStore(dir).rootOf(hash)
  return await findFaultsBelow(root)
}

/**
 * Describes the faults of the program in bin/, for a node that does not run.
 *
 * @param inForce the deployed program in force. A restored node has the original in bin/, but will run this one.
 */
export async function examineBin(dir: string, inForce?: Hash): Promise<FaultReport[]> {
  try {
    const isAwaited = inForce !== undefined && !(await isDeployed(dir))
    return reportFaults(await (isAwaited ? findStoredFaults(dir, inForce) : findFaultsBelow(dir)), dir)
  } catch (error) {
    return [reportFailure(error)]
  }
}

function reportFailure(error: unknown): FaultReport {
  const found = `the program could not be checked for known bugs (${messageOf(error)})`
  return { found, remedy: "let the node's user read all of bin/ and state/", isDestructive: false }
}

/**
 * Caches the faults of the program in bin/, and of the programs that this node approves. It scans in the background,
 * because executions and proposals must not wait for it.
 */
export class FaultWatch {
  #faulty: FaultyFile[] = []
  #failure: FaultReport | null = null
  readonly #scanning = new Mutex()
  #logged = new Set<string>()
  readonly #approved = new BoundedMap<Hash, FaultyFile[] | FaultReport>(EXAMINED_MAX)
  readonly #examining = new Set<Hash>()

  constructor(
    private readonly dir: string,
    private readonly log: Logger
  ) {}

  get reports(): FaultReport[] {
    try {
      return this.#failure === null ? reportFaults(this.#faulty, this.dir) : [this.#failure]
    } catch (error) {
      return [reportFailure(error)]
    }
  }

  /** Waits until the program in bin/ has been examined. */
  async settled(): Promise<FaultReport[]> {
    await this.#scanning.settled()
    return this.reports
  }

  /** Schedules a scan. It is called whenever bin/ may hold another program. */
  rescan(): void {
    void this.#scanning.run(() => this.#scan())
  }

  /** Examines a stored program, so that `checkProgram` can judge it. */
  async examine(hash: Hash): Promise<void> {
    this.#examining.add(hash)
    this.#approved.set(hash, await findStoredFaults(this.dir, hash).catch(reportFailure))
    this.#examining.delete(hash)
  }

  /**
   * Returns why the program must not be deployed on the current state, or null. This runs for each proposal. A proposal
   * follows the execution of the last ledger, so the check sees exactly the state that the program would get.
   */
  checkProgram(hash: Hash): string | null {
    const found = this.#approved.get(hash)
    if (!Array.isArray(found)) {
      if (!this.#examining.has(hash)) void this.examine(hash)
      return found === undefined ? 'the program is being checked for known bugs' : formatFault(found)
    }
    try {
      return checkKnownFaults(found, this.dir)
    } catch (error) {
      return formatFault(reportFailure(error))
    }
  }

  async #scan(): Promise<void> {
    try {
      this.#faulty = await findFaultsBelow(this.dir)
      this.#failure = null
    } catch (error) {
      this.#failure = reportFailure(error)
    }
    const warnings = new Set(this.reports.map(formatFault))
    for (const words of warnings) if (!this.#logged.has(words)) this.log.warn(words)
    this.#logged = warnings
  }
}
