import { describe, expect, test } from 'vitest'
import { loadPlotter } from './load.ts'
import { PLOT_MUTANTS } from './mutants.ts'
import { WINNERS } from './winners.ts'

const { play, searchPlot } = await loadPlotter()

describe('plots against the real driver', { timeout: 600_000 }, () => {
  test.each(PLOT_MUTANTS)('$name: a plot beats the old rule, and not the present one', async (mutant) => {
    const plot = WINNERS[mutant.name]!
    const faulty = await loadPlotter(mutant.replacements)
    expect((await faulty.play(mutant.where, plot)).end).toMatch(/veto|endless rounds/)
    expect((await play(mutant.where, plot)).end).toBe('lost')
  })

  test.each(['stop', 'outage', 'veto'] as const)('a short search for %s wins nothing, and repeats', async (aim) => {
    const search = { aim, n: 4, wire: 7, seed: 1, games: 12 }
    const found = await searchPlot(search)
    expect(found.outcome.end).toBe('lost')
    expect(await searchPlot(search)).toEqual(found)
  })
})
