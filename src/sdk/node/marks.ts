/**
 * Reports to the node which request is running, so that one bad request cannot fail a whole ledger for good.
 *
 * Before each request, the library writes a 12-byte "mark" to a descriptor that the node reads. If the program then
 * hangs or crashes, the last mark names the suspect. Once the validators have agreed on it, the ledger's inputs run
 * again, and that request is listed in `stopped`: the library refuses it without calling the handler.
 *
 * Further marks pause the request's time budget during a wait, and say that the requests are over. protocols/retries.md
 * has the format.
 */
import { fs } from './builtins.js'

/** What a node that gives requests a budget says about an execution. */
export interface BudgetFacts {
  /** In milliseconds. */
  budget?: number
  /** The descriptor for the marks. */
  marks?: number
  /** The messages from `first` to `last` of these users must be refused. */
  stopped?: { user: string; first: number; last: number; reason: string }[]
  /** Present if this ledger and the last one have no inputs, and the last one's execution was discarded. */
  idleFailed?: 1
  /** Present if the node takes the frame `undo`: the notes of this execution's earlier runs, in base64. */
  undone?: { user: string; index: number; note: string }[]
}

const KINDS = { request: 1, wait: 2, end: 3, leftover: 4 }
/** Scheduled jobs are marked with the indexes from this one on, which no real message has. */
const JOBS_INDEX = 2 ** 30
/** Without a budget, an execution logs where it is after this long. */
export const STUCK_MS = 5000

class Marks {
  /** An adapter proposes the budget that suits its own timeout. */
  proposedMs = 0
  /** Is called at each mark, with the time after which the program counts as stuck, or with 0 while it only waits. */
  onProgress: (stuckMs: number) => void = () => {}
  /** The message that was marked last. */
  current = { user: '', index: 0 }
  readonly #mark = Buffer.alloc(12)
  #facts: BudgetFacts = {}
  #kind = 0
  #waits = 0

  /** A request that runs for this long logs its stack, because the node would kill it without any trace. */
  get stuckMs(): number {
    const { budget } = this.#facts
    return budget === undefined ? STUCK_MS : Math.min(STUCK_MS, 0.5 * (this.proposedMs || budget))
  }

  get facts(): BudgetFacts {
    return this.#facts
  }

  begin(facts: BudgetFacts): void {
    this.#facts = facts
    this.#kind = 0
    this.#waits = 0
  }

  /**
   * Marks a message, and returns the reason if the nodes have agreed that it must not run.
   *
   * @param place the user's index in `users`
   */
  request(user: string, place: number, index: number): string | undefined {
    this.current = { user, index }
    this.#mark.writeUInt16BE(place, 2)
    this.#mark.writeUInt32BE(index, 4)
    this.#mark.writeUInt32BE(this.proposedMs, 8)
    this.#write(KINDS.request)
    return this.#facts.stopped?.find((each) => each.user === user && each.first <= index && index <= each.last)?.reason
  }

  /** Returns the number with which the jobs were marked, if the nodes have agreed that they failed an execution. */
  get stoppedJobs(): number | undefined {
    const stop = this.#facts.stopped?.find(({ first, last }) => first >= JOBS_INDEX && first === last)
    return stop && stop.first - JOBS_INDEX
  }

  /**
   * Marks the scheduled jobs as a message of a user who has input, because only then do the nodes retry the ledger's
   * inputs. The proposed budget leaves time for several retries.
   */
  jobs(place: number, number: number): void {
    this.#mark.writeUInt16BE(place, 2)
    this.#mark.writeUInt32BE(JOBS_INDEX + number, 4)
    this.#mark.writeUInt32BE(Math.floor((this.#facts.budget ?? 0) / 4), 8)
    this.#write(KINDS.request)
  }

  /** The time until `waiting` settles does not count against the request's budget. */
  async uncounted<Value>(waiting: Promise<Value>): Promise<Value> {
    this.#waits++
    if (this.#waits === 1 && this.#kind === KINDS.request) this.#write(KINDS.wait)
    try {
      return await waiting
    } finally {
      this.#waits = Math.max(0, this.#waits - 1)
      if (this.#waits === 0 && this.#kind === KINDS.wait) this.#write(KINDS.request)
    }
  }

  endRequests(): void {
    if (this.#kind !== 0) this.#write(KINDS.end)
  }

  /**
   * Reports that all work is done, and that the execution now waits only for timers or sockets that handlers left open.
   */
  awaitLeftovers(): void {
    if (this.#kind !== 0) this.#write(KINDS.leftover)
  }

  #write(kind: number): void {
    if (this.#facts.marks === undefined) return
    this.#kind = kind
    this.#mark.writeUInt16BE(kind, 0)
    fs.writeSync(this.#facts.marks, this.#mark)
    this.onProgress(kind === KINDS.request ? this.stuckMs : kind === KINDS.wait ? 0 : STUCK_MS)
  }
}

/** A process runs one execution at a time. */
export const marks = new Marks()
