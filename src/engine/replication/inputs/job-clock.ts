/**
 * Starts a ledger when a scheduled job is due. Each execution says when that is. The validator then proposes a "tick",
 * which is an input of the clock, a user whose key everybody knows. The contract runs due jobs in any execution. But
 * the tick makes that ledger one with an input, so a job that spoils it gets a request's retries. It also tells the library
 * how many jobs fit into the ledger (job-estimates.ts).
 *
 * The users' inputs stay out of the proposal with a tick. A bad job then discards none of them, and after a halt they wait
 * here until the missed jobs have run.
 *
 * Invariants:
 * - It only chooses when and what this validator proposes. The library keeps the order of jobs and requests without it.
 * - Ticks are limited in rate, and become rare while they run no job, so no program can make the network spin.
 * - Inputs are held back only from a proposal that advances the jobs.
 *
 * See "Ticks" in protocols/jobs.md.
 */

import { encodeRequestBatch, REQUEST_BATCH } from '../../../base/codec/request-batch.ts'
import { openBatch } from '../../../base/codec/signed-batch.ts'
import { createKeyPair, Signer } from '../../../base/crypto/index.ts'
import type { ExecutionResult, Ledger, LedgerInput } from '../../../base/model/index.ts'
import { CLOCK_KEY, type JobReport } from '../../../base/model/jobs.ts'
import { carriedIn, hasEffect, workOf } from '../../../base/model/retry.ts'
import { backoffAfter } from '../../../base/util/pause.ts'
import { TokenBucket } from '../../../base/util/rates/token-bucket.ts'
import type { Clock } from '../../api/data.ts'
import type { ProposalContent } from '../driver/proposal-content.ts'
import { JobEstimates, type PaceConfig } from './job-estimates.ts'

const CLOCK_SEED = 'hp-p2p/clock/1'
/** The burst serves the runs that a halt has missed, at a thousand for each tick. */
const TICKS = { perSecond: 2, burst: 64 }
/** The first tick may come before the ledgers' time has reached the job's, and its effect is agreed only by the second. */
const FREE_TICKS = 2
const BACKOFF = { firstMs: 250, mostMs: 60_000 }
/** The wall clock may jump, so a long wait is made of short ones. */
const WAIT_MS_MAX = 1000
/** An idle network closes its ledgers more often than this. */
const HALT_MS = 60_000
const MINUTE_MS = 60_000
const NEVER = Number.POSITIVE_INFINITY

export interface JobClockOptions {
  clock?: Clock | undefined
  driver: { readonly mayVote: boolean; inputsWaiting(): void }
  chain: { readonly agreed: PaceConfig }
  /** Whether the state has a schedule. Only an execution can tell what is due in it. */
  hasSchedule(): boolean
  /** False while this node lacks the deduplication log, as after a restore. It then rejects any proposal with a batch. */
  takesBatches(): boolean
  signal: AbortSignal
}

export interface Executed {
  ledger: Ledger
  result: Pick<ExecutionResult, 'status'>
  isSkipped: boolean
  jobs?: JobReport | undefined
}

/** What the jobs ask of one proposal. */
export interface JobTurn {
  ticks: ProposalContent['inputs']
  holdsInputs: boolean
}

const isTick = ({ user }: LedgerInput): boolean => user === CLOCK_KEY

export class JobClock {
  readonly #options: JobClockOptions
  readonly #clock: Clock
  readonly #ticks = new TokenBucket(TICKS.perSecond, TICKS.burst)
  readonly #estimates = new JobEstimates()
  /** The last ledger whose execution has left jobs due. */
  #behindSeq = Number.NEGATIVE_INFINITY
  #signer: Signer | undefined
  #last: Executed | null = null
  #isHeldForHalt = false
  /** When the next job is due in the agreed state, on which the last execution has run. */
  #agreedMs = NEVER
  #isUnknown: boolean
  /** The ticks since the network has last kept a job's run. */
  #fruitless = 0
  /** By performance.now(). */
  #notBeforeMs = 0
  #timer: NodeJS.Timeout | undefined

  constructor(options: JobClockOptions) {
    this.#options = options
    this.#clock = options.clock ?? Date
    this.#isUnknown = options.hasSchedule()
    options.signal.addEventListener('abort', () => clearTimeout(this.#timer))
  }

  start(): void {
    this.#wake()
  }

  /** True while requests wait for a backlog of jobs, and until the ledger after it, in which they may turn out to have expired. */
  get hasBacklog(): boolean {
    return this.#last !== null && this.#last.ledger.header.seq <= this.#behindSeq + 1
  }

  /** Call this for each ledger that this process executes or skips, before consensus gets the result. */
  executed(run: Executed): void {
    const { header } = run.ledger
    if (this.#last?.ledger.header.seq !== header.seq - 1) {
      // The state was copied or found at the start, so earlier executions say nothing about it.
      this.#isUnknown = this.#options.hasSchedule()
      this.#agreedMs = NEVER
    } else if (this.#isChanged && hasEffect(header.result.status)) {
      const { ran, costs } = this.#last?.jobs ?? {}
      // To stop a job, or to pass over paused ones, is progress too.
      if (ran || costs || this.#dueMs !== this.#agreedMs) this.#fruitless = this.#notBeforeMs = 0
      this.#agreedMs = this.#dueMs
    }
    if (!hasEffect(header.result.status)) this.#estimates.discarded(this.#last?.jobs)
    this.#estimates.measured(run.jobs)
    const leavesDue = run.result.status !== 'ok' || (run.jobs?.nextMs ?? NEVER) <= header.timeMs
    if (leavesDue && (run.jobs?.ran || run.jobs?.costs)) this.#behindSeq = header.seq
    // If the first execution is discarded, its time is still the best guess.
    if (this.#isUnknown) this.#agreedMs = run.jobs?.nextMs ?? NEVER
    if (run.jobs?.ran) this.#agreedMs = Math.min(this.#agreedMs, header.timeMs)
    this.#isUnknown &&= run.isSkipped
    this.#last = run
    this.#wake()
  }

  /** Call this once for each proposal. */
  takeTurn(): JobTurn {
    if (this.#isUnknown || this.#last === null) return { ticks: [], holdsInputs: this.#isUnknown }
    const { ledger } = this.#last
    // A ledger without new inputs runs a group. Whether the last run of the tick counts is not agreed yet.
    if (carriedIn(ledger.retry).some(isTick)) return { ticks: [], holdsInputs: this.#agreedMs <= this.#clock.now() }
    if (this.#waitMs > 0) return { ticks: [], holdsInputs: false }
    this.#ticks.take()
    const excess = ++this.#fruitless - FREE_TICKS
    if (excess >= 0) this.#notBeforeMs = performance.now() + backoffAfter(excess, BACKOFF)
    // Where ledgers are slower than jobs fall due, requests must still get every other one.
    const isUsersTurn = workOf(ledger).some(isTick) && this.#dueMs > ledger.header.timeMs
    // After a halt, the others' proposals may be from before it, and give a new input a time before its deadline.
    // The ledger's own time tells a halt, because a validator that returns may have executed it only now.
    // Never twice in a row, or a network with a very slow pace would serve no requests.
    this.#isHeldForHalt = isUsersTurn && !this.#isHeldForHalt && this.#clock.now() - ledger.header.timeMs > HALT_MS
    return { ticks: [this.#signTick(ledger)], holdsInputs: !isUsersTurn || this.#isHeldForHalt }
  }

  /** True if the last execution has succeeded here, and so says what is due unless the network discards it. */
  get #isChanged(): boolean {
    return this.#last !== null && !this.#last.isSkipped && this.#last.result.status === 'ok'
  }

  get #dueMs(): number {
    return this.#isChanged ? (this.#last?.jobs?.nextMs ?? NEVER) : this.#agreedMs
  }

  get #waitMs(): number {
    const refillMs = this.#ticks.left > 0 ? 0 : 1000 / TICKS.perSecond
    // Nothing retries jobs that have run in a ledger without inputs, so a tick follows in case that is discarded.
    const hasRunIdle = this.#last?.jobs?.ran && workOf(this.#last.ledger).length === 0
    const ms = Math.max(
      hasRunIdle ? 0 : this.#dueMs - this.#clock.now(),
      this.#notBeforeMs - performance.now(),
      refillMs
    )
    // If every validator proposed a tick that none may take, the network would halt. Idle ledgers run the jobs meanwhile.
    return ms > 0 || this.#options.takesBatches() ? ms : WAIT_MS_MAX
  }

  #wake(): void {
    const { driver, signal } = this.#options
    clearTimeout(this.#timer)
    const waitMs = this.#isUnknown ? 0 : this.#waitMs
    if (signal.aborted || waitMs === NEVER) return
    if (waitMs <= 0 && driver.mayVote) driver.inputsWaiting()
    this.#timer = setTimeout(() => this.#wake(), waitMs > 0 ? Math.min(waitMs, WAIT_MS_MAX) : WAIT_MS_MAX)
  }

  /** Validators with equal estimates sign the same bytes, which a ledger takes once. Several ticks in a ledger do no harm. */
  #signTick({ header, hash }: Ledger): JobTurn['ticks'][number] {
    this.#signer ??= new Signer(createKeyPair(Buffer.from(CLOCK_SEED.padEnd(32, '\0'))))
    const content = encodeRequestBatch({
      networkId: header.networkId,
      expiryMs: (Math.floor(this.#clock.now() / MINUTE_MS) + 3) * MINUTE_MS,
      nonce: Buffer.from(hash, 'hex').subarray(0, REQUEST_BATCH.nonceBytes),
      isRaw: true,
      messages: [Buffer.from(this.#estimates.toTick(this.#options.chain.agreed))]
    })
    const { kind, id, batch } = openBatch(CLOCK_KEY, content, this.#signer.sign(content))
    return { kind, user: CLOCK_KEY, ordinal: 0, id, content, batch }
  }
}
