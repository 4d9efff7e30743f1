import { seedsToTry } from '../killers.js'
import type { Replacement } from '../replacements.js'
import { HEARINGS_OF_RELEASE_3 } from '../scenes/approval-mutants.js'
import { HINTS_OF_RELEASE_3, QUOTA_OF_RELEASE_3 } from '../scenes/hint-mutants.js'
import { loadPlotter } from './load.js'
import type { Played, PlotSearch } from './search.js'

/** A node without one of the rules that keep a liar from stopping it. The search must beat it, without being told how. */
export interface PlotMutant {
  name: string
  /** Files are relative to src. */
  replacements: Replacement[]
  where: Omit<PlotSearch, 'seed'>
}

export const PLOT_MUTANTS: PlotMutant[] = [
  { name: 'false hints', replacements: HINTS_OF_RELEASE_3, where: { aim: 'stop', n: 4, wire: 7, games: 5000 } },
  { name: 'used-up quota', replacements: QUOTA_OF_RELEASE_3, where: { aim: 'outage', n: 4, wire: 7, games: 3000 } },
  { name: 'vetoed removal', replacements: [HEARINGS_OF_RELEASE_3], where: { aim: 'veto', n: 4, wire: 6, games: 1500 } }
]

const SEEDS_MAX = 5

/** @returns the first search that wins against the mutant, or null */
export async function huntByPlot({ name, replacements, where }: PlotMutant) {
  const { searchPlot } = await loadPlotter(replacements)
  for (const seed of seedsToTry(name, 1, SEEDS_MAX, () => true)) {
    const found: Played & { games: number } = await searchPlot({ ...where, seed })
    if (found.outcome.end !== 'lost') return { ...found, seed }
  }
  return null
}
