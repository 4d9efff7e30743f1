import type { Core } from '../world.ts'
import { Game, type Result, type Setting, type Strategy } from './game.ts'
import { deadMove, type Move, type Tactic } from './moves.ts'

/** The best that a search has found. */
export interface Finding {
  setting: Setting
  moves: Move[]
  /** How the moves are played. */
  strategyOf(moves: readonly Move[]): Strategy
  result: Result
  games: number
}

export function isWon({ end }: Result): boolean {
  return end !== 'closed'
}

/** Drops every message, delay and restart that the finding does not need. */
export function simplify(code: Core, finding: Finding, isAsGood: (result: Result) => boolean): Finding {
  const { setting, strategyOf } = finding
  let { moves, result } = finding
  const { held, slow } = deadMove(0).tactics[0]!
  for (let index = moves.length - 1; index >= 0; index--) {
    for (const group of new Set(moves[index]!.groups)) {
      const tactic = (): Tactic => moves[index]!.tactics[group]!
      const tryWith = (change: Partial<Tactic>): void => {
        const move = moves[index]!
        const simpler = moves.with(index, { ...move, tactics: move.tactics.with(group, { ...tactic(), ...change }) })
        const outcome = new Game(code, setting, strategyOf(simpler)).play()
        if (isAsGood(outcome)) [moves, result] = [simpler, outcome]
      }
      for (const act of tactic().acts) tryWith({ acts: tactic().acts.filter((other) => other !== act) })
      if (index < setting.timelyFrom) for (const change of [{ held }, { restartAt: null }]) tryWith(change)
      tryWith({ slow })
    }
  }
  return { ...finding, moves, result }
}
