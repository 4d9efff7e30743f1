/** A node that returns to a network which goes on closing ledgers, in virtual time. Only its policy is the real one. */
import type * as Real from '../../../../src/engine/replication/execution/catch-up-policy.ts'

export type Policy = Pick<typeof Real, 'startAt' | 'decide' | 'step' | 'isCopyTooSlow'>

export interface Scene {
  periodMs: number
  missed: number
  inputs: number
  /** The time to fetch one missed ledger. */
  fetchMs: number
  /** What a ledger takes, by the count of those that the program has run before. Each try of a copy ends the program. */
  executionMs(count: number, nowMs: number): number
  /** What a copy takes that skips so many ledgers, or null if no peer has a state. */
  copyMs(ledgers: number, nowMs: number): number | null
  /** A peer always claims this many ledgers more than there are. */
  lie?: number
}

export interface Figures {
  caughtUpMs: number
  lagMs: number
  meanLagMs: number
}

const POLL_MS = 50
/** A copy knows its speed after this long. It then seems to have more left than it has, the younger it is. */
const YOUNG_MS = { unknown: 1000, slow: 6000 }

/**
 * Returns when the node has executed the newest ledger within a period, which is infinite if that is not before `forMs`,
 * and its largest and its mean lag in the second half of that time.
 */
export function play(policy: Policy, scene: Scene, forMs: number): Figures {
  const { periodMs, missed, inputs, fetchMs, lie = 0 } = scene
  let state = policy.startAt(0)
  let [nowMs, fetched, done, count, lagMs, meanLagMs] = [0, 0, 0, 0, 0, 0]
  const closed = () => missed + Math.floor(nowMs / periodMs)
  const facts = () => ({ nowMs, size: fetched - done, missing: closed() + lie - fetched, isBehind: true })
  const pass = (ms: number): void => {
    nowMs += ms
    while (fetched < Math.min(closed(), Math.floor(nowMs / fetchMs))) {
      fetched++
      state = policy.step(state, { type: 'arrived', inputs, intervalMs: periodMs }, facts())
    }
    if (nowMs <= forMs / 2) return
    const behindMs = (closed() - done) * periodMs
    lagMs = Math.max(lagMs, behindMs)
    meanLagMs += (behindMs * ms) / (forMs / 2)
  }
  const tryCopy = (replayMs: number): void => {
    const [sizeBefore, startMs] = [fetched - done, nowMs]
    // Peers keep only their newest states, so a node that lacks ledgers finds none that it can prove.
    const copyMs = closed() - fetched > 16 ? null : scene.copyMs(closed() - done, nowMs)
    const skipTo = closed() - 1
    let isAborted = false
    do {
      pass(POLL_MS)
      const tookMs = nowMs - startMs
      const leftMs = Math.max(0, (copyMs ?? 0) - tookMs) * (1 + YOUNG_MS.slow / tookMs)
      isAborted = policy.isCopyTooSlow(replayMs, { tookMs, leftMs: tookMs < YOUNG_MS.unknown ? null : leftMs })
    } while (!isAborted && copyMs !== null && nowMs < forMs && (nowMs < startMs + copyMs || fetched <= skipTo))
    if (copyMs !== null && !isAborted) done = skipTo
    count = 0
    const costMs = Math.max(nowMs - startMs, isAborted ? replayMs : 0)
    state = policy.step(state, { type: 'tried', costMs, sizeBefore }, facts())
  }
  while (nowMs < forMs) {
    const action = fetched === done ? null : policy.decide(state, facts(), false)
    if (action?.type === 'copy') tryCopy(action.replayMs)
    else if (action?.type !== 'execute') pass(POLL_MS)
    else {
      const tookMs = scene.executionMs(count++, nowMs)
      pass(tookMs)
      state = policy.step(state, { type: 'executed', tookMs }, facts())
      if (++done === closed() && tookMs < periodMs) return { caughtUpMs: nowMs, lagMs, meanLagMs }
    }
  }
  return { caughtUpMs: Number.POSITIVE_INFINITY, lagMs, meanLagMs }
}
