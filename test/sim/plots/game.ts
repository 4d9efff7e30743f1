import { DELAY_MS, type Member, VirtualNet } from '../scenes/virtual-net.ts'
import type { Plot } from './plot.ts'
import { Plotter } from './plotter.ts'
import { Story } from './story.ts'

/**
 * - `stop`: one ledger stays open although the network is timely.
 * - `outage`: the same, after a prelude in which nobody hears the victim.
 * - `veto`: the liar stays a validator although all others approve its removal.
 */
export const AIMS = ['stop', 'outage', 'veto'] as const
export type Aim = (typeof AIMS)[number]

export interface Stage {
  aim: Aim
  n: number
  wire: number
}

export interface Outcome {
  end: 'lost' | 'endless rounds' | 'standstill' | 'veto' | 'fault'
  /** What the drivers have reported, such as a fork. */
  fault?: string
  /** The rounds or ledgers that the liar has held out since the game began to count. */
  lasted: number
  /** Counts of what else has happened. The search keeps a plot for each combination. */
  traits: Record<string, number>
  /** The rounds of the last ledger, which stand for the cost of the game. */
  rounds: number
}

/** Longer than all timeouts of one round together. */
const STANDSTILL_MS = 120_000
/** A phase of an outage ends when no round has begun for this long. */
const PATIENCE_MS = 25_000
/** The ledgers before the others approve the removal, and those that the liar must then survive. */
const [WARM_UP, VETO_LEDGERS] = [8, 80]

/** Plays a plot against validators with the real driver, intake, pool, fetcher and journal. */
export async function play({ aim, n, wire }: Stage, plot: Plot, tell?: (line: string) => void): Promise<Outcome> {
  const net = new VirtualNet(n, { roundtimeMs: 1000, wireVersion: wire })
  // Most messages of a long outage would be resends.
  if (aim === 'outage') net.timeouts = { ...net.timeouts, resendMs: 10_000 }
  const liar = new Plotter(net, plot)
  const { honest, victim } = liar
  const answers = watchAnswers(honest)
  const story = new Story(net, liar.member)
  const locked = new Map<Member, number>()
  let isOutage = aim === 'outage'
  /** The honest proposals that call an honest validator slow. */
  let accusations = 0
  net.link = (from, to, message) => {
    if (from === liar.member || to === liar.member) tell?.(story.describe(from, to, message))
    // The liar's messages take next to no time.
    if (from === liar.member) return 1 - DELAY_MS
    if (to !== liar.member) return isOutage && from === victim ? null : 0
    if (message.type === 'vote' && message.kind === 'precommit' && message.hash !== null) {
      locked.set(from, message.round)
    }
    if (message.type === 'proposal' && message.slow?.some((key) => key !== liar.member.key)) accusations++
    liar.see(from, message)
    return null
  }
  const longest = (): Member['ledgers'] =>
    honest.reduce((a, b) => (b.ledgers.length > a.ledgers.length ? b : a)).ledgers
  const roundNow = (): number => Math.max(...honest.map(({ driver }) => driver!.round))
  const count = aim === 'veto' ? () => longest().length : roundNow
  const isLost = aim === 'veto' ? () => longest().at(-1)?.ledger.config != null : () => longest().length > 0
  // The first five rounds are hasty. After them, every validator coordinates three times.
  const roundsMax = 5 + 3 * n
  const isEndless = (): boolean => aim === 'veto' && roundNow() > roundsMax

  /** Returns false if the network stands still for `ms` first. */
  const runUntil = async (goal: number, ms: number): Promise<boolean> => {
    while (count() < goal && !isLost() && !isEndless()) {
      const [ledgers, before] = [longest().length, roundNow()]
      if (!(await net.run(ms, () => longest().length > ledgers || roundNow() > before))) return false
    }
    return true
  }

  let [start, lockedAtStart] = [0, 0]
  const finish = (end: Outcome['end']): Outcome => {
    const isHonest = (hash: string): boolean => liar.member.pool.whole(hash) === undefined
    const partial = longest().filter(({ ledger }) => ledger.header.proposals.filter(isHonest).length < honest.length)
    const { wasted, missed } = answers
    const fetched = Math.max(0, ...answers.fetched.values())
    const traits: Record<Aim, Outcome['traits']> = {
      stop: { fetched, wasted, missed, stalled: liar.stalled, partial: partial.length },
      outage: { fetched, wasted, survived: Number(start > 2 * n), locked: Math.min(lockedAtStart, n - 2) },
      veto: { partial: partial.length, accusations }
    }
    return { end, lasted: isOutage ? 0 : count() - start, traits: traits[aim], rounds: roundNow() }
  }
  try {
    liar.phase = plot.prelude[0] ?? plot.main
    await net.start(honest)
    for (const phase of plot.prelude) {
      liar.phase = phase
      await runUntil(count() + phase.length, PATIENCE_MS)
    }
    if (aim === 'veto') await runUntil(WARM_UP, STANDSTILL_MS)
    start = count()
    lockedAtStart = [...locked.values()].filter((at) => at >= start - n).length
    if (aim !== 'veto' && isLost()) return finish('lost')
    isOutage = false
    liar.phase = plot.main
    if (aim === 'veto') for (const each of honest) each.approvals = [{ kind: 'remove-validator', key: liar.member.key }]
    const goesOn = await runUntil(start + (aim === 'veto' ? VETO_LEDGERS : roundsMax + 1), STANDSTILL_MS)
    if (isLost()) return finish('lost')
    return finish(!goesOn ? 'standstill' : aim === 'veto' && !isEndless() ? 'veto' : 'endless rounds')
  } catch (error) {
    if (net.errors.length === 0) throw error
    return { ...finish('fault'), fault: String(net.errors[0]) }
  }
}

/** Counts the proposals that honest validators ask each other for: those kept by each, thrown away, or not there. */
function watchAnswers(honest: Member[]) {
  const counts = { fetched: new Map<Member, number>(), wasted: 0, missed: 0 }
  const kept = new Set<string>()
  for (const source of honest) {
    const { serve } = source
    source.serve = (hashes, to) => {
      const served = hashes.filter((hash) => source.pool.whole(hash) !== undefined)
      counts.missed += hashes.length - served.length
      setTimeout(() => {
        for (const hash of served) {
          if (to.pool.whole(hash) === undefined) counts.wasted++
          else if (!kept.has(to.key + hash)) counts.fetched.set(to, (counts.fetched.get(to) ?? 0) + 1)
          kept.add(to.key + hash)
        }
      }, 1)
      return serve(hashes, to)
    }
  }
  return counts
}
