/**
 * Counts how the requests of the whole network have ended. Every node executes them all, so each can report a program
 * that fails, wherever its users are connected.
 *
 * Ledgers have no addresses, and keys cost nothing, so one stranger could have sent all the failing requests. Therefore
 * only failures in a row count, which any user's success ends, and they are never confirmed. `RecentCalls` does that.
 */

import { CLOCK_KEY } from '../../../base/model/jobs.ts'
import { workOf } from '../../../base/model/retry.ts'
import type { Settlement } from '../../../engine/api/data.ts'
import type { AgreedChain } from '../../../engine/api/engine.ts'
import { type CallEnd, type CallFailures, FAILURES_MIN, judgeAnswer, RECENT_CALLS_MS, STREAK } from '../recent-calls.ts'

/** Each sender of a ledger counts once, by its first answer. */
function* endsOf(settlement: Settlement): Generator<CallEnd> {
  const senders = new Set(workOf(settlement.ledger).map(({ user }) => user))
  senders.delete(CLOCK_KEY)
  if (senders.size === 0) return
  if (settlement.status === 'failed') yield { error: settlement.reason }
  if (settlement.status === 'void') yield { error: 'the validators got different results' }
  if (settlement.status !== 'ok') return
  for (const { user, content } of settlement.outputs) if (senders.delete(user)) yield judgeAnswer(content)
  // A program need not answer.
  if (senders.size > 0) yield 'ok'
}

const NO_STREAK = { count: 0, error: '', seq: 0, timeMs: 0 }

export class SettledCalls {
  readonly #chain: Pick<AgreedChain, 'dates'>
  #lastSeq = 0
  /** The failures since the last success, with the ledger of the newest. */
  #streak = NO_STREAK
  #worked = { seq: 0, timeMs: 0 }

  constructor(chain: Pick<AgreedChain, 'dates'>) {
    this.#chain = chain
  }

  /** The ledgers of an earlier program say nothing about this one. */
  #isOfThisProgram({ seq }: { seq: number }): boolean {
    return seq > (this.#chain.dates.lastDeploy?.seq ?? 0)
  }

  /** A ledger may come again, and out of order. */
  note(settlement: Settlement): void {
    const { seq, timeMs } = settlement.ledger.header
    if (seq <= this.#lastSeq) return
    this.#lastSeq = seq
    let streak = this.#isOfThisProgram(this.#streak) ? this.#streak : NO_STREAK
    for (const end of endsOf(settlement)) {
      if (end === 'ok') {
        this.#worked = { seq, timeMs }
        streak = NO_STREAK
        break
      }
      if (end !== 'refused') streak = { count: streak.count + 1, error: end.error, seq, timeMs }
    }
    this.#streak = streak
  }

  /** Null unless the network's last requests have all failed. A program that has just worked needs more failures. */
  get failures(): CallFailures | null {
    const { count, error, timeMs } = this.#streak
    const hasJustWorked = this.#isOfThisProgram(this.#worked) && timeMs - this.#worked.timeMs < RECENT_CALLS_MS
    if (!this.#isOfThisProgram(this.#streak) || count < (hasJustWorked ? STREAK : FAILURES_MIN)) return null
    return { failed: count, all: count, addresses: [], error, isConfirmed: false }
  }
}
