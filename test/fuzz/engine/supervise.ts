import { Worker } from 'node:worker_threads'
import { CURRENT_HEAD_BYTES, type WorkerMessage, type WorkerTask } from './worker-task.ts'

/** Longer than anything that is not stuck, on a machine that others use as well. */
const HANG_MS = 20_000
const WATCH_MS = 1_000
const HEAP_MB = 1024
const INPUT_BYTES = 1024 * 1024

export interface ReportedFinding {
  input: Uint8Array
  kind: string
  message: string
  stack: string
}

export interface RunSummary {
  executions: number
  seconds: number
  kinds: string[]
  kept: Uint8Array[]
  findings: ReportedFinding[]
}

/**
 * Runs targets in a thread, one at a time. A hang, a heap that grows past its limit and an error that nobody catches end
 * the thread and are findings, with the input that was being executed.
 *
 * A thread takes seconds to load the sources, so it serves the next target too, unless it has had a finding or measured coverage.
 */
export class Supervisor {
  readonly #current = new SharedArrayBuffer(CURRENT_HEAD_BYTES + INPUT_BYTES)
  #worker: Worker | undefined

  async run(task: WorkerTask, onFinding: (finding: ReportedFinding) => void): Promise<RunSummary> {
    const head = new Int32Array(this.#current, 0, 2).fill(0)
    const startMs = performance.now()
    const findings: ReportedFinding[] = []
    const report = (finding: ReportedFinding): void => {
      findings.push(finding)
      onFinding(finding)
    }
    this.#worker ??= new Worker(new URL('./worker.ts', import.meta.url), {
      workerData: this.#current,
      resourceLimits: { maxOldGenerationSizeMb: HEAP_MB }
    })
    const worker = this.#worker
    let watch: NodeJS.Timeout | undefined
    const totals = await new Promise<Omit<RunSummary, 'findings'>>((resolve) => {
      const fail = (kind: string, message: string, stack = ''): void => {
        const input = new Uint8Array(this.#current, CURRENT_HEAD_BYTES, Atomics.load(head, 1)).slice()
        worker.removeAllListeners('exit')
        report({ input, kind, message, stack })
        resolve({
          executions: Atomics.load(head, 0),
          seconds: (performance.now() - startMs) / 1000,
          kinds: [],
          kept: []
        })
      }
      let last = -1
      let lastMs = startMs
      watch = setInterval(() => {
        const count = Atomics.load(head, 0)
        if (count !== last) {
          last = count
          lastMs = performance.now()
        } else if (count > 0 && performance.now() - lastMs > HANG_MS) fail('hang', `no end after ${HANG_MS} ms`)
      }, WATCH_MS)
      worker.on('message', (message: WorkerMessage) =>
        message.type === 'finding' ? report(message) : resolve(message)
      )
      worker.on('error', (error: Error) => fail('uncaught', `${error.name}: ${error.message}`, error.stack))
      worker.on('exit', (code) => fail('exit', `the thread ended with the code ${code}`))
      worker.postMessage(task)
    })
    clearInterval(watch)
    for (const event of ['message', 'error', 'exit']) worker.removeAllListeners(event)
    if (findings.length > 0 || task.useCoverage) await this.close()
    return { ...totals, findings }
  }

  async close(): Promise<void> {
    await this.#worker?.terminate()
    this.#worker = undefined
  }
}
