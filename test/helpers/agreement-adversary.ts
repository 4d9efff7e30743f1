/** Runs `median` or `collect` among honest nodes in virtual time, against liars and a network that a seed steers. */
import { createHash } from 'node:crypto'
import type { Agreement, AgreementOptions, Vote } from '../../src/sdk/node/agreement.ts'
import { Collect } from '../../src/sdk/node/collect.ts'
import { Median } from '../../src/sdk/node/median.ts'
import { Random } from '../sim/random.ts'

/** The unit of a timeout of 5 s, and the bounds within which protocols/messages.md promises a result. */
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
  /** So many honest validators have no usable value. */
  unusable?: number
}

/** All that one honest node took in and gave out. The last one of a run is an observer. */
export interface Trace<Value, Result> {
  unl: string[]
  self: string
  absent: string[]
  value: Value
  steps: { from: string | null; message: unknown; nowMs: number; wakeMs: number | null }[]
  said: Vote[]
  result: Result | null
  endMs: number
}

/** What a liar knows. */
interface Scene<Value> {
  random: Random
  unl: string[]
  honest: { self: string; value: Value }[]
}

/** A call of the party line, and the lies that are peculiar to it. */
interface Call<Value, Result> {
  drawValue(random: Random, node: string): Value
  unusable: Value
  start(value: Value, options: AgreementOptions): Pick<Agreement<never, Result>, 'take' | 'step' | 'result'>
  /** Tells a node the liar's value and report. */
  open(scene: Scene<Value>, tell: (vote: Vote) => void): void
  drawChoice(scene: Scene<Value>): unknown
  /** `shared` draws the same for all nodes. */
  propose(scene: Scene<Value>, round: number, shared: Random, tell: (vote: Vote) => void): void
}

const MEDIAN: Call<number | null, number> = {
  unusable: null,
  drawValue: (random) => random.between(0, 9),
  start: (value, options) => new Median(value, options),
  open(scene, tell) {
    tell(['value', 0, scene.random.chance(0.1) ? null : this.drawChoice(scene)])
    tell(['low', 0, -1e300])
    tell(['high', 0, 1e300])
  },
  drawChoice: ({ random, honest }) =>
    random.pick([random.pick(OUTLIERS), random.pick(honest).value, random.pick(honest).value]),
  propose(scene, round, shared, tell) {
    tell(['propose', round, shared.pick([...OUTLIERS.map(() => this.drawChoice(scene)), 1000])])
  }
}

const USABLE_LIES = ['"heads"', ' ["tails €"]']
const UNUSABLE_LIES = ['"rejected"', '{', '1e999', '"\ud800"', `${'['.repeat(129)}${']'.repeat(129)}`]
/** The usable values that liars send. One piece of junk is a sound vote of `collect`. */
export const LIARS_VALUES = [...USABLE_LIES, '1']
export const hashOf = (json: string): string => createHash('sha256').update(json).digest('hex')

const COLLECT: Call<string, Record<string, string>> = {
  unusable: '"rejected"',
  drawValue: (_, node) => `"of ${node}"`,
  start: (value, options) => new Collect(value, options, (json) => json !== '"rejected"'),
  open({ random }, tell) {
    const draw = () => random.pick(random.chance(0.8) ? USABLE_LIES : [...UNUSABLE_LIES, 7])
    tell(['value', 0, draw()])
    if (random.chance(0.3)) tell(['value', 0, draw()])
    if (random.chance(0.3)) tell(['copy', 0, random.pick([[draw(), draw()], draw()])])
  },
  /** A true set with some entries missing, forged or moved, and at times with one too many. */
  drawChoice({ random, unl, honest }) {
    const hashes = unl.map((node) => {
      const sent = honest.find(({ self }) => self === node)?.value ?? random.pick(USABLE_LIES)
      if (random.chance(0.7)) return hashOf(sent)
      return random.pick(['', '', hashOf('"forged"'), hashOf(random.pick(honest).value)])
    })
    return hashes.join() + (random.chance(0.1) ? ',' : '')
  },
  propose(scene, round, shared, tell) {
    const set = this.drawChoice(scene.random.chance(0.8) ? { ...scene, random: shared } : scene)
    tell(['has', 0, set])
    tell(['propose', round, set])
  }
}

export const runMedian = (plan: Plan) => run(MEDIAN, plan)
export const runCollect = (plan: Plan) => run(COLLECT, plan)

function run<Value, Result>(call: Call<Value, Result>, plan: Plan): Trace<Value, Result>[] {
  const { seed, validators, fault, isTimely, fixedDelayMs, isKnownAbsent, unusable = 0 } = plan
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
  const traces = honest.map((self, index): Trace<Value, Result> => {
    return {
      unl,
      self,
      absent,
      value: index < unusable ? call.unusable : call.drawValue(random, self),
      steps: [],
      said: [],
      result: null,
      endMs: Number.NaN
    }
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
  const scene = { random, unl, honest: traces }
  const lie = (liar: string, speaker: string, [kind, round, value]: Vote) => {
    for (const to of honest) {
      const tell = (vote: Vote) => {
        const habit = `${liar} ${vote[0]} ${vote[1]} ${to}`
        if (!habits.has(habit)) habits.set(habit, random.pick([0, 0.5, 1, 1]))
        if (!random.chance(habits.get(habit) as number)) return
        send(liar, to, random.chance(0.02) ? random.pick(JUNK) : vote, random.pick([0, 0, random.between(0, 1500)]))
      }
      if (kind === 'value' && to === speaker) {
        if (unusable > 0 && random.chance(0.5)) tell(['value', 0, call.unusable])
        call.open(scene, tell)
        if (unusable > 0 && random.chance(0.5)) tell(['echo', 0, 'none'])
        if (random.chance(0.1))
          for (const forged of ['ready', 'commit', 'done']) tell([forged, 0, call.drawChoice(scene)])
      } else if (kind === 'leave') {
        tell(['leave', round, 0])
        call.propose(scene, round + 1, new Random(seed + round), tell)
      } else if (kind === 'has' && to === speaker) {
        tell([kind, round, value])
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
      const agreement = call.start(trace.value, { unl, self, absent: new Set(absent), unitMs: TIMING.unitMs, say })
      let timerMs = 0
      const hear = (from: string | null, message: unknown) => {
        // A node that has its result goes on with its contract, and helps the others no more.
        if (agreement.result !== undefined) return
        if (from !== null) agreement.take(from, message)
        const wakeMs = agreement.step(nowMs)
        trace.steps.push({ from, message, nowMs, wakeMs: Number.isFinite(wakeMs) ? wakeMs : null })
        if (agreement.result !== undefined) Object.assign(trace, { result: agreement.result, endMs: nowMs })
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
