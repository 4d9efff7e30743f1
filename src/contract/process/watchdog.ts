import { availableParallelism } from 'node:os'
import type { ContractLimits } from '../limits.ts'
import type { Processes } from './process-group.ts'
import { weighMemory } from './process-tree.ts'

/** Most executions are over before the first poll. */
const FIRST_POLL_MS = 15
const POLL_EVERY_MS = 50
/** A longer gap between two polls means that the machine was paused. That is no time of the program. */
const GAP_MS_MAX = 1000
/** An idle program uses at most this share of a core, plus the rounding of the kernel's two counters. */
const IDLE_SHARE = 0.05
const IDLE_SLACK_MS = 20

export interface WatchdogOptions {
  processes: Processes
  limits: ContractLimits
  /** Returns the reason when the execution is past another limit; `pids` are its processes, idle for `idleMs`. */
  check: (pids: readonly number[], idleMs: number) => string | null
  /** Called at most once; the watchdog has stopped. */
  onLimit: (reason: string) => void
}

/**
 * Polls a running execution, and reports when it exceeds its limit of wall time, CPU time, memory, processes or /tmp.
 * The kernel's rlimits apply to each process alone, so only polling can limit their sum. The supervisor does the
 * killing.
 */
export class Watchdog {
  readonly #options: WatchdogOptions
  #deadlineMs: number
  #polledMs = performance.now()
  #timer: NodeJS.Timeout
  #isWeighing = false
  #isStopped = false
  /** The CPU time of the live processes at the last poll, and when that was measured. */
  #cpu = { seconds: 0, measuredMs: performance.now() }
  /** The same, when the processes were last seen busy. */
  #busy = this.#cpu

  constructor(options: WatchdogOptions) {
    this.#options = options
    this.#deadlineMs = performance.now() + options.limits.execTimeoutMs
    this.#timer = this.#schedule(FIRST_POLL_MS)
  }

  stop(): void {
    this.#isStopped = true
    clearTimeout(this.#timer)
  }

  /** True if the processes could have reached their CPU time limit since the last poll, by using all cores. */
  mayHaveReachedCpuLimit(): boolean {
    const unseenSeconds = (availableParallelism() * (performance.now() - this.#cpu.measuredMs)) / 1000
    return this.#cpu.seconds + unseenSeconds >= this.#options.limits.cpuSeconds
  }

  /** One timer serves the next poll or the deadline, whichever comes first. */
  #schedule(waitMs: number): NodeJS.Timeout {
    const leftMs = Math.ceil(this.#deadlineMs - performance.now())
    if (leftMs > waitMs) return setTimeout(() => this.#tick(), waitMs)
    const reason = `wall time limit of ${this.#options.limits.execTimeoutMs} ms`
    return setTimeout(() => this.#trip(reason), Math.max(0, leftMs))
  }

  #tick(): void {
    const nowMs = performance.now()
    this.#deadlineMs += Math.max(0, nowMs - this.#polledMs - GAP_MS_MAX)
    if (nowMs - this.#polledMs > GAP_MS_MAX) this.#busy = { ...this.#busy, measuredMs: nowMs }
    this.#polledMs = nowMs
    let reason: string | null = null
    try {
      reason = this.#poll()
    } catch {
      // A fault of the node, such as a broken disk, must not fail the contract. The next poll tries again.
    }
    if (reason !== null) this.#trip(reason)
    else this.#timer = this.#schedule(POLL_EVERY_MS)
  }

  #trip(reason: string): void {
    this.stop()
    this.#options.onLimit(reason)
  }

  #poll(): string | null {
    const { processes, limits, check } = this.#options
    const totals = processes.measure(limits.processes)
    const { pids, count, residentBytes, largestBytes, cpuSeconds, tmpBytes = 0 } = totals
    // Processes that have ended take their CPU time with them.
    if (count > 0 && cpuSeconds >= this.#cpu.seconds)
      this.#cpu = { seconds: cpuSeconds, measuredMs: totals.measuredMs ?? performance.now() }
    if (count > limits.processes) return `limit of ${limits.processes} processes`
    if (largestBytes > limits.memoryBytes) return this.#memoryReason
    if (residentBytes > limits.memoryBytes) void this.#weigh(pids)
    if (cpuSeconds > limits.cpuSeconds) return `CPU time limit of ${limits.cpuSeconds} s`
    if (tmpBytes > limits.tmpBytes) return `limit of ${limits.tmpBytes} bytes in /tmp`
    return check(pids, this.#measureIdle(cpuSeconds, totals.measuredMs))
  }

  #measureIdle(seconds: number, measuredMs = performance.now()): number {
    const passedMs = Math.max(0, measuredMs - this.#busy.measuredMs)
    if (1000 * Math.abs(seconds - this.#busy.seconds) <= IDLE_SLACK_MS + IDLE_SHARE * passedMs) return passedMs
    this.#busy = { seconds, measuredMs }
    return 0
  }

  get #memoryReason(): string {
    return `memory limit of ${this.#options.limits.memoryBytes} bytes`
  }

  /** Forked processes share many pages, which must count only once. */
  async #weigh(pids: readonly number[]): Promise<void> {
    if (this.#isWeighing) return
    this.#isWeighing = true
    const { memoryBytes } = this.#options.limits
    const bytes = await weighMemory(pids, memoryBytes)
    this.#isWeighing = false
    if (bytes > memoryBytes && !this.#isStopped) this.#trip(this.#memoryReason)
  }
}
