/** The reader of a visit (visits.ts) or a command (command-reads.ts): a node's runner for reads, on a replica of its state. */
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { pino } from 'pino'
import { headerOf } from '../../../../adapters/http/headers.ts'
import { type HttpResponse, STARTING } from '../../../../adapters/http/message.ts'
import { answerOfRead } from '../../../../base/codec/frames.ts'
import { contractPaths } from '../../../../config/index.ts'
import { DEFAULT_READS } from '../../../../config/user-limits.ts'
import type { ContractRunner } from '../../../../contract/index.ts'
import { createRunner } from '../../../../engine/run/runner.ts'
import { Replica, roomOfReader } from '../../../../storage/state/index.ts'
import type { Bench, Lab } from '../lab.ts'
import type { Step } from '../scenario.ts'
import { failureOf, responseOf } from './browser.ts'
import { takePrinted } from './server-starts.ts'

/** A reader's start is spread over several reads. This many of them outlast the slowest start that a ledger allows. */
const READS_FOR_A_START = 64
const START_PAUSE_MS = 100
const PRINTED_MAX = 8192
const log = pino({ level: 'silent' })

export interface ReadAnswer extends HttpResponse {
  /** For a read that has failed: what its server has printed. */
  trouble?: { printed: string }
}

export class VisitReader {
  private readonly bench: Bench
  private readonly lab: Pick<Lab, 'signal' | 'progress'>
  readonly #replica: Replica
  readonly #runner: ContractRunner
  readonly #logDir: string
  #printed = ''

  constructor(bench: Bench, lab: Pick<Lab, 'signal' | 'progress'>) {
    this.bench = bench
    this.lab = lab
    const { state, runner, config, dir } = bench.node
    this.#replica = new Replica(state, { name: '1', isWritable: !runner.sandbox.active, log })
    this.#logDir = join(contractPaths(dir).readLogs, '1')
    this.#runner = createRunner(config, log, {
      logDir: this.#logDir,
      readOnly: { stateDir: this.#replica.stateDir, room: roomOfReader(state, '1') }
    })
  }

  async read(step: Step): Promise<ReadAnswer> {
    const { node } = this.bench
    const { signal, progress } = this.lab
    await this.#replica.update(node.state.committedTree, signal)
    const response = await this.#ask(step)
    this.#printed = `${this.#printed}\n${await takePrinted(node, this.#logDir, progress)}`.trim().slice(-PRINTED_MAX)
    if (response.status < 500) return response
    return { ...response, trouble: { printed: this.#printed } }
  }

  /** Sends a read to a command. Returns its answer or error, and what it has printed. */
  async run(step: Step): Promise<{ text: string; printed: string }> {
    const { node } = this.bench
    await this.#replica.update(node.state.committedTree, this.lab.signal)
    const { outputs, reason } = await this.#execute(step)
    const { payload } = answerOfRead(Buffer.concat(outputs.map(({ content }) => content)))
    const printed = await node.takePrinted(this.#logDir)
    return { text: reason ?? Buffer.from(payload).toString(), printed }
  }

  stop(): Promise<void> {
    return this.#runner.stop()
  }

  async #execute(step: Step) {
    const { secret: _, ...ledger } = this.bench.executionOf(step)
    const execution = { ...ledger, isUntimed: true, stateRoot: this.bench.node.state.committedRoot, continues: true }
    const { signal } = this.lab
    const kill = () => this.#runner.kill('stopped')
    signal.throwIfAborted()
    signal.addEventListener('abort', kill)
    const outcome = await this.#runner.execute(execution).finally(() => signal.removeEventListener('abort', kill))
    signal.throwIfAborted()
    return outcome
  }

  async #ask(step: Step): Promise<HttpResponse> {
    let wasSlow = false
    for (let count = 0; count < READS_FOR_A_START; count++) {
      const { outputs, reason, durationMs } = await this.#execute(step)
      const { payload } = answerOfRead(Buffer.concat(outputs.map(({ content }) => content)))
      const response = responseOf(payload) ?? failureOf(reason ?? 'no response')
      if (headerOf(response.headers, STARTING[0]) === STARTING[1]) await delay(START_PAUSE_MS)
      else if (durationMs < DEFAULT_READS.timeoutMs) return response
      // The first slow read may have included the end of a start.
      else if (wasSlow)
        return failureOf(`it takes more than the ${DEFAULT_READS.timeoutMs} ms of readtimeout in hp.cfg`)
      else wasSlow = true
    }
    return failureOf('the server for reads does not start')
  }
}
