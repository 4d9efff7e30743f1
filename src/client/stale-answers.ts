/**
 * Decides what becomes of an answer from a node that is cut off, if the caller does not accept stale data. A node is cut
 * off for a moment after its start, so the read is repeated at first. Once the marks have lasted longer, it fails at once.
 */
import { CUT_OFF_GRACE_MS, describeCutOff } from '../base/model/cut-off.ts'
import { HotPocketClientError } from './errors.ts'
import type { CutOff } from './reads.ts'
import { type Ending, Waiters } from './waiting.ts'

const RETRY_MS = 500

export const staleError = ({ ageMs }: CutOff): HotPocketClientError =>
  new HotPocketClientError('busy', `${describeCutOff(ageMs)}: try again, or accept stale data with \`onCutOff\``)

export class StaleAnswers {
  /** The first of the marks that have named the same ledger. */
  #first: { seq: number; atMs: number } | null = null

  /** Resolves when the read is to be repeated, or else rejects with its error. */
  async waitOrRefuse(cutOff: CutOff, ending: Ending): Promise<void> {
    if (this.#first === null || this.#first.seq < cutOff.seq) this.#first = { seq: cutOff.seq, atMs: performance.now() }
    if (performance.now() - this.#first.atMs >= CUT_OFF_GRACE_MS) throw staleError(cutOff)
    const pause = new Waiters<null, null, null>()
    const timer = setTimeout(() => pause.get(null)?.resolve(null), RETRY_MS)
    await pause.wait(null, null, ending).catch((error: HotPocketClientError) => {
      clearTimeout(timer)
      throw error.code === 'timeout' ? staleError(cutOff) : error
    })
  }

  /** A node has given a current answer. */
  end(): void {
    this.#first = null
  }
}
