/** Runs `party.median` among honest nodes in virtual time, against liars and a network that a seed steers. */
import type { Vote } from '../../src/sdk/node/agreement.js'
import { Median } from '../../src/sdk/node/median.js'
import { Random } from '../sim/random.js'

/** The unit of the default timeout, and the bounds within which protocols/messages.md promises a result. */
export const TIMING = { unitMs: 100, delayMs: 50, skewMs: 1000, timeoutMs: 5000 }
/** An untimely network turns timely at this time. */
const CALM_MS = 20_000
const GIVE_UP_MS = 300_000
const JUNK = [null, 7, {}, ['value', 0], ['value', 0, '1'], ['value', 0.5, 1], ['done', 0, true], [[], 0, 1]]
const OUTLIERS = [-1e300, 1e300, -1, 0.5, 1000]

export interface Plan {
  seed: number
  validators: number
  /** The faulty validators lie, or say nothing. */
  fault: 'lying' | 'dead' | 'none'
  isTimely: boolean
  /** Starts all nodes at once, and lets each message take this long. */
  fixedDelayMs?: number
  /** The faulty validators were silent in the call before. */
  isKnownAbsent?: boolean
}

/** All that one honest node took in and gave out. The last one of a run is an observer. */
export interface Trace {
  unl: string[]
  self: string
  absent: string[]
  value: number
  steps: { from: string | null; message: unknown; nowMs: number; wakeMs: number | null }[]
  said: Vote[]
  result: number | null
  endMs: number
}

export function runMedian({ seed, validators, fault, isTimely, fixedDelayMs, isKnownAbsent }: Plan): Trace[] {
  const random = new Random(seed)
  const unl = Array.from({ length: validators }, (_, index) => `v${index}`)
  const faulty = random.shuffle(unl).slice(0, fault === 'none' ? 0 : Math.floor((validators - 1) / 3))
  const honest = [...unl.filter((key) => !faulty.includes(key)), 'observer']
  const absent = isKnownAbsent ? faulty : []
  const queue: { atMs: number; run: () => void }[] = []
  let nowMs = 0
  const at = (atMs: number, run: () => void) =>
    queue.splice(queue.findLastIndex((other) => other.atMs <= atMs) + 1, 0, { atMs, run })

  // A network that holds back the votes of one kind lets some nodes get ahead of the others.
  const slowness = new Map<string, number>()
  const delayOf = (kind: string, to: string): number => {
    if (isTimely || nowMs >= CALM_MS) return fixedDelayMs ?? random.pick([1, random.between(1, 50), TIMING.delayMs])
    if (!slowness.has(kind + to)) slowness.set(kind + to, random.pick([20, 20, 20, 300, 3000]))
    return random.between(1, slowness.get(kind + to) as number)
  }
  const traces = honest.map((self): Trace => {
    return { unl, self, absent, value: random.between(0, 9), steps: [], said: [], result: null, endMs: Number.NaN }
  })
  const hearers = new Map<string, (from: string | null, message: unknown) => void>()
  const lastMs = new Map<string, number>()
  const startsMs = new Map(honest.map((key) => [key, fixedDelayMs ? 0 : random.pick([0, 0, 90, TIMING.skewMs])]))
  const send = (from: string, to: string, message: unknown, delayMs: number) => {
    const orderMs = faulty.includes(from) ? 0 : (lastMs.get(from + to) ?? 0)
    const atMs = Math.max(nowMs + delayMs, orderMs, startsMs.get(to) as number)
    lastMs.set(from + to, atMs)
    at(atMs, () => hearers.get(to)?.(from, message))
  }

  // Each liar mostly backs what a node itself has said, which splits the nodes, and holds some of it back.
  const habits = new Map<string, number>()
  const lie = (liar: string, speaker: string, [kind, round, value]: Vote) => {
    for (const to of honest) {
      const tell = (vote: Vote) => {
        const habit = `${liar} ${vote[0]} ${vote[1]} ${to}`
        if (!habits.has(habit)) habits.set(habit, random.pick([0, 0.5, 1, 1]))
        if (!random.chance(habits.get(habit) as number)) return
        send(liar, to, random.chance(0.02) ? random.pick(JUNK) : vote, random.pick([0, 0, random.between(0, 1500)]))
      }
      const any = () => random.pick([random.pick(OUTLIERS), random.pick(traces).value, random.pick(traces).value])
      if (kind === 'value' && to === speaker) {
        tell(['value', 0, random.chance(0.1) ? null : any()])
        tell(['low', 0, -1e300])
        tell(['high', 0, 1e300])
        if (random.chance(0.1)) for (const forged of ['ready', 'commit', 'done']) tell([forged, 0, any()])
      } else if (kind === 'leave') {
        tell(['leave', round, 0])
        tell(['propose', round + 1, new Random(seed + round).pick([...OUTLIERS.map(any), 1000])])
      } else if (['echo', 'ready', 'commit', 'done'].includes(kind) && (to === speaker || random.chance(0.3))) {
        tell([kind, round, value])
        if (kind === 'echo') for (const next of ['ready', 'commit']) tell([next, round, value])
      }
    }
  }

  for (const trace of traces) {
    const { self } = trace
    const say = (vote: Vote) => {
      trace.said.push(vote)
      if (!unl.includes(self)) return
      for (const to of honest) send(self, to, vote, delayOf(vote[0], to))
      if (fault === 'lying') for (const liar of faulty) lie(liar, self, vote)
    }
    at(startsMs.get(self) as number, () => {
      const median = new Median(trace.value, { unl, self, absent: new Set(absent), unitMs: TIMING.unitMs, say })
      let timerMs = 0
      const hear = (from: string | null, message: unknown) => {
        // A node that has its result goes on with its contract, and helps the others no more.
        if (median.result !== undefined) return
        if (from !== null) median.take(from, message)
        const wakeMs = median.step(nowMs)
        trace.steps.push({ from, message, nowMs, wakeMs: Number.isFinite(wakeMs) ? wakeMs : null })
        if (median.result !== undefined) Object.assign(trace, { result: median.result, endMs: nowMs })
        if (wakeMs !== timerMs && wakeMs < GIVE_UP_MS) at(wakeMs, () => hear(null, null))
        timerMs = wakeMs
      }
      hearers.set(self, hear)
    })
  }
  for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
    nowMs = next.atMs
    next.run()
  }
  return traces
}
