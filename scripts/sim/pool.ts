import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { bundle } from '../../test/sim/bundle.ts'
import type { Answer, Tasks } from './worker.ts'

/** Garbage is collected seldom and in one piece, because pauses do not matter here. */
const FLAGS = [
  '--min-semi-space-size=32',
  '--max-semi-space-size=32',
  '--single-threaded-gc',
  '--heap-growing-percent=300',
  '--no-incremental-marking'
]
/** glibc keeps freed buffers instead of returning them to the kernel, which spares their page faults. */
const ENV = { MALLOC_TRIM_THRESHOLD_: String(2 ** 28), MALLOC_MMAP_THRESHOLD_: String(2 ** 24) }

/** Processes that run the tasks of worker.ts, each one task at a time, in the order of the calls. */
export class SimPool {
  readonly #idle: ChildProcess[] = []
  readonly #waiting: ((worker: ChildProcess) => void)[] = []
  readonly #cpuSeconds = new Map<ChildProcess, number>()

  static async start(jobs: number): Promise<SimPool> {
    const path = await bundle('scripts/sim/worker.ts')
    const pool = new SimPool()
    for (let job = 0; job < jobs; job++) {
      const worker = fork(path, { execArgv: FLAGS, env: { ...ENV, ...process.env }, serialization: 'advanced' })
      worker.once('exit', (code, signal) => {
        throw new Error(`a simulator's process ended with ${signal ?? `exit code ${code}`}`)
      })
      pool.#idle.push(worker)
    }
    return pool
  }

  get cpuSeconds(): number {
    return [...this.#cpuSeconds.values()].reduce((sum, seconds) => sum + seconds, 0)
  }

  async call<K extends keyof Tasks>(task: K, ...args: Parameters<Tasks[K]>): Promise<Awaited<ReturnType<Tasks[K]>>> {
    const worker = this.#idle.pop() ?? (await new Promise<ChildProcess>((resolve) => this.#waiting.push(resolve)))
    worker.send({ task, args })
    const [{ result, cpuSeconds }] = (await once(worker, 'message')) as [Answer]
    this.#cpuSeconds.set(worker, cpuSeconds)
    const next = this.#waiting.shift()
    if (next === undefined) this.#idle.push(worker)
    else next(worker)
    return result as Awaited<ReturnType<Tasks[K]>>
  }

  /** All calls must have returned. */
  close(): void {
    for (const worker of this.#idle.splice(0)) worker.removeAllListeners('exit').disconnect()
  }
}
