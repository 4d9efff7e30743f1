/**
 * What the register must do. Its contracts are in test/fixtures/register. It has numbered cells of text, and a log of
 * the ids of the writes that have taken effect. The length of that log is the register's position.
 *
 * - `write ID FIRST COUNT STEP SIZE ENDING JOB DELAY PADDING` fills COUNT cells with SIZE bytes each, or deletes them if SIZE is 0.
 *   Unless JOB is `-`, it schedules the job `JOB/ID` for DELAY seconds after the ledger's time. A burst is
 *   BURST jobs for one time, from `JOB/ID-0` on.
 * - `look ID FIRST COUNT` lists a range of cells.
 * - `order ID FIRST COUNT` answers with that part of the log, or with `-` if it is empty.
 * - `events ID FIRST COUNT` does the same for the log of events. That has `write:ID:TIME` for each write, and
 *   `job:ID:DUE:TIME` for each run of a job, where TIME is the ledger's. A web server has neither jobs nor this log.
 * - `listen ID` makes its user a listener. Once there is one, each write emits its position on the topic `write/ID`, or on
 *   `ask/ID` at every eighth position. Every third of these events is private to the listeners.
 * - `reply JSON` is logged as its user's key and that JSON, and `replies ID FIRST COUNT` answers with a part of that log.
 *
 * A write or a look answers with the position before it, and a digest. The digest covers the whole message, the cells
 * that it found, and the digest of the last write. So it fits only one order of all earlier writes.
 */
import { createHash } from 'node:crypto'

export const CELLS = 4096

/**
 * What a write does after it has made its changes. They stay only if its reply is `answer`. A new ending needs a row here, and a
 * line in each contract.
 *
 * `weight` says how often users choose it. `reply` is the one reply that the contract may give: the register's answer,
 * that answer as a refusal, a failure in the library's words, or none. Any request may also end without a reply.
 */
export const ENDINGS = {
  answer: { weight: 70, reply: 'answer' },
  /** The request sleeps for 300 ms, and then answers. Users choose it only in a run with overload. */
  slow: { weight: 0, reply: 'answer' },
  refuse: { weight: 20, reply: 'refusal' },
  throw: { weight: 9, reply: 'failure' },
  /** The program exits. The nodes stop the request, or fail its ledger. */
  exit: { weight: 0.5, reply: 'none' },
  /** The request outlasts its budget, with the same result. */
  hang: { weight: 0.2, reply: 'none' },
  /** Each node writes something else, which makes the ledger void. */
  differ: { weight: 0.5, reply: 'none' }
} as const satisfies Record<string, { weight: number; reply: ReplyKind }>

/** For each kind of job, the time of its next run after the one that was due at `due`. `throw` and `badburst` never succeed. */
export const JOBS = {
  once: { weight: 10, next: () => null },
  /** It schedules itself, at most six times. */
  chain: { weight: 4, next: (due: number) => (due % 7 === 0 ? null : due + 2) },
  every: { weight: 0.5, next: (due: number) => due + 60 },
  throw: { weight: 0.5, next: () => null },
  /** Each run sleeps for 10 ms. */
  burst: { weight: 0.5, next: () => null },
  /** Each run sleeps for 200 ms, and then throws, so that the function gets paused. */
  badburst: { weight: 0.25, next: () => null }
} as const satisfies Record<string, { weight: number; next: (due: number) => number | null }>

export const BURST = 150

export type JobKind = keyof typeof JOBS
export type ReplyKind = 'answer' | 'refusal' | 'failure' | 'none'
export type Ending = keyof typeof ENDINGS

export interface Look {
  verb: 'look'
  id: string
  first: number
  count: number
}

export interface Write extends Omit<Look, 'verb'> {
  verb: 'write'
  step: number
  size: number
  ending: Ending
  job?: { kind: JobKind; delayS: number }
  /** Bytes that only make the message longer. */
  padding: number
}

export type Command = Look | Write

export function messageOf(command: Command): string {
  const start = `${command.verb} ${command.id} ${command.first} ${command.count}`
  if (command.verb === 'look') return start
  const { step, size, ending, job, padding, id } = command
  return `${start} ${step} ${size} ${ending} ${job?.kind ?? '-'} ${job?.delayS ?? 0} ${''.padEnd(padding, id)}.`
}

/** The position that an answer names, or null if the text is no answer of the register. */
export function positionOf(answer: string): number | null {
  return /^\d+ [0-9a-f]{16}$/.test(answer) ? Number.parseInt(answer, 10) : null
}

export class Register {
  readonly #cells = new Map<number, string>()
  #position = 0
  #digest = '-'

  /** The answer that `command` gets now. Nothing changes. */
  answer(command: Command): string {
    return `${this.#position} ${this.#run(command).digest}`
  }

  apply(write: Write): void {
    const { digest, written } = this.#run(write)
    for (const [cell, text] of written) this.#cells.set(cell, text)
    this.#digest = digest
    this.#position++
  }

  /** A deleted cell has the empty text. */
  #run(command: Command): { digest: string; written: Map<number, string> } {
    const hash = createHash('sha256').update(`${this.#position} ${this.#digest}\n${messageOf(command)}\n`)
    const written = new Map<number, string>()
    for (let done = 0; done < command.count; done++) {
      if (command.verb === 'look') {
        const text = this.#cells.get(command.first + done)
        if (text) hash.update(`${text}\n`)
      } else {
        const cell = (command.first + done * command.step) % CELLS
        hash.update(`${written.get(cell) ?? this.#cells.get(cell) ?? ''}\n`)
        written.set(cell, ''.padEnd(command.size, `${command.id}:${cell};`))
      }
    }
    return { digest: hash.digest('hex').slice(0, 16), written }
  }
}
