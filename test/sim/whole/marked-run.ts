import type { RequestReport } from '../../../src/base/model/retry.ts'
import type { Execution, ExecutionOutcome } from '../../../src/contract/index.ts'
import type { RequestClock } from '../../../src/contract/run/marks.ts'
import type { ContractFiles, ContractResult } from './contract.ts'
import { type Begun, runMarkedContract } from './marked-contract.ts'
import type { Program } from './program.ts'
import { runningProcess } from './running.ts'
import { SimFiles } from './sim-files.ts'

/** A `noisy` request leaves the name of its node here. */
export const NOISE = 'noise'
/** The real supervisor looks this often. */
const LOOK_MS = 50
const KINDS = { request: 1, end: 3 }

/** How an execution with marks goes on one node. */
export interface MarkedConduct {
  program: Pick<Program, 'RequestClock' | 'budgetOf'>
  budgetMs: number
  /** What the request takes here, beside its writes. */
  msOf: (text: string) => number
  onEnded: (end: MarkedEnd) => void
}

export interface MarkedEnd {
  /** It was ended for its time, which the model does not know. */
  isOvertime: boolean
  report: RequestReport | undefined
  /** The message that the report suspects. */
  suspected: string | undefined
}

/** One execution that writes real marks, for the node's real clock of requests. */
export class MarkedRun {
  readonly #process = runningProcess()
  readonly #execution: Execution
  readonly #conduct: MarkedConduct
  readonly #clock: RequestClock | null
  readonly #fd = this.#process.nextFd++
  /** Marks lie in memory, where no fault of the disk reaches them. */
  readonly #memory = new SimFiles(this.#process.machine.random, () => 0)
  readonly #inode = this.#memory.add('/marks', 'file', 0o600)
  readonly #begun: Begun[] = []
  #passedMs = 0
  #nextLookMs = LOOK_MS
  /** What the current request still takes before it goes on. */
  #owedMs = 0
  #isOvertime = false

  constructor(execution: Execution, conduct: MarkedConduct) {
    this.#execution = execution
    this.#conduct = conduct
    const budget = conduct.program.budgetOf(execution.config, [`budget=${conduct.budgetMs}`])
    this.#clock = budget && new conduct.program.RequestClock(execution, budget)
    this.#process.handles.set(this.#fd, { inode: this.#inode, at: 0, appends: true })
    this.#clock?.follow(this.#fd)
  }

  *steps(files: ContractFiles): Generator<void, ContractResult> {
    const steps = runMarkedContract(files, this.#execution)
    for (let step = steps.next(); ; step = steps.next()) {
      if (step.done === true) return step.value
      if (step.value === 'over') this.#mark(KINDS.end)
      else if (step.value !== undefined) this.#begin(step.value, files)
      yield
    }
  }

  /** Lets `ms` pass, and the time of a request that has just begun. @returns false if the node ends the execution */
  async pass(ms: number, wait: (ms: number) => Promise<boolean>): Promise<boolean> {
    const endMs = this.#passedMs + ms + this.#owedMs
    const limitMs = this.#execution.config?.execTimeoutMs ?? 0
    this.#owedMs = 0
    while (this.#passedMs < endMs) {
      const untilMs = Math.min(endMs, this.#nextLookMs)
      if (!(await wait(untilMs - this.#passedMs))) return false
      this.#passedMs = untilMs
      if (untilMs < this.#nextLookMs) break
      this.#nextLookMs += LOOK_MS
      this.#isOvertime = typeof this.#clock?.poll() === 'string' || untilMs >= limitMs
      if (this.#isOvertime) return false
    }
    return true
  }

  finish({ status }: ContractResult): Pick<ExecutionOutcome, 'report' | 'costs'> {
    const clock = this.#clock
    const isOvertime = this.#isOvertime
    clock?.finish()
    this.#process.handles.delete(this.#fd)
    const report = clock?.report(status === 'ok' ? null : isOvertime ? 'limit' : 'crash')
    const { user, index } = report?.suspect ?? {}
    const suspected = this.#begun.find((each) => each.user === user && each.index === index)?.text
    this.#conduct.onEnded({ isOvertime, report, suspected })
    return report === undefined ? {} : { report, costs: clock?.costs }
  }

  #begin(begun: Begun, files: ContractFiles): void {
    this.#begun.push(begun)
    this.#mark(KINDS.request)
    if (begun.isStopped) return
    this.#owedMs = this.#conduct.msOf(begun.text)
    if (begun.text.startsWith('noisy'))
      files.write(NOISE, Buffer.from(`${this.#execution.seq} ${this.#process.host.name}`))
  }

  #mark(kind: number): void {
    const last = this.#begun.at(-1)
    if (last === undefined) return
    const mark = Buffer.alloc(12)
    mark.writeUInt16BE(kind, 0)
    mark.writeUInt16BE(last.place, 2)
    mark.writeUInt32BE(last.index, 4)
    this.#memory.write(this.#inode, this.#inode.data.size, mark)
  }
}
