import type { Random } from '../random.ts'
import type { Core } from '../world.ts'
import { type Finding, isWon } from './finding.ts'
import { Game, type Result, type Setting, type Strategy } from './game.ts'
import { deadMove, type Move, Moves } from './moves.ts'

/** The honest validators get this many ledgers to learn whom not to wait for. */
export const WARM_UP = 10
const POPULATION = 12
/** A policy has moves for this many rounds of a ledger, and repeats the last. */
const ROUNDS = 3

/** Moves by ledger and round. The ledgers repeat, so the attacker can behave for some and strike in others. */
type Policy = Move[][]

/** The mean time between two ledgers after the warm-up. */
export function msPerLedger({ closes }: Result): number {
  return (closes.at(-1)!.atMs - closes[WARM_UP - 1]!.atMs) / (closes.length - WARM_UP)
}

/** The longest run of ledgers that lack the proposal of one honest validator. */
export function longestExclusion({ closes }: Result): number {
  let longest = 0
  let runs = new Map<number, number>()
  for (const { lacks } of closes) {
    runs = new Map(lacks.map((validator) => [validator, (runs.get(validator) ?? 0) + 1]))
    longest = Math.max(longest, ...runs.values())
  }
  return longest
}

/** The same network with dead instead of Byzantine validators. */
export function playDead(code: Core, setting: Setting): Result {
  const dead = deadMove(setting.n - setting.byzantine.length)
  return new Game(code, setting, () => dead).play()
}

/** @param moves a flattened policy */
function strategyOf(moves: readonly Move[]): Strategy {
  return ({ ledger, round }) => moves[(ledger * ROUNDS + Math.min(round, ROUNDS - 1)) % moves.length]!
}

/** Evolves the policy that does the most `harm` over many ledgers. */
export function searchHarm(
  code: Core,
  setting: Setting,
  random: Random,
  games: number,
  harm: (result: Result) => number
): Finding {
  const source = new Moves(random, setting.n - setting.byzantine.length, setting.delayMs)
  const drawLedger = (): Move[] => Array.from({ length: ROUNDS }, () => source.draw())
  const population: { policy: Policy; result: Result; score: number }[] = []
  const parent = (): Policy => population[Math.floor(random.fraction() ** 2 * population.length)]!.policy

  const vary = (policy: Policy): Policy => {
    const index = random.between(0, policy.length - 1)
    const ledger = policy[index]!
    const other = random.pick([ledger, random.pick(parent()), drawLedger()])
    // A longer cycle could hide its harmless ledgers in the warm-up.
    if (policy.length < WARM_UP && random.chance(0.15)) return policy.toSpliced(index, 0, other)
    if (policy.length > 1 && random.chance(0.1)) return policy.toSpliced(index, 1)
    if (other !== ledger && random.chance(0.2)) return policy.with(index, other)
    const round = random.chance(0.5) ? 0 : random.between(1, ROUNDS - 1)
    return policy.with(index, ledger.with(round, random.chance(0.2) ? source.draw() : source.vary(ledger[round]!)))
  }

  let played = 0
  while (played < games && population[0]?.score !== Number.POSITIVE_INFINITY) {
    const isNew = played++ < 2 * POPULATION || random.chance(0.1)
    const policy = isNew ? Array.from({ length: random.between(1, 2) }, drawLedger) : vary(parent())
    const result = new Game(code, setting, strategyOf(policy.flat())).play()
    const score = isWon(result) ? Number.POSITIVE_INFINITY : harm(result)
    // A policy replaces its equal, so that the population drifts across plateaus and stays varied.
    const rank = population.findIndex((member) => member.score <= score)
    const isEqual = population[rank]?.score === score
    population.splice(rank < 0 ? population.length : rank, isEqual ? 1 : 0, { policy, result, score })
    population.splice(POPULATION)
  }
  const { policy, result } = population[0]!
  return { setting, moves: policy.flat(), strategyOf, result, games: played }
}
