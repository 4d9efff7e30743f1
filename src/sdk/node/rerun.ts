/**
 * Undoes the files that a refused request or a failed job has written without the library (own-writes.ts).
 *
 * The library cannot restore them, so it abandons the execution with a note. The node rolls the state back and runs the
 * ledger again, and this time the library repeats the noted refusal and does not call the handler.
 *
 * The second run must give what the first would have given without those writes, because only some nodes may need it.
 * So the note also has the count of random numbers that were drawn. protocols/retries.md is the specification.
 */
import type { BudgetFacts } from './marks.ts'

/** A note may have 32 KiB, and JSON needs up to six bytes for a character. */
const TEXT_MAX = 5000

interface Note {
  /** The place of the request among all that the execution has run. */
  request: number
  text: string
  draws: number
}

/** Ends an execution whose state must not be kept. */
export class Abandoned extends Error {
  readonly note: string

  constructor(what: string, note: Note) {
    super(
      `${what} has failed after writing into state/, so the ledger runs again without it: ` +
        'check before you write, or keep the data in ledger.state or ledger.db'
    )
    this.note = JSON.stringify({ ...note, text: note.text.slice(0, TEXT_MAX) })
  }
}

/** The notes of this execution's earlier runs, by request. */
export function notesOf({ undone = [] }: BudgetFacts): Map<number, Note> {
  const notes = undone.map(({ note }): Note => JSON.parse(Buffer.from(note, 'base64').toString()))
  return new Map(notes.map((note) => [note.request, note]))
}
