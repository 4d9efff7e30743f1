import { liveFaults, quorumOf } from '../../../src/consensus/quorum.ts'
import { Random } from '../random.ts'
import type { Core } from '../world.ts'
import { type Finding, isWon, simplify } from './finding.ts'
import { Game, type Result, type Setting } from './game.ts'
import { searchHalt } from './halt.ts'
import { longestExclusion, msPerLedger, playDead, searchHarm, WARM_UP } from './slow.ts'

export const GOALS = ['halt', 'slow', 'exclude'] as const
export type Goal = (typeof GOALS)[number]

export interface Search {
  goal: Goal
  n: number
  wire: number
  seed: number
  games: number
  /** Replaces what the seed draws. */
  override?: Partial<Setting>
}

/** Ledgers that are measured after the warm-up. */
const MEASURED = 30

const HARM = { slow: msPerLedger, exclude: longestExclusion }

function drawSetting({ goal, n, wire, override }: Search, random: Random): Setting {
  const faults = liveFaults(n, quorumOf(n, 67))
  const places = random.shuffle([...Array(n).keys()])
  return {
    n,
    wire,
    byzantine: places.slice(0, random.chance(0.5) ? 1 : faults).sort(),
    delayMs: goal === 'halt' ? random.pick([10, 50, 50]) : 10,
    timelyFrom: goal === 'halt' ? random.pick([0, 1, 2, 3, 5]) : 0,
    ledgers: goal === 'halt' ? 1 : WARM_UP + MEASURED,
    // The first five rounds are hasty. After them, every validator coordinates three times.
    roundsMax: 5 + 3 * n,
    ...override
  }
}

/** The same search on the same code always finds the same. */
export function search(code: Core, request: Search): Finding {
  const random = new Random(request.seed)
  const setting = drawSetting(request, random)
  const { goal, games } = request
  return goal === 'halt'
    ? searchHalt(code, setting, random, games)
    : searchHarm(code, setting, random, games, HARM[goal])
}

/** One line on what the search has found. */
export function summarize(code: Core, { goal, seed }: Search, { setting, result, games }: Finding): string {
  const { n, wire, byzantine, delayMs, timelyFrom } = setting
  const where = `n ${n}, wire ${wire}, seed ${seed} (Byzantine ${byzantine.join(' and ')}, delays to ${delayMs} ms, timely from round ${timelyFrom})`
  return `${where}, ${games} games: ${verdictOf(code, goal, setting, result)}`
}

function verdictOf(code: Core, goal: Goal, setting: Setting, result: Result): string {
  if (isWon(result)) return `${result.end.toUpperCase()} in ledger ${result.closes.length + 1}`
  if (goal === 'halt') return `closed within ${result.rounds} timely rounds`
  if (goal === 'exclude') return `an honest validator left out of ${longestExclusion(result)} ledgers in a row`
  const [attacked, dead] = [result, playDead(code, setting)].map((each) => Math.round(msPerLedger(each)))
  return `${attacked} ms a ledger, against ${dead} ms with dead validators`
}

/** Plays the finding once more, without the moves that it does not need, and returns its story. */
export function tell(code: Core, goal: Goal, finding: Finding): string[] {
  const { end, rounds } = finding.result
  const harm = goal === 'halt' || isWon(finding.result) ? null : HARM[goal]
  const isAsGood = (result: Result): boolean =>
    result.end === end && (harm === null ? result.rounds >= rounds : harm(result) >= 0.95 * harm(finding.result))
  const { setting, moves, strategyOf } = simplify(code, finding, isAsGood)
  const lines: string[] = []
  new Game(code, setting, strategyOf(moves), (line) => lines.push(line)).play()
  return lines
}
