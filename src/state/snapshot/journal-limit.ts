import { isJournalTooLarge } from './disk-space.js'

/** A larger journal is checkpointed and emptied. */
const JOURNAL_BYTES_MAX = 64 * 1024 * 1024
/** So is one with more steps, whose replay would delay the start after a power cut by seconds. */
const JOURNAL_STEPS_MAX = 250_000
/** The free space is measured again when the journal has grown by this much. */
const JOURNAL_GROWTH_BYTES = 64 * 1024

/** Says when the state's journal must be emptied. */
export class JournalLimit {
  readonly #dir: string
  /** The journal's size when the disk last had room for it. */
  #fittingBytes = 0

  constructor(dir: string) {
    this.#dir = dir
  }

  isReached({ size, steps }: { size: number; steps: number }): boolean {
    if (size > JOURNAL_BYTES_MAX || steps > JOURNAL_STEPS_MAX) return true
    if (Math.abs(size - this.#fittingBytes) < JOURNAL_GROWTH_BYTES) return false
    if (isJournalTooLarge(size, this.#dir)) return true
    this.#fittingBytes = size
    return false
  }
}
