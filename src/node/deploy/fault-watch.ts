import type { Logger } from 'pino'
import { messageOf } from '../../base/thrown.js'
import {
  type FaultReport,
  type FaultyFile,
  findFaultsBelow,
  formatFault,
  reportFaults
} from '../program/known-faults.js'

/** Knows the known faults of the program in bin/. It looks in the background, because executions must not wait for it. */
export class FaultWatch {
  #faulty: FaultyFile[] = []
  #failure: FaultReport | null = null
  #looking = Promise.resolve()
  #logged = new Set<string>()

  constructor(
    private readonly dir: string,
    private readonly log: Logger
  ) {}

  get reports(): FaultReport[] {
    return this.#failure === null ? reportFaults(this.#faulty, this.dir) : [this.#failure]
  }

  /** Waits until the program in bin/ has been examined. */
  async settled(): Promise<FaultReport[]> {
    await this.#looking
    return this.reports
  }

  /** Called whenever bin/ may hold another program. */
  look(): void {
    this.#looking = this.#looking.then(() => this.#look())
  }

  async #look(): Promise<void> {
    let reports: FaultReport[]
    try {
      this.#faulty = await findFaultsBelow(this.dir)
      this.#failure = null
      reports = this.reports
    } catch (error) {
      const found = `the program could not be checked for known faults (${messageOf(error)})`
      this.#failure = { found, remedy: "let the node's user read all of bin/", isDestructive: false }
      reports = [this.#failure]
    }
    const warnings = new Set(reports.map(formatFault))
    for (const words of warnings) if (!this.#logged.has(words)) this.log.warn(words)
    this.#logged = warnings
  }
}
