/**
 * Times the individual requests of an execution, so that a request that hangs or crashes can be blamed on its sender
 * and the others can be retried without it (protocols/retries.md).
 *
 * - A mark is a 12-byte record that the program appends to a file: its kind, the user, the index of that user's
 *   request, and a proposed budget. The kinds say that a request runs, waits or has ended, or that leftover work such
 *   as a timer runs.
 * - The budget is the time that one request may take. Together, the requests are bound only by the limits of the
 *   execution, so honest work is not discarded because there was more of it than the nodes expected.
 * - The suspect is the request that was running or waiting when the execution failed.
 *
 * The marks are read at each of the watchdog's polls, so times are samples and differ between nodes. The
 * report is therefore only this node's opinion, which the network still has to agree on.
 *
 * For example, with a budget of 2 s a program marks Alice's request 0, then Bob's request 0, and hangs. Once the polls
 * have seen Bob's mark for 2 s, `poll` returns a reason to kill the program, and `report` names Bob's request.
 */

import { fstatSync, readSync } from 'node:fs'
import { RETRY_LIMITS } from '../../base/codec/limits.ts'
import type { Edition } from '../../base/compat/edition.ts'
import type { ConsensusConfig, PublicKey } from '../../base/model/index.ts'
import { isInJobRange, JOB_INDEXES, type JobReport, standsForJobs } from '../../base/model/jobs.ts'
import type { RequestReport, StopCause } from '../../base/model/retry.ts'
import { WIRE, wireOf } from '../../base/model/wire.ts'
import { orElse } from '../../base/util/thrown.ts'
import type { Execution, PartyVerdict, UndoneRequest } from '../types.ts'
import { JobMeter } from './job-meter.ts'
import { suspectAmongJobs } from './job-suspect.ts'
import type { Checkpoint, RefusalWatch } from './refusals.ts'
import { type LineActivity, SharedPause } from './shared-pause.ts'

/** The default budget. Whether it applies depends on a ledger's wire version, and is the same on all nodes. */
const DEFAULT_MS = 2000
/** The runs that an adapter asks to undo may take this many budgets together. */
const UNDO_BUDGETS = 2
/**
 * If the node was stalled, it cannot know whether the program ran meanwhile. A gap between two polls counts at most
 * this much.
 */
const GAP_MS_MAX = 250
const MARK_BYTES = 12
const FILE_BYTES_MAX = 16 * 1024 * 1024
const KINDS = { request: 1, wait: 2, end: 3, leftover: 4, nextJob: 5, jobFunction: 6, jobError: 7, partyTimeout: 11 }
const CHECKPOINT_KIND = 12
const VERDICT_KINDS: Record<number, PartyVerdict> = { 8: 'accepted', 9: 'rejected', 10: 'silent' }

interface Mark {
  kind: number
  user: PublicKey | undefined
  index: number
  /** The budget that the program proposes, or 0. */
  budgetMs: number
}

/** A checkpoint, with its request and the place of its note in the file of marks. */
interface NotedCheckpoint extends Checkpoint {
  user: PublicKey
  index: number
  position: number
  length: number
}

export interface Budget {
  ms: number
  /** The project has set it, so the program's own proposal does not count. */
  isSet: boolean
}

/** Null where requests are not marked. It does not look at the program, so `findBudget` may find a shorter default. */
export function budgetOf(config: ConsensusConfig | undefined, settings: readonly string[] = []): Budget | null {
  if (config === undefined || config.interface === 'hotpocket' || wireOf(config) < WIRE.retries) return null
  const set = Number(settings.find((setting) => setting.startsWith('budget='))?.slice('budget='.length))
  if (set > 0) return { ms: set, isSet: true }
  if (wireOf(config) >= WIRE.noDefaultBudget) return { ms: config.execTimeoutMs, isSet: false }
  return { ms: defaultMsOf(config), isSet: false }
}

const defaultMsOf = ({ execTimeoutMs }: ConsensusConfig): number => Math.min(DEFAULT_MS, Math.ceil(execTimeoutMs / 4))

/**
 * Like `budgetOf`, but gives a program the default of its edition, the release that it was written for. An adapter
 * proposes a budget of its own.
 */
export async function findBudget(
  config: ConsensusConfig | undefined,
  settings: readonly string[] | undefined,
  findEdition: () => Promise<Edition | null>
): Promise<Budget | null> {
  const budget = budgetOf(config, settings)
  if (config === undefined || budget?.isSet !== false || wireOf(config) < WIRE.editionBudget) return budget
  if (settings?.some((setting) => setting.startsWith('adapter='))) return budget
  const edition = await findEdition()
  return edition === '0.4' || edition === '0.6' ? { ms: defaultMsOf(config), isSet: false } : budget
}

/**
 * Times the requests of one execution. Marks go to a file and not to a pipe, so that writing one does not wake the
 * node, and a request that finishes between two polls costs the node nothing.
 */
export class RequestClock {
  /** The time for which each user's requests were seen running. */
  readonly costs = new Map<PublicKey, number>()
  /** Says what has first exceeded its budget, also in an untimed execution, which goes on. */
  overrun: string | undefined
  /** What the library has said of its calls on the party line. */
  readonly party = { hasTimedOut: false, verdicts: new Map<PublicKey, PartyVerdict>() }
  readonly #execution: Execution
  readonly #budget: Budget
  #keys: PublicKey[] | undefined
  #validators: PublicKey[] | undefined
  #fd: number | null = null
  #last: Mark | null = null
  readonly #line: LineActivity
  readonly #pause: SharedPause
  /** The marks that were read, and the requests that they have begun. */
  #count = 0
  #begun = 0
  /** The scheduled jobs that have begun, the mark of the last, and their time. */
  #jobsBegun = 0
  #lastJob: Mark | null = null
  #jobsMs = 0
  readonly #meter = new JobMeter()
  #nextJobMs: number | undefined
  /** The time since `follow`, and the part of it before the request of the last sample began. */
  #elapsedMs = 0
  #beforeRequestMs = 0
  #polledMs = 0
  #requestMs = 0
  #totalMs = 0
  #unmarkedMs = 0
  /** The number of users with input, if the same process has marked requests in earlier executions. Otherwise 0. */
  #laterSenders = 0
  /** The mark at which a budget ran out. */
  #overdue: Mark | null = null
  readonly #watch: RefusalWatch | null
  readonly #checkpoints: NotedCheckpoint[] = []
  /** Where the next mark begins, since a note may follow a checkpoint. */
  #nextPosition = 0
  /** After `finish`: the refused requests whose writes the node must undo. */
  writers: UndoneRequest[] = []

  constructor(
    execution: Execution,
    budget: Budget,
    line: LineActivity = { sentMessages: 0, lacksMinority: false },
    watch: RefusalWatch | null = null
  ) {
    this.#watch = watch
    this.#line = line
    this.#pause = new SharedPause(line)
    this.#execution = execution
    this.#budget = budget
  }

  /** The fields that are added to the execution's JSON object. @param marks the descriptor's number in the program */
  facts(
    marks: number
  ): { budget: number; marks: number; refusals?: string[] } & Pick<Execution, 'stopped' | 'allJobs'> {
    const { stopped, allJobs, undone = [] } = this.#execution
    const refusals = this.#watch && { refusals: undone.map(({ note }) => note) }
    return { budget: this.#budget.ms, marks, stopped, ...(allJobs && { allJobs }), ...refusals }
  }

  /**
   * @param fd of an empty file, which stays open until `finish`
   * @param hasServed the process has marked requests of earlier executions, which may have left something behind
   */
  follow(fd: number, hasServed = false): void {
    const senders = this.#execution.users.filter(({ inputs }) => inputs.some(({ length }) => length > 0))
    this.#laterSenders = hasServed ? senders.length : 0
    this.#fd = fd
    this.#watch?.begin(fd)
    this.#polledMs = performance.now()
  }

  /** Samples the last mark. Returns a reason if the execution must be aborted. */
  poll(): string | null {
    const before = this.#last
    const nowMs = performance.now()
    const passedMs = Math.min(nowMs - this.#polledMs, GAP_MS_MAX)
    this.#polledMs = nowMs
    this.#elapsedMs += passedMs
    const mark = this.#read()
    if (this.#count * MARK_BYTES > FILE_BYTES_MAX) return `limit of ${FILE_BYTES_MAX} bytes of marks`
    if (mark === null) return this.#awaitFirstMark(passedMs)
    if (before === null) return null
    const isSame = mark.user === before.user && mark.index === before.index
    const isRunning = mark.kind === KINDS.request || mark.kind === KINDS.leftover
    if (!isSame || (mark.kind === KINDS.leftover && before.kind !== mark.kind)) this.#requestMs = 0
    else if (isRunning && before.kind === mark.kind) this.#requestMs += passedMs
    if (!isSame) this.#beforeRequestMs = this.#elapsedMs
    // Each request of this kind will wait for the party line again. A wait for a server's start does not recur.
    const isCost = mark.kind === KINDS.request || (mark.kind === KINDS.wait && this.#line.sentMessages > 0)
    if (isCost && mark.user !== undefined && !standsForJobs(mark)) {
      this.#totalMs += passedMs
      this.costs.set(mark.user, (this.costs.get(mark.user) ?? 0) + passedMs)
      if (mark.kind === KINDS.wait) this.#pause.sample(mark.user, passedMs)
    }
    if (isCost && standsForJobs(mark)) {
      this.#jobsMs += passedMs
      this.#meter.sample(passedMs)
    }
    if (!isRunning || this.#requestMs < this.#budgetMs) return null
    const running = standsForJobs(mark) ? 'the work of scheduled jobs' : 'a request'
    const what = mark.kind === KINDS.leftover ? 'a timer or other work that was left running' : running
    const reason = `${what} took longer than the budget of ${this.#budgetMs} ms`
    this.overrun ??= reason
    if (this.#execution.isUntimed) return null
    this.#overdue = mark
    return reason
  }

  /** Whether the running request waits for the party line or an adapted server. Undefined outside requests. */
  get isWaiting(): boolean | undefined {
    const kind = this.#last?.kind
    return kind === KINDS.wait || kind === KINDS.request ? kind === KINDS.wait : undefined
  }

  /** Reads the last mark, once the program has exited or is suspended. */
  finish(): void {
    this.#read()
    if (this.#fd !== null) this.writers = this.#findWriters(this.#fd)
    this.#fd = null
    this.#pause.refund(this.costs)
  }

  /**
   * Returns how many requests should fit into a retry, and the suspect of a failure. Returns undefined if the program
   * has written no mark.
   *
   * @param failure how the execution failed, or null if it succeeded
   */
  report(failure: 'crash' | 'limit' | null): RequestReport | undefined {
    if (this.#last === null) return undefined
    // Without a budget, a retry that aimed at the whole limit of an execution would break that limit again.
    const quarterMs = (this.#execution.config?.execTimeoutMs ?? Infinity) / 4
    const aimMs = this.#budget.isSet || this.#last.budgetMs > 0 ? this.#budgetMs : Math.min(this.#budget.ms, quarterMs)
    const estimate = this.#totalMs === 0 ? RETRY_LIMITS.requests : (this.#begun * aimMs) / this.#totalMs
    const fits = Math.max(1, Math.min(RETRY_LIMITS.requests, Math.floor(estimate)))
    const [writer] = this.writers
    if (writer !== undefined) return { fits, suspect: { user: writer.user, index: writer.index, cause: 'limit' } }
    // The program may have gone on to the next request before it was killed.
    const { kind, user, index } = this.#overdue ?? this.#last
    const isInRequest = (kind === KINDS.request || kind === KINDS.wait) && index <= RETRY_LIMITS.index
    const cause = failure && this.#causeOf(failure)
    const own = cause !== null && isInRequest && user !== undefined ? { user, index, cause } : undefined
    // Jobs are suspect where no single request is, unless the requests have run out of time without their help.
    const areJobsSlow = standsForJobs({ index }) || this.#jobsMs > quarterMs
    const mayBeJobs = own === undefined || (own.cause === 'full' && areJobsSlow)
    const ofJobs = mayBeJobs && suspectAmongJobs(this.#lastJob, this.#jobsBegun, cause, this.#execution.stopped)
    const suspect = ofJobs || own
    return suspect === undefined ? { fits } : { fits, suspect }
  }

  get jobs(): JobReport | undefined {
    const nextMs = this.#nextJobMs
    const { costs } = this.#meter
    const report = { ran: this.#jobsBegun, ...(costs.size > 0 && { costs }) }
    if (nextMs !== undefined) return { ...report, nextMs }
    return this.#jobsBegun > 0 ? report : undefined
  }

  /**
   * True if a failure may be caused by what an earlier execution left in the process, and the network's retries would
   * not exonerate this execution's users. The network retries nothing without a mark, and blames a crash immediately if
   * only one user's requests have run.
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

  /** The time that the undone runs of the execution may take together. */
  get undoMs(): number {
    return UNDO_BUDGETS * this.#budgetMs
  }

  get #budgetMs(): number {
    return (!this.#budget.isSet && this.#last?.budgetMs) || this.#budget.ms
  }

  #causeOf(failure: 'crash' | 'limit'): StopCause {
    if (this.#overdue !== null) return 'time'
    // A request is not to blame for a limit if those before it have used up most of the execution's time.
    const hasOthers = this.#begun + this.#jobsBegun > 1
    const isLate = hasOthers && 2 * this.#beforeRequestMs > (this.#execution.config?.execTimeoutMs ?? Infinity)
    return failure === 'limit' && isLate ? 'full' : failure
  }

  #findWriters(fd: number): UndoneRequest[] {
    const points = this.#checkpoints.filter(({ position, length }) => position + length <= this.#count * MARK_BYTES)
    return (this.#watch?.findWriters(points) ?? []).map(({ user, index, position, length }) => {
      const note = Buffer.alloc(length)
      orElse(() => readSync(fd, note, 0, length, position), 0)
      return { user, index, note: note.toString('base64') }
    })
  }

  /** @param position where its note begins */
  #takeCheckpoint(mark: Buffer, position: number): void {
    const length = mark.readUInt32BE(4)
    this.#nextPosition = position + length
    const { user, index = 0 } = this.#last ?? {}
    if (user === undefined || index > RETRY_LIMITS.index) return
    const request = this.#begun + this.#jobsBegun
    const hasDatabase = mark.readUInt16BE(2) === 1
    this.#checkpoints.push({ request, isRefusal: length > 0, hasDatabase, user, index, position, length })
  }

  /** Returns false for a mark of another kind. */
  #takePartyMark(kind: number, place: number): boolean {
    this.party.hasTimedOut ||= kind === KINDS.partyTimeout
    const verdict = VERDICT_KINDS[kind]
    if (verdict === undefined) return kind === KINDS.partyTimeout
    this.#validators ??= this.#execution.unl.toSorted()
    const validator = this.#validators[place]
    if (validator !== undefined) this.party.verdicts.set(validator, verdict)
    return true
  }

  /** Reads the marks that are new, and returns the last one. */
  #read(): Mark | null {
    if (this.#fd === null) return null
    const count = Math.floor(fstatSync(this.#fd).size / MARK_BYTES)
    if (count === this.#count || count === 0) return this.#last
    // Of a file that has shrunk or is too large, only the last mark is of use.
    const first = count < this.#count || count * MARK_BYTES > FILE_BYTES_MAX ? count - 1 : this.#count
    const bytes = Buffer.alloc((count - first) * MARK_BYTES)
    try {
      readSync(this.#fd, bytes, 0, bytes.length, first * MARK_BYTES)
    } catch {
      // The program shares the open file, and has made it unreadable. It then marks nothing.
      return this.#last
    }
    this.#keys ??= this.#execution.users.map(({ key }) => key).sort()
    this.#count = count
    for (let at = 0; at < bytes.length; at += MARK_BYTES) {
      const position = first * MARK_BYTES + at
      if (position < this.#nextPosition) continue
      const kind = bytes.readUInt16BE(at)
      if (kind === CHECKPOINT_KIND) {
        this.#takeCheckpoint(bytes.subarray(at), position + MARK_BYTES)
        continue
      }
      const user = this.#keys[bytes.readUInt16BE(at + 2)]
      const index = bytes.readUInt32BE(at + 4)
      if (this.#takePartyMark(kind, index)) continue
      if (kind === KINDS.nextJob) {
        this.#nextJobMs = (Math.floor(this.#execution.timeMs / 1000) + index) * 1000
        continue
      }
      if (kind === KINDS.jobFunction && isInJobRange('function', index))
        this.#meter.select(index - JOB_INDEXES.function)
      if (kind === KINDS.jobError) this.#meter.fail()
      // A request is marked again when it goes on after a wait.
      const isNew = user !== this.#last?.user || index !== this.#last?.index
      this.#last = { kind, user, index, budgetMs: bytes.readUInt32BE(at + 8) }
      if (!isNew || (kind !== KINDS.request && kind !== KINDS.wait)) continue
      if (!standsForJobs({ index })) this.#begun++
      else if (isInJobRange('run', index)) {
        this.#jobsBegun++
        this.#meter.begin()
        this.#lastJob = this.#last
      }
    }
    return this.#last
  }
}
