/** Tells the node which request runs, before it runs. protocols/retries.md of hp-p2p describes the marks. */
import { fs } from './builtins.js'

/** What a node that gives requests a budget says about an execution. */
export interface BudgetFacts {
  /** In milliseconds. */
  budget?: number
  /** The descriptor for the marks. */
  marks?: number
  /** The messages from `first` to `last` of these users must be refused. */
  stopped?: { user: string; first: number; last: number; reason: string }[]
  /** Present if the node takes the frame `undo`: the notes of this execution's earlier runs, in base64. */
  undone?: { user: string; index: number; note: string }[]
}

const KINDS = { request: 1, wait: 2, end: 3, leftover: 4 }
/** Without a budget, an execution logs where it is after this long. */
export const STUCK_MS = 5000

class Marks {
  /** An adapter proposes the budget that suits its own timeout. */
  proposedMs = 0
  /** Hears with each mark after how long the program counts as stuck, or 0 if it only waits. */
  onProgress: (stuckMs: number) => void = () => {}
  /** The message that was marked last. */
  current = { user: '', index: 0 }
  readonly #mark = Buffer.alloc(12)
  #facts: BudgetFacts = {}
  #kind = 0
  #waits = 0

  /** A request that runs for this long logs where it is, since the node would end it without a word. */
  get stuckMs(): number {
    const { budget } = this.#facts
    return budget === undefined ? STUCK_MS : Math.min(STUCK_MS, 0.5 * (this.proposedMs || budget))
  }

  get facts(): BudgetFacts {
    return this.#facts
  }

  begin(facts: BudgetFacts): void {
    this.#facts = facts
    this.#kind = this.#waits = 0
  }

  /** Marks a message, and returns the reason if the nodes have agreed that it must not run. @param place of the user in `users` */
  request(user: string, place: number, index: number): string | undefined {
    this.current = { user, index }
    this.#mark.writeUInt16BE(place, 2)
    this.#mark.writeUInt32BE(index, 4)
    this.#mark.writeUInt32BE(this.proposedMs, 8)
    this.#write(KINDS.request)
    return this.#facts.stopped?.find((each) => each.user === user && each.first <= index && index <= each.last)?.reason
  }

  /** The time until `waiting` settles does not count against the request's budget. */
  async uncounted<Value>(waiting: Promise<Value>): Promise<Value> {
    if (this.#waits++ === 0 && this.#kind === KINDS.request) this.#write(KINDS.wait)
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

  /** Only what the handlers have left running holds the execution up from here on. */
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
