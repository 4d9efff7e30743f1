/** Follows the marks by which a program says which request it runs. protocols/retries.md specifies them. */
import { fstatSync, readSync } from 'node:fs'
import { RETRY_LIMITS } from '../../codec/limits.js'
import type { ConsensusConfig, PublicKey } from '../../model/index.js'
import type { RequestReport, StopCause } from '../../model/retry.js'
import { WIRE, wireOf } from '../../model/wire.js'
import type { Execution } from '../types.js'

/** The requests of one execution may take this many budgets together. */
const LEDGER_BUDGETS = 2
/** A node that was held up does not know whether the program ran meanwhile, so a long gap counts only this much. */
const GAP_MS_MAX = 250
const MARK_BYTES = 12
const FILE_BYTES_MAX = 16 * 1024 * 1024
const KINDS = { request: 1, wait: 2, end: 3, leftover: 4 }

interface Mark {
  kind: number
  user: PublicKey | undefined
  index: number
  /** The budget that the program proposes, or 0. */
  budgetMs: number
}

export interface Budget {
  ms: number
  /** The project has set it, so the program's own proposal does not count. */
  isSet: boolean
}

/** Null where requests are not marked. Unless the project sets a budget, a request may take as long as an execution. */
export function budgetOf(config: ConsensusConfig | undefined, settings: readonly string[] = []): Budget | null {
  if (config === undefined || config.interface === 'hotpocket' || wireOf(config) < WIRE.retries) return null
  const set = Number(settings.find((setting) => setting.startsWith('budget='))?.slice('budget='.length))
  if (set > 0) return { ms: set, isSet: true }
  return { ms: config.execTimeoutMs, isSet: false }
}

/**
 * Times the requests of one execution. The program appends its marks to a file, which wakes nobody. The node looks at
 * the last mark along with the other limits, so a request that is over between two looks costs it nothing.
 */
export class RequestClock {
  /** The time for which each user's requests were seen running. */
  readonly costs = new Map<PublicKey, number>()
  readonly #execution: Execution
  readonly #budget: Budget
  #keys: PublicKey[] | undefined
  #fd: number | null = null
  #last: Mark | null = null
  #count = 0
  #lookedMs = 0
  #requestMs = 0
  #totalMs = 0
  #unmarkedMs = 0
  /** The users with input, if the process has marked requests of earlier executions. Otherwise 0. */
  #laterSenders = 0
  /** Why this clock has ended the execution. */
  #verdict: { cause: StopCause; mark: Mark } | null = null

  constructor(execution: Execution, budget: Budget) {
    this.#execution = execution
    this.#budget = budget
  }

  /** The keys that a program gets beside the others. @param marks the descriptor's number in the program */
  facts(marks: number): { budget: number; marks: number; stopped: Execution['stopped'] } {
    return { budget: this.#budget.ms, marks, stopped: this.#execution.stopped }
  }

  /**
   * @param fd of an empty file, which stays open until `finish`
   * @param hasServed the process has marked requests of earlier executions, which may have left something behind
   */
  follow(fd: number, hasServed = false): void {
    const senders = this.#execution.users.filter(({ inputs }) => inputs.some(({ length }) => length > 0))
    this.#laterSenders = hasServed ? senders.length : 0
    this.#fd = fd
    this.#lookedMs = performance.now()
  }

  /** Returns the reason if the execution must end. */
  look(): string | null {
    const [before, nowMs] = [this.#last, performance.now()]
    const passedMs = Math.min(nowMs - this.#lookedMs, GAP_MS_MAX)
    this.#lookedMs = nowMs
    const mark = this.#read()
    if (this.#count * MARK_BYTES > FILE_BYTES_MAX) return `limit of ${FILE_BYTES_MAX} bytes of marks`
    if (mark === null) return this.#awaitFirstMark(passedMs)
    if (before === null) return null
    const isSame = mark.user === before.user && mark.index === before.index
    const isRunning = mark.kind === KINDS.request || mark.kind === KINDS.leftover
    if (!isSame || (mark.kind === KINDS.leftover && before.kind !== mark.kind)) this.#requestMs = 0
    else if (isRunning && before.kind === mark.kind) this.#requestMs += passedMs
    if (mark.kind === KINDS.request && mark.user !== undefined) {
      this.#totalMs += passedMs
      this.costs.set(mark.user, (this.costs.get(mark.user) ?? 0) + passedMs)
    }
    if (!isRunning || this.#execution.isUntimed) return null
    const budgetMs = this.#budgetMs
    if (this.#requestMs >= budgetMs) {
      const what = mark.kind === KINDS.leftover ? 'a timer or other work that was left running' : 'a request'
      return this.#end(mark, 'time', `${what} took longer than the budget of ${budgetMs} ms`)
    }
    // A request that has begun keeps its whole budget, or one that hangs late in a ledger would never be found.
    if (isSame || mark.kind !== KINDS.request || this.#totalMs < LEDGER_BUDGETS * budgetMs) return null
    return this.#end(mark, 'full', `the requests took longer than ${LEDGER_BUDGETS * budgetMs} ms together`)
  }

  /** Reads the last mark, once the program has ended or stands still. */
  finish(): void {
    this.#read()
    this.#fd = null
  }

  /**
   * Undefined if the program has marked no request.
   *
   * @param failure how the execution has failed, unless this clock has ended it
   */
  report(failure: 'crash' | 'limit' | null): RequestReport | undefined {
    if (this.#last === null) return undefined
    // Without a budget, a retry that aimed at the whole limit of an execution would break that limit again.
    const aimMs = this.#budget.isSet || this.#last.budgetMs > 0 ? this.#budgetMs : this.#budget.ms / 4
    const pace = this.#totalMs === 0 ? RETRY_LIMITS.requests : (this.#count * aimMs) / this.#totalMs
    const fits = Math.max(1, Math.min(RETRY_LIMITS.requests, Math.floor(pace)))
    // The program may have gone on to the next request before it was killed.
    const { kind, user, index } = this.#verdict?.mark ?? this.#last
    const isInRequest = (kind === KINDS.request || kind === KINDS.wait) && index <= RETRY_LIMITS.index
    if (failure === null || !isInRequest || user === undefined) return { fits }
    return { fits, suspect: { user, index, cause: this.#verdict?.cause ?? failure } }
  }

  /**
   * True if a failure may be the doing of an earlier execution, and no retry by the network would clear its users. The
   * network repeats nothing without a mark, and believes a crash at once where only one user's requests have run.
   */
  mayBeInherited(failure: 'crash' | 'limit' | null): boolean {
    if (failure === null || this.#laterSenders === 0) return false
    return this.#last === null || (failure === 'crash' && this.#laterSenders === 1)
  }

  #awaitFirstMark(passedMs: number): string | null {
    if (this.#laterSenders === 0 || this.#execution.isUntimed) return null
    this.#unmarkedMs += passedMs
    if (this.#unmarkedMs < this.#budget.ms) return null
    return `a timer or other work of an earlier execution took longer than the budget of ${this.#budget.ms} ms`
  }

  /** The time that the requests of the execution may take together. */
  get ledgerMs(): number {
    return LEDGER_BUDGETS * this.#budgetMs
  }

  get #budgetMs(): number {
    return (!this.#budget.isSet && this.#last?.budgetMs) || this.#budget.ms
  }

  #end(mark: Mark, cause: StopCause, reason: string): string {
    this.#verdict = { cause, mark }
    return reason
  }

  #read(): Mark | null {
    if (this.#fd === null) return null
    const count = Math.floor(fstatSync(this.#fd).size / MARK_BYTES)
    if (count === this.#count || count === 0) return this.#last
    const bytes = Buffer.alloc(MARK_BYTES)
    try {
      readSync(this.#fd, bytes, 0, MARK_BYTES, (count - 1) * MARK_BYTES)
    } catch {
      // The program shares the open file, and has made it unreadable. It then marks nothing.
      return this.#last
    }
    this.#keys ??= this.#execution.users.map(({ key }) => key).sort()
    this.#count = count
    this.#last = {
      kind: bytes.readUInt16BE(0),
      user: this.#keys[bytes.readUInt16BE(2)],
      index: bytes.readUInt32BE(4),
      budgetMs: bytes.readUInt32BE(8)
    }
    return this.#last
  }
}
