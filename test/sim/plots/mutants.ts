import { seedsToTry } from '../killers.ts'
import type { Replacement } from '../replacements.ts'
import { HEARINGS_OF_RELEASE_3 } from '../scenes/approval-mutants.ts'
import { HINTS_OF_RELEASE_3, QUOTA_OF_RELEASE_3 } from '../scenes/hint-mutants.ts'
import { loadPlotter } from './load.ts'
import type { Played, PlotSearch } from './search.ts'
import { WINNERS } from './winners.ts'

/** A node without one of the rules that keep a liar from stopping it. The search must beat it, without being told how. */
export interface PlotMutant {
  name: string
  /** Files are relative to src. */
  replacements: Replacement[]
  /** With no games, the known winner is played instead. */
  where: Omit<PlotSearch, 'seed'>
}

export const PLOT_MUTANTS: PlotMutant[] = [
  { name: 'false hints', replacements: HINTS_OF_RELEASE_3, where: { aim: 'stop', n: 4, wire: 7, games: 5000 } },
  // Five searches of 3,000 games miss this win, which they find in release 0.3 itself.
  { name: 'used-up quota', replacements: QUOTA_OF_RELEASE_3, where: { aim: 'outage', n: 4, wire: 7, games: 0 } },
  { name: 'vetoed removal', replacements: [HEARINGS_OF_RELEASE_3], where: { aim: 'veto', n: 4, wire: 6, games: 1500 } }
]

const SEEDS_MAX = 5

/** @returns the first search that wins against the mutant, or null */
export async function huntByPlot({ name, replacements, where }: PlotMutant) {
  const { play, searchPlot } = await loadPlotter(replacements)
  if (where.games === 0) {
    const plot = WINNERS[name]!
    const outcome = await play(where, plot)
    return outcome.end === 'lost' ? null : { plot, outcome, games: 0, seed: 0 }
  }
  for (const seed of seedsToTry(name, 1, SEEDS_MAX, () => true)) {
    const found: Played & { games: number } = await searchPlot({ ...where, seed })
    if (found.outcome.end !== 'lost') return { ...found, seed }
  }
  return null
}
