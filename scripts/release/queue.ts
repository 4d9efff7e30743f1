/** Decides which step starts when. A starved network times out, so a failure means a bug only if the machine had room. */
import { PORT_SHARES } from '../../test/helpers/port-shares.ts'
import { type Cost, loadOf } from './costs.ts'
import type { Step } from './step.ts'

/** The load that is planned for each core. Steps are busy in bursts, so with less the cores would often idle. */
const LOAD_PER_CORE = 1.25
/** Even a step that mostly waits needs a core when its nodes start. So at most two steps share one. */
const MIN_LOAD = LOAD_PER_CORE / 2

export interface QueueOptions {
  cores: number
  costOf(step: Step): Cost
  /** No two steps that run at the same time have the same `lane`, which is below PORT_SHARES. */
  run(step: Step, lane: number): Promise<void>
  /** Ends the queue, once the running steps have ended. */
  signal: AbortSignal
  /** Gives the time that a limited run has left. No step starts that is expected to take longer. */
  secondsLeft?: () => number
}

const rankOf = ({ alone }: Step): number => ['first', undefined, 'last'].indexOf(alone)

/**
 * The longest steps start first, so that no core idles while a last long one runs. A limited run starts with the
 * shortest instead, so that as many as possible get a result. A step that does not fit lets later ones pass.
 */
export async function runQueue(steps: Step[], options: QueueOptions): Promise<void> {
  const { cores, costOf, run, signal, secondsLeft } = options
  const direction = secondsLeft === undefined ? -1 : 1
  const waiting = steps.toSorted(
    (a, b) => rankOf(a) - rankOf(b) || direction * (costOf(a).duration - costOf(b).duration)
  )
  const running = new Map<number, { load: number; done: Promise<void> }>()
  const plannedLoad = (step: Step) => (step.alone ? Infinity : Math.max(MIN_LOAD, loadOf(costOf(step))))

  function fits(step: Step): boolean {
    if (secondsLeft !== undefined && costOf(step).duration > secondsLeft()) return false
    const load = running.values().reduce((sum, each) => sum + each.load, plannedLoad(step))
    return running.size === 0 || (load <= cores * LOAD_PER_CORE && running.size < PORT_SHARES)
  }

  for (;;) {
    const step = signal.aborted ? undefined : waiting.find(fits)
    if (step === undefined) {
      if (running.size === 0) return
      await Promise.race(running.values().map(({ done }) => done))
      continue
    }
    waiting.splice(waiting.indexOf(step), 1)
    let lane = 0
    while (running.has(lane)) lane++
    running.set(lane, { load: plannedLoad(step), done: run(step, lane).finally(() => running.delete(lane)) })
  }
}
