import type { ConsensusConfig, UserOutput } from '../../../src/base/model/index.ts'
import type { ContractError } from '../../../src/contract/errors.ts'
import type { Execution, ExecutionOutcome } from '../../../src/contract/index.ts'
import { type ContractFiles, type ContractResult, runContract } from './contract.ts'
import { type MarkedConduct, MarkedRun } from './marked-run.ts'
import { BROKEN } from './programs.ts'
import { type OpenableFiles, ResidentMemory } from './resident-memory.ts'
import { runningProcess } from './running.ts'
import type { SimFiles } from './sim-files.ts'

/** Writes of one execution that take time: with many inputs the rest goes at once. */
const STEPS_WAITED = 12

/** How an execution goes on one node. */
export interface Conduct {
  /** Between two writes, ms. */
  stepMs: number
  /** It crashes on this node, in the middle. */
  crashes: boolean
  /** It is not deterministic here. */
  differs: boolean
  /** What it adds to each output on this node alone, or null. */
  accent: string | null
  /** What the contracts of all nodes say to each other now; null when they say nothing. */
  word: string | null
  /** Ends the node that executes it; null for an execution that does not. */
  kill: (() => void) | null
  /** What it writes to patch.cfg. */
  request: ConsensusConfig | undefined
  /** Null unless the contract marks its requests. */
  marked: MarkedConduct | null
  /** Is told when the contract goes on with its memory, and of a file that has changed beneath it. Null unless it is resident. */
  onContinued: ((stale: string | null) => void) | null
}

/** Holds what was said last. */
export const SPOKEN = 'spoken'

/** What stands for the runner of contracts in one process: the contract is another process on the same machine. */
export class SimRunner {
  readonly capabilities = { sandbox: 'none', processBound: 'watch', portable: null }
  readonly sandbox = { active: false }
  readonly diskBytes = null
  readonly serverMemory = 'none'
  readonly untriedWrites = null
  onNpl = (): void => {}
  readonly #process = runningProcess()
  readonly #files: StateFiles
  readonly #Error: typeof ContractError
  #memory: ResidentMemory | null = null
  #isStopped = false
  #stop: (() => void) | null = null

  constructor(dir: string, errorClass: typeof ContractError) {
    this.#Error = errorClass
    this.#files = new StateFiles(this.#process.machine.files, `${dir}/state`)
  }

  async start(): Promise<void> {}
  async probeSandbox(): Promise<void> {}
  trackDisk(): void {}
  setLimits(): void {}
  setNplPeers(): void {}
  deliverNpl(): void {}

  async execute(execution: Execution): Promise<ExecutionOutcome> {
    if (this.#isStopped) throw new this.#Error('stopped', 'the contract runner is stopped')
    const { machine, host } = this.#process
    const startMs = machine.clock.nowMs
    host.events.onExecution(host, execution)
    const conduct = host.events.conductOf(host, execution.seq)
    const marked = conduct.marked && new MarkedRun(execution, conduct.marked)
    const result = await this.#run(this.#filesFor(execution, conduct), execution, conduct, marked)
    if (this.#isStopped) throw new this.#Error('stopped', 'the contract was stopped')
    const durationMs = machine.clock.nowMs - startMs
    const reason = result.status === 'failed' ? 'the contract failed' : null
    const outputs = result.status === 'failed' ? [] : result.outputs.map((output) => withAccent(output, conduct.accent))
    const rest = {
      exitCode: 0,
      signal: null,
      nplMessages: 0,
      nplBytesSent: 0,
      ...marked?.finish(result),
      ...(result.status === 'ok' && conduct.request && { config: conduct.request })
    }
    return { status: result.status, reason, outputs, durationMs, ...rest }
  }

  /** The memory outlasts a failure here. A real program's does too, if the node rejects the files that it has left. */
  #filesFor({ continues, program }: Execution, { onContinued }: Conduct): ContractFiles {
    if (onContinued === null) return this.#files
    if (continues && this.#memory !== null && this.#memory.program === program?.hash)
      onContinued(this.#memory.findStale())
    else this.#memory = new ResidentMemory(this.#files, program?.hash)
    return this.#memory
  }

  async #run(
    files: ContractFiles,
    execution: Execution,
    conduct: Conduct,
    marked: MarkedRun | null
  ): Promise<ContractResult> {
    const { stepMs, differs, word, kill } = conduct
    const crashes = conduct.crashes || execution.program?.args.includes(BROKEN) === true
    if (kill !== null) {
      this.#process.after(stepMs, kill)
      await this.#wait(2 * stepMs)
    }
    const steps = marked?.steps(files) ?? runContract(files, execution)
    const waitOn = (ms: number): Promise<boolean> => this.#wait(ms).then(() => !this.#isStopped)
    for (let step = 0; ; step++) {
      const ms = step < STEPS_WAITED ? stepMs : 0
      if (marked !== null && !(await marked.pass(ms, waitOn))) return { status: 'failed' }
      if (marked === null && step < STEPS_WAITED) await this.#wait(ms)
      if (this.#isStopped || (crashes && step > 0)) return { status: 'failed' }
      try {
        const { done, value } = steps.next()
        if (done !== true) continue
        if (crashes) return { status: 'failed' }
        if (differs) files.write('stray', Buffer.from(`${execution.seq} ${this.#process.machine.wallMs}`))
        const hasInputs = execution.users.some(({ inputs }) => inputs.length > 0)
        if (word !== null && hasInputs && value.status === 'ok') files.write(SPOKEN, Buffer.from(word))
        return value
      } catch {
        // The disk is full.
        return { status: 'failed' }
      }
    }
  }

  #wait(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.#stop = resolve
      this.#process.after(ms, resolve)
    })
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#stop?.()
  }
}

/** Lengthens the one message of an output, behind its length of four bytes. */
function withAccent(output: UserOutput, accent: string | null): UserOutput {
  if (accent === null) return output
  const content = Buffer.concat([output.content, Buffer.from(accent)])
  content.writeUInt32BE(content.length - 4)
  return { ...output, content }
}

/** The state directory of a node. */
class StateFiles implements OpenableFiles {
  readonly #files: SimFiles
  readonly #dir: string

  constructor(files: SimFiles, dir: string) {
    this.#files = files
    this.#dir = dir
  }

  read(path: string): Buffer | undefined {
    const inode = this.#files.find(`${this.#dir}/${path}`)
    return inode?.data.view
  }

  inodeOf(path: string): number | undefined {
    return this.#files.find(`${this.#dir}/${path}`)?.ino
  }

  write(path: string, bytes: Buffer): void {
    const file = `${this.#dir}/${path}`
    const folder = file.slice(0, file.lastIndexOf('/'))
    if (this.#files.find(folder) === undefined) this.#files.add(folder, 'dir', 0o755)
    const inode = this.#files.find(file) ?? this.#files.add(file, 'file', 0o644)
    if (inode.data.size > bytes.length) this.#files.resize(inode, bytes.length)
    this.#files.writeKept(inode, 0, bytes)
  }

  remove(path: string): void {
    const file = `${this.#dir}/${path}`
    if (this.#files.find(file) !== undefined) this.#files.remove(file)
  }
}
