/**
 * Watches a contract's waits on the party line. Once the next ledger has closed, the other nodes have finished, and a
 * contract that still waits would only run into its timeout while they move further ahead. Such an execution is
 * abandoned, and the executor copies the agreed result.
 *
 * The node cannot see what a program waits for, so it guesses: the line is in use, the program is idle, and its
 * library's marks, if there are any, do not say otherwise. These rules limit the cost of a wrong guess:
 * - A program that has missed no message probably waits for something else, such as a server to which it alone submits
 *   the signed document. It may finish, unless the node has stalled or its last late result was not agreed.
 * - Nothing is abandoned before its result is agreed, so consensus never sees the failure.
 * - The executor repeats the execution if it cannot copy, and a repetition is never abandoned.
 * - The patience doubles until the node has caught up. A contract may wait a fixed time on every node, and a node
 *   that started each execution late because it had copied would otherwise never finish one.
 */

import { activeNow } from '../../base/util/active-clock.ts'
import type { Execution, PartyLineUse, PartyLineWait } from '../types.ts'
import type { PartyLine } from './party-line.ts'

/** Ledgers overtake the line's messages, and a message waits 250 ms for a missing predecessor. */
const PATIENCE_MS = 300
/** Polling underestimates a wait, and a timeout of one second should be reported. */
const REPORTED_WAIT_MS = 800
/** After a stall this long, the others may have gone on although no ledger here shows it yet. */
const STALL_MS = 1000

export const ABANDONED = 'abandoned: it waited on the party line after the other nodes had finished'

interface Sources {
  tipSeq: () => number
  /** True if other nodes have sent data for this ledger or a later one. */
  hasTraffic: () => boolean
}

export interface WatchedExecution {
  /** Takes how long the program has been idle. Returns a reason if the execution is to be abandoned. */
  poll(idleMs: number): string | null
  /** Takes the reason of a failure. Returns undefined if the execution has not used the line. */
  finish(failure: string | null): PartyLineUse | undefined
}

const stalledSoFarMs = (): number => performance.now() - activeNow()

export class PartyLineWaits {
  readonly #sources: Sources
  #patienceMs = PATIENCE_MS
  #stalledMs = stalledSoFarMs()
  /** Whether the last execution that used the line was late. */
  #wasLate = false

  constructor(sources: Sources) {
    this.#sources = sources
  }

  watch(
    { seq, isUntimed, continues }: Pick<Execution, 'seq' | 'isUntimed' | 'continues'>,
    line: PartyLine,
    clock: { readonly isWaiting: boolean | undefined } | null
  ): WatchedExecution {
    const { tipSeq, hasTraffic } = this.#sources
    const beganMs = activeNow()
    const beganLate = tipSeq() > seq
    let agreedAtMs = Number.POSITIVE_INFINITY
    let hasMarkedWait = false
    let hasWaited = false
    let longest: PartyLineWait | undefined
    let last: PartyLineWait | undefined
    const isUsed = () => line.sentMessages > 0 || line.hasHeardHonest || hasMarkedWait
    // On a busy machine, short stalls add up during a long wait, which they have not caused.
    const hasStalled = (beforeMs: number) =>
      stalledSoFarMs() - beforeMs >= Math.max(STALL_MS, (activeNow() - beganMs) / 2)
    // They also add up while the node is idle. That is no reason to kill an execution that has begun in time.
    const stalledBeforeMs = beganLate ? this.#stalledMs : stalledSoFarMs()
    // In a ledger in which nobody uses the line, no node announces its end.
    const hasMissedNothing = () => line.hasHeardAll || (continues && !isUsed() && !line.hasHeard)
    const mayFinish = () =>
      !clock?.isWaiting && (continues || !this.#wasLate) && !hasStalled(stalledBeforeMs) && hasMissedNothing()
    return {
      poll: (idleMs) => {
        const nowMs = activeNow()
        if (tipSeq() > seq) agreedAtMs = Math.min(agreedAtMs, nowMs)
        hasMarkedWait ||= clock?.isWaiting === true
        // A contract that only listens, and whose messages were lost, leaves no trace on its own line.
        const isWaiting = clock?.isWaiting ?? (line.isOpen && (isUsed() || line.hasHeard || hasTraffic()))
        hasWaited ||= isWaiting && idleMs >= PATIENCE_MS
        last = isWaiting && idleMs >= REPORTED_WAIT_MS ? { ms: idleMs, ...line.findSilent() } : undefined
        if (last !== undefined && last.ms > (longest?.ms ?? 0)) longest = last
        const isOverdue = Math.min(idleMs, nowMs - agreedAtMs) >= this.#patienceMs
        return isWaiting && isOverdue && line.hasOthers && !isUntimed && !mayFinish() ? ABANDONED : null
      },
      finish: (failure) => {
        const wasStalled = hasStalled(this.#stalledMs)
        this.#stalledMs = stalledSoFarMs()
        if (failure === ABANDONED) {
          // More time does not help a contract that has spoken and heard nobody.
          if (line.hasHeard || line.sentMessages === 0) this.#patienceMs *= 2
          this.#wasLate = true
          return { isLate: true, isAbandoned: true }
        }
        // A Byzantine validator can send data to any contract. That alone must not excuse a differing result.
        const mayHaveListened = line.hasHeard && (hasWaited || wasStalled)
        if (!isUsed() && !mayHaveListened) return undefined
        const isBehind = beganLate || activeNow() - agreedAtMs >= PATIENCE_MS
        if (!isBehind) this.#patienceMs = PATIENCE_MS
        this.#wasLate = line.hasOthers && (isBehind || wasStalled)
        return { isLate: this.#wasLate, isAbandoned: false, wait: failure === null ? longest : last }
      }
    }
  }
}
