/**
 * Flow control: how many requests a client may have signed and unanswered.
 *
 * A batch runs within one execution, and its life begins when it is signed. If a thousand slow requests were signed
 * together, they would exceed the execution's limit, or expire at the node. So they wait here, unsigned and in order.
 *
 * The node says how many of this user's requests fit into one batch. It knows only what earlier requests have cost, so
 * the window also opens in steps, like TCP's slow start.
 */
import { REQUEST_BATCH } from '../../base/codec/request-batch.ts'
import type { Terms } from './terms.ts'

/** Calls up to this number leave together. Even at 400 ms each, they fit the default limit of an execution. */
const FIRST_WINDOW = 64
/** An answer allows this many times the requests that were under way when its batch was made. */
const GROWTH = 16
/** The node has the next batches at hand when a ledger ends. */
const BATCHES_AHEAD = 4
/** A batch of a series has about this much in requests, and in answers. That is far below the limits of a ledger. */
export const SERIES_BYTES = 512 * 1024

export class SendWindow {
  #proven = FIRST_WINDOW
  /** How many requests the next batch of a series may hold. It begins with one, because a gate judges only the first. */
  seriesRoom = 1

  /** How many requests the next batch may hold. */
  roomBeside(underWay: number, { fits }: Terms): number {
    const most = fits < REQUEST_BATCH.messages ? Math.min(this.#proven, BATCHES_AHEAD * fits) : this.#proven
    return Math.min(fits, most - underWay)
  }

  /** @param underWay the requests that were under way once the answered batch was made */
  answered(underWay: number, answerBytes: number): void {
    this.#proven = Math.max(FIRST_WINDOW, GROWTH * underWay)
    this.seriesRoom = Math.ceil(underWay * Math.min(2, SERIES_BYTES / answerBytes))
  }
}
