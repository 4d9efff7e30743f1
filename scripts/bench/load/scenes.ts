/** The loads that the benchmark offers, and their goals. docs/development/benchmarks.md describes the method. */
import { quantile } from '../measures.ts'
import type { Request, Users } from './users.ts'

/** How long open requests are awaited after a scene. */
const SETTLE_MS = 10_000
/** A backlog of this much work counts as drained. */
const DRAINED_MS = 1000
const BURST = { utilization: 0.75, workMs: 6000, factorMax: 1.5, factorAwaited: 2 }
const OVERLOAD = { utilization: 2, ms: 15_000, utilizationAfter: 0.1, awaitedMs: 25_000 }
const OVERLOAD_GOAL = { answered: 0.8, quickMs: 2000, recoveryMs: 10_000 }

export interface Result {
  requests: Request[]
  /** The answered load, as a fraction of the capacity. */
  answered: number
  /** How the network came back from a burst or an overload. */
  recovery: string
  meetsGoal: boolean
}

/** @param scale stretches all durations and the burst */
type Scene = (users: Users, scale: number) => Promise<Result>

export const SCENES = new Map<string, Scene>([
  ['50', (users, scale) => steady(users, 0.5, 8000 * scale)],
  ['90', (users, scale) => steady(users, 0.9, 15_000 * scale)],
  ['200', overload],
  ['burst', burst]
])

const secondsOf = (ms: number): string => `${(ms / 1000).toFixed(ms < 1000 ? 2 : 1)} s`

const isAnswered = ({ outcome }: Request): boolean => outcome === 'answered'

export function describeWait(requests: Request[], q: number): string {
  const waits = requests.filter(isAnswered).map(({ sentMs, endMs }) => endMs - sentMs)
  waits.sort((a, b) => a - b)
  return waits.length === 0 ? '' : secondsOf(quantile(waits, q))
}

/** The time runs until the last answer, so that a long queue does not pass for throughput. */
function shareAnswered(requests: Request[], { workMs }: Users): number {
  const answered = requests.filter(isAnswered)
  const lastMs = answered.reduce((last, { endMs }) => Math.max(last, endMs), requests.at(-1)?.sentMs ?? 0)
  return (answered.length * workMs) / (lastMs - (requests[0]?.sentMs ?? 0))
}

async function steady(users: Users, utilization: number, ms: number): Promise<Result> {
  const requests = await users.offer(utilization, ms)
  await users.settle(SETTLE_MS)
  const answered = (utilization * requests.filter(isAnswered).length) / requests.length
  return { requests, answered, recovery: '', meetsGoal: requests.every(isAnswered) }
}

async function burst(users: Users, scale: number): Promise<Result> {
  const workMs = DRAINED_MS + (BURST.workMs - DRAINED_MS) * scale
  const plainMs = (workMs - DRAINED_MS) / (1 - BURST.utilization)
  const isDone = (): boolean => users.open * users.workMs <= DRAINED_MS
  const startMs = performance.now()
  const first = Array.from({ length: Math.round(workMs / users.workMs) }, () => users.send(startMs))
  const requests = first.concat(await users.offer(BURST.utilization, BURST.factorAwaited * plainMs, { isDone }))
  const tookMs = performance.now() - startMs
  const factor = tookMs / plainMs
  const recovery = `${isDone() ? 'drained in' : 'not drained in'} ${secondsOf(tookMs)}, ${factor.toFixed(2)} of a queue's`
  await users.settle(SETTLE_MS)
  const meetsGoal = factor <= BURST.factorMax && requests.every(isAnswered)
  return { requests, answered: shareAnswered(requests, users), recovery, meetsGoal }
}

async function overload(users: Users, scale: number): Promise<Result> {
  const requests = await users.offer(OVERLOAD.utilization, OVERLOAD.ms * scale, { givesUp: true })
  const overMs = performance.now()
  const isDone = (): boolean => users.open === 0
  const during = await users.offer(OVERLOAD.utilizationAfter, OVERLOAD.awaitedMs, { isDone })
  // These show whether answers stay quick.
  const later = during.concat(await users.offer(OVERLOAD.utilizationAfter, OVERLOAD_GOAL.quickMs))
  await users.settle(OVERLOAD_GOAL.quickMs)
  const isSlow = (request: Request) => !isAnswered(request) || request.endMs - request.sentMs > OVERLOAD_GOAL.quickMs
  const quickFromMs = later[later.findLastIndex(isSlow) + 1]?.sentMs
  const recoveryMs = (quickFromMs ?? performance.now()) - overMs
  const recovery = `${quickFromMs === undefined ? 'still slow' : 'quick'} after ${secondsOf(recoveryMs)}`
  const answered = shareAnswered(requests, users)
  const hasRecovered = quickFromMs !== undefined && recoveryMs <= OVERLOAD_GOAL.recoveryMs
  return { requests, answered, recovery, meetsGoal: hasRecovered && answered >= OVERLOAD_GOAL.answered }
}
