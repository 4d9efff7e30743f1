import { isJournalTooLarge } from './disk-space.ts'

/** A larger journal is checkpointed and emptied. */
const JOURNAL_BYTES_MAX = 64 * 1024 * 1024
/** A journal with more steps (see `stepsOf`) is emptied too, because its replay would delay a restart by seconds. */
const JOURNAL_STEPS_MAX = 250_000
/** The free space is measured again when the journal has grown by this much. */
const JOURNAL_GROWTH_BYTES = 64 * 1024

/**
 * Decides when the state's write-ahead journal must be checkpointed: by its size, its replay cost and the free space.
 */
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
