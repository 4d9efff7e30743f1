/**
 * Reports to the node which request is running, so that one bad request cannot fail a whole ledger for good.
 *
 * Before each request, the library writes a 12-byte "mark" to a descriptor that the node reads. If the program then
 * hangs or crashes, the last mark names the suspect. Once the validators have agreed on it, the ledger's inputs run
 * again, and that request is listed in `stopped`: the library refuses it without calling the handler.
 *
 * Further marks pause the request's time budget during a wait, and say that the requests are over. protocols/retries.md
 * has the format, and protocols/jobs.md that of the marks for scheduled jobs.
 */
import { fs } from './builtins.ts'

/** What a node that gives requests a budget says about an execution. */
export interface BudgetFacts {
  /** In milliseconds. */
  budget?: number
  /** The descriptor for the marks. */
  marks?: number
  /** The messages from `first` to `last` of these users must be refused. */
  stopped?: { user: string; first: number; last: number; reason: string }[]
  /** Present in a check or a dry run, where no later ledger would run the due jobs that this one leaves. */
  allJobs?: 1 | undefined
  /** Present if the node takes the frame `undo`: the notes of this execution's earlier runs, in base64. */
  undone?: { user: string; index: number; note: string }[]
  /** Present if the node undoes the files of refused requests: the notes of those that must not run again, in base64. */
  refusals?: string[]
}

const KINDS = { request: 1, wait: 2, end: 3, leftover: 4, nextJob: 5, jobFunction: 6, jobError: 7, checkpoint: 12 }
/** The kinds that say what has become of a validator's values in `party.collect`, and that a call has timed out. */
const PARTY_KINDS = { accepted: 8, rejected: 9, silent: 10, timeout: 11 }
const JOB_RANGE = 2 ** 27
/** Where the indexes for scheduled jobs begin, which no real message has. */
const JOB_INDEXES = { run: 9 * JOB_RANGE, differed: 10 * JOB_RANGE, limit: 11 * JOB_RANGE, function: 12 * JOB_RANGE }
/** The largest prime below JOB_RANGE. */
const JOB_NUMBERS = 134_217_689
/** The node limits the size of the marks, so later notes of an execution lack their text. */
const NOTED_TEXT_BYTES_MAX = 4 * 2 ** 20
const USUAL_BUDGET_MS = 2000
/** Without a budget, an execution logs where it is after this long. */
export const STUCK_MS = 5000

/** With this, a second run repeats a refusal without its handler, and gives later requests the same random numbers. */
export type RefusalNote = [request: number, draws: number, text: string]

export const notesOf = ({ refusals = [] }: BudgetFacts): Map<number, RefusalNote> =>
  new Map(
    refusals
      .map((note): RefusalNote => JSON.parse(Buffer.from(note, 'base64').toString()))
      .map((note) => [note[0], note])
  )

interface JobRun {
  name: string
  time: number
}

export const numberOf = (text: string): number =>
  Buffer.from(text).reduce((number, byte) => (257 * number + byte) % JOB_NUMBERS, 0)

/** A run has the same number in each ledger that tries it, so a stop that comes late hits no other job. */
const numberOfRun = ({ name, time }: JobRun): number => numberOf(`${name} ${time}`)

class Marks {
  /** An adapter proposes the budget that suits its own timeout. */
  proposedMs = 0
  /** Is called at each mark, with the time after which the program counts as stuck, or with 0 while it only waits. */
  onProgress: (stuckMs: number) => void = () => {}
  /** The message that was marked last. */
  current = { user: '', index: 0 }
  facts: BudgetFacts = {}
  readonly #mark = Buffer.alloc(12)
  #kind = 0
  #waits = 0
  #notedBytes = 0

  /** A request that runs for this long logs its stack, because the node would kill it without any trace. */
  get stuckMs(): number {
    const { budget } = this.facts
    return budget === undefined ? STUCK_MS : Math.min(STUCK_MS, 0.5 * budget)
  }

  /** The budget of a job. */
  get budgetMs(): number {
    return this.facts.budget ?? USUAL_BUDGET_MS
  }

  begin(facts: BudgetFacts): void {
    this.facts = facts
    this.#kind = 0
    this.#waits = 0
    this.#notedBytes = 0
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
    return this.facts.stopped?.find((each) => each.user === user && each.first <= index && index <= each.last)?.reason
  }

  /** Marks a job's run as a message of the user at `place`. The nodes retry a ledger only for a user with input. */
  job(place: number, run: JobRun): void {
    this.#mark.writeUInt16BE(place, 2)
    this.#mark.writeUInt32BE(JOB_INDEXES.run + numberOfRun(run), 4)
    this.#mark.writeUInt32BE(0, 8)
    this.#write(KINDS.request)
  }

  /** Returns the cause if the nodes have agreed that this run must not happen. */
  stopOfJob(run: JobRun): 'time' | 'crash' | 'differed' | undefined {
    const find = (start: number) => this.facts.stopped?.find(({ last }) => last === start + numberOfRun(run))
    if (find(JOB_INDEXES.differed) !== undefined) return 'differed'
    const stop = find(JOB_INDEXES.run)
    return stop && (stop.reason.includes('budget') ? 'time' : 'crash')
  }

  /** The most jobs that this execution may run, while the nodes look for one that has spoilt an earlier execution. */
  get jobLimit(): number | undefined {
    const all = (this.facts.stopped ?? []).map(({ last }) => last - JOB_INDEXES.limit)
    const least = Math.min(...all.filter((limit) => limit > 0 && limit < JOB_RANGE))
    return Number.isFinite(least) ? least : undefined
  }

  /** Tells the node how long after this ledger's time the next job is due. */
  nextJob(seconds: number): void {
    this.#tell(KINDS.nextJob, Math.min(seconds, 2 ** 32 - 1))
  }

  /** Names the function whose job is next, so that the node can measure each function. */
  jobFunction(kind: string): void {
    this.#tell(KINDS.jobFunction, JOB_INDEXES.function + numberOf(kind))
  }

  /** Says that the last job has ended with an error. */
  jobError(): void {
    this.#tell(KINDS.jobError, JOB_INDEXES.function)
  }

  /** @param place the validator's index among the sorted keys */
  party(kind: keyof typeof PARTY_KINDS, place = 0): void {
    this.#tell(PARTY_KINDS[kind], place)
  }

  /** Reports that the running request has failed, so that the node undoes any files that it has written itself. */
  refusal([request, draws, text]: RefusalNote): void {
    let note = JSON.stringify([request, draws, text])
    this.#notedBytes += Buffer.byteLength(note)
    if (this.#notedBytes > NOTED_TEXT_BYTES_MAX) note = JSON.stringify([request, draws, 'the request was refused'])
    this.#checkpoint(note)
  }

  /** The touch shows the node where this mark lies among the changes of files. Without a note, the request goes on. */
  #checkpoint(note: string): void {
    if (this.facts.marks === undefined || this.facts.refusals === undefined) return
    const length = Buffer.byteLength(note)
    const size = this.#mark.length
    const mark = Buffer.allocUnsafe(size + Math.ceil(length / size) * size).fill(0)
    mark.writeUInt16BE(KINDS.checkpoint, 0)
    mark.writeUInt16BE(1, 2)
    mark.writeUInt32BE(length, 4)
    mark.write(note, size)
    try {
      fs.fchmodSync(this.facts.marks, 0o600)
    } catch {
      // Some file systems have no modes. The node notices that the touch is missing.
    }
    fs.writeSync(this.facts.marks, mark)
  }

  /** Writes a mark that belongs to no request. */
  #tell(kind: number, value: number): void {
    if (this.facts.marks === undefined) return
    const mark = Buffer.alloc(this.#mark.length)
    mark.writeUInt16BE(kind, 0)
    mark.writeUInt32BE(value, 4)
    fs.writeSync(this.facts.marks, mark)
  }

  /** The time until `waiting` settles does not count against the request's budget. */
  async uncounted<Value>(waiting: Promise<Value>): Promise<Value> {
    this.#waits++
    if (this.#waits === 1 && this.#kind === KINDS.request) {
      this.#checkpoint('')
      this.#write(KINDS.wait)
    }
    try {
      return await waiting
    } finally {
      this.#waits = Math.max(0, this.#waits - 1)
      if (this.#waits === 0 && this.#kind === KINDS.wait) this.#write(KINDS.request)
    }
  }

  /** @param hasInputs the node then waits for a mark, even if no request has run */
  endRequests(hasInputs = false): void {
    if (this.#kind !== 0 || hasInputs) this.#write(KINDS.end)
  }

  /**
   * Reports that all work is done, and that the execution now waits only for timers or sockets that handlers left open.
   */
  awaitLeftovers(): void {
    if (this.#kind !== 0) this.#write(KINDS.leftover)
  }

  #write(kind: number): void {
    if (this.facts.marks === undefined) return
    this.#kind = kind
    this.#mark.writeUInt16BE(kind, 0)
    fs.writeSync(this.facts.marks, this.#mark)
    this.onProgress(kind === KINDS.request ? this.stuckMs : kind === KINDS.wait ? 0 : STUCK_MS)
  }
}

/** A process runs one execution at a time. */
export const marks = new Marks()
