import * as childProcess from 'node:child_process'
import * as crypto from 'node:crypto'
import { createRequire } from 'node:module'
import { runIn, runningProcess } from './running.ts'
import { createFs, MANIFEST } from './sim-fs.ts'
import { createLevelClass } from './sim-level.ts'

interface Timer {
  run: () => void
  isLive: boolean
}

/** Timers and clocks. */
function createGlobals(): Record<string, unknown> {
  const clear = (timer: Timer | undefined): void => {
    if (timer !== undefined) timer.isLive = false
  }
  const begin = (run: (...args: unknown[]) => void, ms = 1, args: unknown[] = [], isRepeated = false): Timer => {
    const process = runningProcess()
    const { machine } = process
    const waitMs = Math.max(1, ms) / machine.rate
    const timer = {
      isLive: true,
      run: () => {
        if (!timer.isLive || !process.isAlive) return
        timer.isLive = isRepeated
        if (isRepeated) machine.clock.schedule(waitMs, timer.run)
        try {
          runIn(process, () => run(...args))
        } catch (error) {
          process.onUncaught(error)
        }
      },
      ref: () => timer,
      unref: () => timer,
      hasRef: () => true
    }
    machine.clock.schedule(waitMs, timer.run)
    return timer
  }
  const setImmediate = (run: (...args: unknown[]) => void, ...args: unknown[]): Timer => {
    const soon = { isLive: true, run: () => {} }
    const process = runningProcess()
    process.machine.clock.schedule(0, () => {
      if (!soon.isLive || !process.isAlive) return
      try {
        runIn(process, () => run(...args))
      } catch (error) {
        process.onUncaught(error)
      }
    })
    return soon
  }
  class SimDate extends Date {
    constructor(...args: ConstructorParameters<typeof Date> | []) {
      if (args.length === 0) super(Math.floor(runningProcess().machine.wallMs))
      else super(...args)
    }
    static override now(): number {
      return Math.floor(runningProcess().machine.wallMs)
    }
  }
  return {
    setTimeout: (run: () => void, ms?: number, ...args: unknown[]) => begin(run, ms, args),
    clearTimeout: clear,
    setInterval: (run: () => void, ms?: number, ...args: unknown[]) => begin(run, ms, args, true),
    clearInterval: clear,
    setImmediate,
    clearImmediate: clear,
    queueMicrotask: (run: () => void) => void Promise.resolve().then(run),
    Date: SimDate,
    performance: { now: () => runningProcess().machine.clock.nowMs * runningProcess().machine.rate }
  }
}

/** Files, databases, threads and randomness, in place of the modules of these names. */
function createModules(): Map<string, unknown> {
  const { fs, promises } = createFs()
  const wait = <T>(ms: number, value?: T, options?: { signal?: AbortSignal }): Promise<T | undefined> =>
    new Promise((resolve, reject) => {
      const { signal } = options ?? {}
      const process = runningProcess()
      const { clock, rate } = process.machine
      const abort = (): void => reject(Object.assign(new Error('aborted'), { name: 'AbortError' }))
      if (signal?.aborted === true) return abort()
      signal?.addEventListener('abort', abort, { once: true })
      clock.schedule(ms / rate, () => {
        if (!process.isAlive) return
        signal?.removeEventListener('abort', abort)
        resolve(value)
      })
    })
  const randomBytes = (count: number): Buffer =>
    Buffer.from(Array.from({ length: count }, () => runningProcess().machine.random.between(0, 255)))
  // As where there is no such program: what it is called for is then done by other means.
  const execFile = (...args: unknown[]): void => {
    const done = args.at(-1) as (error: Error) => void
    runningProcess().after(1, () => done(new Error('no such program')))
  }
  // Threads are not deterministic. A node that cannot start one verifies all signatures itself.
  function Worker(): never {
    throw new Error('a simulated machine has no threads')
  }
  return new Map<string, unknown>([
    ['node:fs', fs],
    ['node:fs/promises', promises],
    ['node:timers/promises', { setTimeout: wait, setImmediate: () => wait(0) }],
    ['node:crypto', { ...crypto, randomBytes, randomUUID: () => randomBytes(16).toString('hex') }],
    // A node's own work takes no virtual time.
    ['node:perf_hooks', { performance: { eventLoopUtilization: () => ({ active: 0 }) } }],
    ['node:child_process', { ...childProcess, execFile }],
    ['node:worker_threads', { isMainThread: true, Worker }],
    ['node:module', { createRequire: () => Object.assign(requireSystemModule, { resolve: () => MANIFEST }) }],
    ['classic-level', { ClassicLevel: createLevelClass() }]
  ])
}

/** What a program is given in place of the globals of a process. */
export const GLOBALS = createGlobals()
const SYSTEM_MODULES = createModules()

/** Loads no package: native code would reach the real kernel with simulated paths and file descriptors. */
export function requireSystemModule(name: string): unknown {
  if (SYSTEM_MODULES.has(name)) return SYSTEM_MODULES.get(name)
  if (name.startsWith('node:')) return createRequire(import.meta.url)(name)
  throw new Error(`the simulator does not know the package ${name}: add it to packages.ts`)
}
