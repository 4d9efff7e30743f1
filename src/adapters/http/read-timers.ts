/**
 * Notices that a read has set a timer, by which it may save after its response. Reads run without the tracer, but /proc
 * names the call in which each thread sleeps, and so its timeout.
 *
 * A runtime shows only its earliest timer. So a timer counts as the read's if it ends before all that the server had already, or
 * if its thread is new. One that hides behind a ticker of the same event loop cannot be seen, nor a flag that a ticker acts on.
 */
import { readSync } from 'node:fs'
import { withFile } from '../file-blocks.ts'
import { orElse, readRecord, type Thread } from '../machine.ts'
import type { WebServer } from './server.ts'

/** For each call that waits: the argument with its timeout, and what that is. */
type Timeout = [argument: number, form: 'ms' | 'timeval' | 'timespec' | 'futex' | 'clock']
const WAITS: Partial<Record<string, Record<number, Timeout>>> = {
  x64: {
    7: [2, 'ms'], // poll
    23: [4, 'timeval'], // select
    35: [0, 'timespec'], // nanosleep
    202: [3, 'futex'],
    230: [2, 'clock'], // clock_nanosleep
    232: [3, 'ms'], // epoll_wait
    270: [4, 'timespec'], // pselect6
    271: [2, 'timespec'], // ppoll
    281: [3, 'ms'] // epoll_pwait
  },
  arm64: {
    22: [3, 'ms'],
    72: [4, 'timespec'],
    73: [2, 'timespec'],
    98: [3, 'futex'],
    101: [0, 'timespec'],
    115: [2, 'clock']
  }
}
/** After a pause, the kernel goes on with some waits under this number. */
const RESTART_SYSCALL = process.arch === 'x64' ? 219 : 128
const FUTEX = { operation: 0x7fn, wait: 0n, waitBitset: 9n }
const TIMER_ABSTIME = 1n
/** No machine has been up for this long, so a later deadline is one of the wall clock. */
const WALL_MS_MIN = 5e11
/** Runtimes round their timeouts, and wake a little late. */
const SLACK_MS = 3
/** Where it is allowed to guess, a timer of about the same length is not awaited after this many have saved nothing. */
const VAIN_MAX = 2

/** When a thread's wait ends, by `performance.now()`. That is a range, because /proc does not tell when it began. */
interface Wait {
  runs: string
  firstMs: number
  lastMs: number
}

/** Returns the length of a thread's wait, or what is left of it. Returns null if that is as before a pause. */
function readTimeout(id: string): { ms: number; isLeft: boolean } | null {
  const [call, ...args] = readRecord(`/proc/${id}/syscall`).split(' ')
  if (Number(call) === RESTART_SYSCALL) return null
  if (call?.startsWith('running')) return { ms: 0, isLeft: true }
  const none = { ms: Infinity, isLeft: true }
  const [argument, form] = WAITS[process.arch]?.[Number.parseInt(call ?? '', 10)] ?? []
  if (argument === undefined) return none
  const [value, flags] = [BigInt(args[argument] ?? 0), BigInt(args[1] ?? 0)]
  if (form === 'ms')
    return BigInt.asIntN(32, value) < 0n ? none : { ms: Number(BigInt.asIntN(32, value)), isLeft: false }
  const operation = form === 'futex' ? flags & FUTEX.operation : FUTEX.wait
  if (value === 0n || ![FUTEX.wait, FUTEX.waitBitset].includes(operation)) return none
  const parts = new BigInt64Array(2)
  if (orElse(() => withFile(`/proc/${id}/mem`, 'r', (fd) => readSync(fd, parts, 0, 16, value)), 0) < 16) return none
  const ms = 1000 * Number(parts[0]) + Number(parts[1]) / (form === 'timeval' ? 1e3 : 1e6)
  const isDeadline = operation === FUTEX.waitBitset || (form === 'clock' && (flags & TIMER_ABSTIME) !== 0n)
  const nowMs = ms > WALL_MS_MIN ? Date.now() : Number(process.hrtime.bigint()) / 1e6
  return { ms: isDeadline ? ms - nowMs : ms, isLeft: isDeadline }
}

export class ReadTimers {
  private readonly mayGuess: boolean
  /** By the thread's id. */
  #waits = new Map<string, Wait>()
  /** When they were last known to be true. */
  #seenMs = 0
  /** By the binary logarithm of a timer's length: how many more may be awaited in vain. */
  readonly #patience = new Map<number, number>()
  #awaited = 0

  /** @param mayGuess the project has said when its server saves, so timers that seem harmless may be ignored */
  constructor(mayGuess: boolean) {
    this.mayGuess = mayGuess
  }

  /** True if a timer may have run since the last read. */
  get hasRunOut(): boolean {
    return this.#firstMs <= performance.now()
  }

  /** Call this when the server ends. */
  forgetThreads(): void {
    this.#waits.clear()
    this.#seenMs = performance.now()
  }

  /** The waits are as the last read has left them, unless one has run out since. */
  async beginRead(server: WebServer): Promise<void> {
    if (this.#waits.size === 0 || this.hasRunOut) {
      await server.settle(0)
      this.#update(server.threads)
    }
    this.#seenMs = performance.now()
  }

  /** Call this once the server is quiet. Returns the time by which the read's timers have run, which may be after `endMs`. */
  endRead(server: WebServer, endMs: number): number | null {
    const [before, firstMs, beganMs] = [this.#waits, this.#firstMs, this.#seenMs]
    this.#update(server.threads)
    const nowMs = performance.now()
    const isOfRead = ([id, { lastMs }]: [string, Wait]) => !before.has(id) || lastMs + SLACK_MS < firstMs
    const dues = [...this.#waits].filter(isOfRead).map(([, { lastMs }]) => lastMs + SLACK_MS)
    const dueMs = Math.max(
      ...dues.filter((ms) => ms > beganMs && Number.isFinite(ms) && (ms <= endMs || !this.mayGuess))
    )
    this.#awaited = Math.round(Math.log2(Math.max(1, dueMs - nowMs)))
    const isIgnored = this.mayGuess && this.#patience.get(this.#awaited) === 0
    return Number.isFinite(dueMs) && !isIgnored ? dueMs : null
  }

  /** Call this once the timers of `endRead` have run, and the server is quiet again. */
  noteOutcome(server: WebServer, hasSaved: boolean): void {
    this.#patience.set(this.#awaited, hasSaved ? Infinity : (this.#patience.get(this.#awaited) ?? VAIN_MAX) - 1)
    this.#update(server.threads)
  }

  get #firstMs(): number {
    return Math.min(...Array.from(this.#waits.values(), ({ firstMs }) => firstMs))
  }

  #update(threads: Thread[]): void {
    const [before, sinceMs] = [this.#waits, this.#seenMs]
    const waitOf = ({ id, runs }: Thread): Wait => {
      const old = before.get(id)
      const timeout = old?.runs === runs ? null : readTimeout(id)
      if (timeout === null) return { firstMs: Infinity, lastMs: Infinity, ...old, runs }
      const lastMs = performance.now() + timeout.ms
      return { runs, firstMs: timeout.isLeft ? lastMs : sinceMs + timeout.ms, lastMs }
    }
    this.#waits = new Map(threads.map((thread) => [thread.id, waitOf(thread)]))
    this.#seenMs = performance.now()
  }
}
