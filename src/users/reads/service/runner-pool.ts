/**
 * Keeps contract runners alive between reads, because reusing a sandbox costs far less than creating one. Each runner is
 * bound to one replica's directory, and is "warm" once its resident program has answered a read.
 *
 * A start takes as long as thousands of quick reads, and each further program has its own memory and caches. So a call
 * that finds all warm runners busy waits for the first that is free. Only if that takes long is another one started,
 * in the background, and the call takes whichever comes first. Runners that nobody has needed for a while end.
 */

import type { Signal } from '../../../base/util/light-signal.ts'
import type { ContractRunner } from '../../../contract/index.ts'

export const RUNNER_LIMITS = {
  /** A call waits this long for a busy runner before another is started. */
  patienceMs: 20,
  /** A start is overdue once it takes this many times as long as the last one. */
  overdueFactor: 2,
  overdueMsMin: 250,
  /** A spare runner ends after this time without a read, or after `idlePerStart` times its start, if that is longer. */
  idleMs: 20_000,
  idlePerStart: 50
}

type Runner = Pick<ContractRunner, 'start' | 'stop'>

/** What a runner is bound to. */
interface Purpose {
  stateDir: string
  /** It serves only reads that are likely to end its program. */
  isApart: boolean
}

/** How a call waits for a busy runner. */
export interface Waiting {
  signal: Signal
  /** True if the call has used up its patience before it came here. */
  isLate?: boolean
  /** Uses the pool, without waiting, for a read that nobody awaits. It never rejects. */
  warmAnother(): Promise<void>
}

export interface Call<R, T> {
  purpose: Purpose
  /** Without it, the call starts a program itself if no warm runner is free. */
  waiting?: Waiting | undefined
  /** @param startMs how long the program's start may take, which is 0 for a warm runner */
  work(runner: R, startMs: number): Promise<T>
  /** True if the result shows that the runner's program goes on running. */
  leavesWarm(result: T): boolean
}

interface Slot<R> {
  /** Names the runner's logs and control group, which no two live runners may share. */
  number: number
  made: (Purpose & { runner: R; isWarm: boolean }) | null
  /** Resolves when the slot's previous runner has stopped. */
  vacated: Promise<void>
  usedMs: number
}

interface Waiter<R> {
  purpose: Purpose
  settle(slot: Slot<R>): void
}

export class RunnerPool<R extends Runner> {
  readonly #create: (slot: number, stateDir: string) => R
  /** The slot that was used last is at the end. */
  readonly #idle: Slot<R>[]
  readonly #busy = new Set<Slot<R>>()
  /** In the order of their arrival. */
  readonly #waiters = new Set<Waiter<R>>()
  /** What the warm-up under way is for. */
  #warming: Purpose | null = null
  /** How long the last start took, with its first read. */
  #startMs = 0

  constructor(size: number, create: (slot: number, stateDir: string) => R) {
    this.#create = create
    this.#idle = Array.from({ length: size }, (_, at) => ({
      number: at + 1,
      made: null,
      vacated: Promise.resolve(),
      usedMs: 0
    }))
  }

  /** Fewer than `size` calls may be under way, beside that of `warmAnother`. The runner is stopped if `work` throws. */
  async use<T>({ purpose, waiting, work, leavesWarm }: Call<R, T>): Promise<T> {
    const slot = waiting && this.#isWorthWaiting(purpose) ? await this.#wait(purpose, waiting) : this.#take(purpose)
    const takenMs = performance.now()
    try {
      if (slot.made === null || !fits(slot, purpose)) {
        await vacate(slot)
        slot.made = { ...purpose, runner: this.#create(slot.number, purpose.stateDir), isWarm: false }
        await slot.made.runner.start()
      }
      const { made } = slot
      const result = await work(made.runner, made.isWarm ? 0 : this.#overdueMs)
      const isWarm = leavesWarm(result)
      if (isWarm && !made.isWarm) this.#startMs = performance.now() - takenMs
      made.isWarm = isWarm
      return result
    } catch (error) {
      await vacate(slot)
      throw error
    } finally {
      slot.usedMs = performance.now()
      this.#busy.delete(slot)
      this.#idle.push(slot)
      this.#serveWaiters()
    }
  }

  /** Stops the runners of a replica that no read uses. */
  async close(stateDir: string): Promise<void> {
    await Promise.all(this.#idle.filter(({ made }) => made?.stateDir === stateDir).map(vacate))
  }

  async closeIdle(isDue: (runner: R) => boolean): Promise<void> {
    await Promise.all(this.#idle.filter(({ made }) => made !== null && isDue(made.runner)).map(vacate))
  }

  /** Stops the runners that have long been idle. The one that was used last stays as long as its replica does. */
  async closeSpare(): Promise<void> {
    const sinceMs = performance.now() - Math.max(RUNNER_LIMITS.idleMs, RUNNER_LIMITS.idlePerStart * this.#startMs)
    const isUsual = ({ made }: Slot<R>): boolean => made?.isApart === false
    const kept = [...this.#idle, ...this.#busy].findLast(isUsual)
    await Promise.all(this.#idle.filter((slot) => slot !== kept && slot.usedMs < sinceMs).map(vacate))
  }

  get startMs(): number {
    return this.#startMs
  }

  /** True while a call runs on a program that has not answered yet. */
  get isStarting(): boolean {
    return [...this.#busy].some(({ made }) => made?.isWarm !== true && made?.isApart !== true)
  }

  get #overdueMs(): number {
    return Math.max(RUNNER_LIMITS.overdueMsMin, RUNNER_LIMITS.overdueFactor * this.#startMs)
  }

  /** True if no warm runner is free, but one is likely to be before a program could start. */
  #isWorthWaiting(purpose: Purpose): boolean {
    const isWarm = (slot: Slot<R>): boolean => isWarmFor(slot, purpose)
    const isWarming = this.#warming?.stateDir === purpose.stateDir
    return !this.#idle.some(isWarm) && (isWarming || [...this.#busy].some(isWarm))
  }

  #wait(purpose: Purpose, { signal, isLate, warmAnother }: Waiting): Promise<Slot<R>> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted()
      const leave = (): void => {
        this.#waiters.delete(waiter)
        clearInterval(timer)
        signal.removeEventListener('abort', onAbort)
      }
      const onAbort = (): void => {
        leave()
        reject(signal.reason)
      }
      const waiter: Waiter<R> = {
        purpose,
        settle: (slot) => {
          leave()
          resolve(slot)
        }
      }
      const sinceMs = performance.now()
      const timer = setInterval(() => {
        // The read that warms another runner may hang, as the one on the busy runner does.
        if (performance.now() - sinceMs > this.#overdueMs) waiter.settle(this.#take(purpose))
        else if (this.#warming === null) void this.#warm(purpose, warmAnother)
      }, RUNNER_LIMITS.patienceMs)
      signal.addEventListener('abort', onAbort)
      this.#waiters.add(waiter)
      if (isLate && this.#warming === null) void this.#warm(purpose, warmAnother)
    })
  }

  async #warm(purpose: Purpose, warmAnother: () => Promise<void>): Promise<void> {
    this.#warming = purpose
    await warmAnother()
    this.#warming = null
    this.#serveWaiters()
  }

  #serveWaiters(): void {
    for (const { purpose, settle } of this.#waiters) if (!this.#isWorthWaiting(purpose)) settle(this.#take(purpose))
  }

  /** Prefers a warm runner, then a fitting one, then an empty slot, and replaces the least recently used runner at last. */
  #take(purpose: Purpose): Slot<R> {
    let at = this.#idle.findLastIndex((slot) => isWarmFor(slot, purpose))
    if (at < 0) at = this.#idle.findLastIndex((slot) => fits(slot, purpose))
    if (at < 0) at = this.#idle.findIndex(({ made }) => made === null)
    const slot = this.#idle.splice(Math.max(0, at), 1)[0] as Slot<R>
    this.#busy.add(slot)
    return slot
  }
}

function fits({ made }: Slot<Runner>, { stateDir, isApart }: Purpose): boolean {
  return made?.stateDir === stateDir && made.isApart === isApart
}

function isWarmFor(slot: Slot<Runner>, purpose: Purpose): boolean {
  return slot.made?.isWarm === true && fits(slot, purpose)
}

function vacate(slot: Slot<Runner>): Promise<void> {
  if (slot.made === null) return slot.vacated
  const stopped = slot.made.runner.stop()
  slot.made = null
  slot.vacated = stopped.catch(() => {})
  return stopped
}
