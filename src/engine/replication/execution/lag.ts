/**
 * The one measure of how far this node's executions are behind its network. `status`, readiness, the metrics and the
 * report to peers all read it, and the other validators throttle because of that report (flow-control.ts).
 *
 * The lag is the age of the oldest ledger that is not executed yet, in agreed time. A count of ledgers would not do,
 * because one takes anything from a millisecond to seconds. `Backlog` records the facts, and these functions derive the
 * rest, so asking changes nothing.
 *
 * Invariants:
 * - A node that keeps up is never behind, however long its executions take, and however far away it is. It gets each
 *   ledger late by the same delay, and the age counts from the arrival of the newest one.
 * - A node that is behind stays so until it has executed the newest ledger. Only then can it propose, so only then may
 *   another validator stop. A copy of the state, or a lag that has become small, does not end it. After a long
 *   return it must also keep up for a moment, since a process that has just started is slow.
 * - A stranger's claim of later ledgers cannot keep a node behind.
 *
 * Times named `timeMs` are agreed times. All others come from performance.now().
 */

import { restAfter } from '../../../base/util/pause.ts'
import { USUAL_BACKLOG } from '../../api/status.ts'
import { POLICY } from './catch-up-policy.ts'

/** A node must keep up for this share of the time for which it was behind. */
const PROOF = { factor: 1 / 4, mostMs: 3000 }
/** A loss counts only after the whole span, because a program may still be starting. A smaller gain is noise. */
const TREND = { spanMs: 10_000, gainAfterMs: 2000, sampleMs: 500, gainMin: 0.02 }

export interface LagFacts {
  nowMs: number
  /** The ledgers in the backlog. Null while the node still examines its state. */
  size: number | null
  /** The ledgers that have arrived since the backlog was last empty. */
  arrivals: number
  /** The time of the oldest ledger to execute, or of one shortly before it. It is 0 before the first ledger. */
  oldestTimeMs: number
  newest: { timeMs: number; arrivedMs: number }
  /** When the last execution ended, or the node started. */
  executedMs: number
  /** True while the first ledger after a restart is unfinished. It may have to start the program. */
  isFirstLedger: boolean
  /** The validators' time while this node lacks ledgers that they have closed. Otherwise null. */
  aheadTimeMs: number | null
}

/** One stretch of being behind. `untilMs` is infinite until the backlog has been empty. */
export interface Episode {
  readonly sinceMs: number
  readonly untilMs: number
  readonly copies: number
  readonly samples: readonly { atMs: number; lagMs: number }[]
}

export const NO_EPISODE: Episode = { sinceMs: 0, untilMs: Number.NEGATIVE_INFINITY, copies: 0, samples: [] }

export function lagOf({ nowMs, size, oldestTimeMs, newest, aheadTimeMs }: LagFacts): number {
  const sinceMs = size === 0 ? newest.timeMs : oldestTimeMs
  const timeMs = Math.max(newest.timeMs + nowMs - newest.arrivedMs, aheadTimeMs ?? 0)
  return sinceMs === 0 ? 0 : Math.max(0, timeMs - sinceMs)
}

/**
 * Returns the episode as of these facts. The node is behind until its `untilMs`.
 *
 * @param hasMissed the network is known to have gone on without this node
 */
export function episodeAt(last: Episode, facts: LagFacts, hasMissed = false): Episode {
  const { nowMs, size, arrivals, isFirstLedger, aheadTimeMs, executedMs } = facts
  const episode = nowMs < last.untilMs ? last : NO_EPISODE
  const isLate = ((size ?? 0) > 1 && arrivals > USUAL_BACKLOG) || isFirstLedger || aheadTimeMs !== null
  if (hasMissed || (isLate && lagOf(facts) > POLICY.lagMs))
    return { ...episode, ...(episode === NO_EPISODE && { sinceMs: nowMs }), untilMs: Number.POSITIVE_INFINITY }
  if (size !== 0 || episode.untilMs !== Number.POSITIVE_INFINITY) return episode
  return { ...episode, untilMs: executedMs + restAfter(executedMs - episode.sinceMs, PROOF) }
}

/** The lag grows during each execution, so it is sampled when one begins. */
export function withSample(episode: Episode, facts: LagFacts): Episode {
  const { samples } = episode
  const atMs = facts.nowMs
  if (episode === NO_EPISODE || atMs - (samples.at(-1)?.atMs ?? -TREND.sampleMs) < TREND.sampleMs) return episode
  const kept = samples.filter((_, index) => atMs - (samples[index + 1]?.atMs ?? atMs) < TREND.spanMs)
  return { ...episode, samples: [...kept, { atMs, lagMs: lagOf(facts) }] }
}

/** The share of each second by which the lag shrinks. It is 0 if it does not, and null while that is not known. */
export function gainOf({ samples, copies }: Episode, facts: LagFacts): number | null {
  const [first, newest] = [samples[0], samples.at(-1)]
  // Each copy begins the trend anew, and only a node that loses ground needs one after another.
  const unknown = copies > 1 ? 0 : null
  if (first === undefined || newest === undefined) return unknown
  const isEndless = facts.nowMs - newest.atMs > TREND.spanMs
  const last = isEndless ? { atMs: facts.nowMs, lagMs: lagOf(facts) } : newest
  const spanMs = last.atMs - first.atMs
  const gain = (first.lagMs - last.lagMs) / spanMs
  if (spanMs >= TREND.gainAfterMs && gain >= TREND.gainMin) return gain
  return spanMs >= TREND.spanMs ? 0 : unknown
}
