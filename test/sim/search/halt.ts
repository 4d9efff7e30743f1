import type { Random } from '../random.ts'
import type { Core } from '../world.ts'
import { type Finding, isWon } from './finding.ts'
import { Game, type Result, type Setting, type Strategy, type View } from './game.ts'
import { deadMove, type Move, Moves } from './moves.ts'

/** A state that some game has reached at the start of a round, and the moves that lead there. */
interface Position {
  moves: Move[]
  tries: number
  discord: View['discord']
  /** The most rounds that a game through this position has lasted. */
  reach: number
}

/**
 * Searches for moves that keep one ledger from closing. Each game returns to a position from the archive, and goes on
 * from there by rollout (the idea of Ecoffet et al., "First return, then explore"). Cores cannot be copied, so it
 * returns by playing the same moves again.
 */
export function searchHalt(code: Core, setting: Setting, random: Random, games: number): Finding {
  const honest = setting.n - setting.byzantine.length
  const source = new Moves(random, honest, setting.delayMs)
  /** The positions by their depth and state. */
  const archive: { byState: Map<string, Position>; all: Position[] }[] = [
    { byState: new Map(), all: [{ moves: [], tries: 0, discord: { ledgers: 0, time: 0 }, reach: 0 }] }
  ]
  /** For each situation, the move after which a game has lasted longest. It lets a rollout go round a cycle. */
  const learned = new Map<string, { move: Move; lasted: number }>()
  const situationOf = ({ state, round, isTimely }: View): string =>
    `${state} ${round === 0 ? 'first' : round % setting.n} ${isTimely}`
  let best: { moves: Move[]; result: Result } | null = null
  let played = 0

  const choose = (): Position => {
    let depth = archive.length - 1
    if (random.chance(0.5))
      depth = random.between(random.chance(0.5) ? 0 : Math.min(depth, Math.max(0, setting.timelyFrom - 1)), depth)
    else while (depth > 0 && random.chance(0.6)) depth--
    const { all } = archive[depth]!
    const measure = random.pick(['ledgers', 'ledgers', 'time'] as const)
    const promise = ({ reach, tries, discord }: Position): number =>
      ((1 + reach - depth) * 2 ** discord[measure]) / (1 + tries)
    return all.reduce((a, b) => (promise(b) > promise(a) ? b : a))
  }

  const rollout = (view: View, isFirst: boolean): Move => {
    const known = learned.get(situationOf(view))?.move
    if (known === undefined || random.chance(isFirst ? 0.6 : 0.1)) return source.draw(view.alike)
    return isFirst || random.chance(0.1) ? source.vary(known) : known
  }

  while (played < games && (best === null || !isWon(best.result))) {
    const start = choose()
    const moves: Move[] = []
    const views: View[] = []
    const result = new Game(code, setting, (view) => {
      views.push(view)
      moves.push(start.moves[moves.length] ?? rollout(view, moves.length === start.moves.length))
      return moves.at(-1)!
    }).play()
    played++
    start.tries++
    for (const [depth, view] of views.entries()) {
      const situation = situationOf(view)
      const lasted = views.length - depth
      if (lasted >= (learned.get(situation)?.lasted ?? 2)) learned.set(situation, { move: moves[depth]!, lasted })
      if (depth === 0) continue
      const level: (typeof archive)[number] = archive[depth] ?? { byState: new Map(), all: [] }
      archive[depth] = level
      const position = level.byState.get(situation) ?? { moves: [], tries: 0, discord: view.discord, reach: 0 }
      if (position.reach === 0) level.all.push(position)
      level.byState.set(situation, position)
      // The state hides valid values and timers, so a position keeps the way that has led furthest.
      if (views.length >= position.reach) Object.assign(position, { moves: moves.slice(0, depth), reach: views.length })
    }
    if (best === null || isWon(result) || result.rounds > best.result.rounds) best = { moves, result }
  }
  const { moves, result } = best!
  const strategyOf = (list: readonly Move[]): Strategy => {
    let next = 0
    return () => list[next++] ?? deadMove(honest)
  }
  return { setting, moves, strategyOf, result, games: played }
}
