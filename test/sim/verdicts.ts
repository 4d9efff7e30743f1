import { CORE, hunt, loadMutant, MUTANTS, simulate } from './index.ts'
import { type Killer, readKillers } from './killers.ts'
import type { Mutant } from './mutants.ts'
import { loadPlotter } from './plots/load.ts'
import { huntByPlot, PLOT_MUTANTS, type PlotMutant } from './plots/mutants.ts'
import { isWon } from './search/finding.ts'
import { huntBySearch, SEARCH_MUTANTS, type SearchMutant } from './search/mutants.ts'
import { search } from './search/search.ts'
import { UNIT_MUTANTS, type UnitMutant } from './unit-mutants.ts'
import { findFailingTest, UNNAMED } from './unit-runner.ts'
import { huntWhole, loadProgram, simulateWhole, WHOLE_MUTANTS, WHOLE_SEEDS_MAX } from './whole/index.ts'
import type { WholeMutant } from './whole/mutant-profiles.ts'

interface MutantVerdict {
  /** Null for a mutant that is alive. A run or test that also fails without the fault kills nothing. */
  killer: Killer | null
  by: string
}

function verdictOf(killer: Killer, by: string, isSound: boolean): MutantVerdict {
  return isSound ? { killer, by } : { killer: null, by: `${by}, without the fault too` }
}

const controls = new Map<string, string | null>()

/** Many mutants share their run without a fault, so it is made once. @returns its failure, or null */
async function control(what: unknown[], run: () => Promise<string | null>): Promise<string | null> {
  const key = JSON.stringify(what)
  if (!controls.has(key)) controls.set(key, await run())
  return controls.get(key) ?? null
}

async function judgeCore(mutant: Mutant): Promise<MutantVerdict> {
  const found = hunt(await loadMutant(mutant), mutant, mutant.firstSeed, mutant.seedsMax)
  if (found === null) return { killer: null, by: `none of ${mutant.seedsMax} seeds` }
  const { seed, violation } = found
  return verdictOf(seed, `seed ${seed}: ${violation?.kind}`, simulate(CORE, seed).violation === null)
}

async function judgeSearch(mutant: SearchMutant): Promise<MutantVerdict> {
  const found = huntBySearch(await loadMutant(mutant), mutant)
  if (found === null) return { killer: null, by: 'by no search' }
  const { seed, games, end } = found
  return verdictOf(seed, `search, seed ${seed}, game ${games}: ${end}`, !isWon(search(CORE, found).result))
}

async function judgePlot(mutant: PlotMutant): Promise<MutantVerdict> {
  const found = await huntByPlot(mutant)
  if (found === null) return { killer: null, by: 'by no plot' }
  const { seed, games, plot, outcome } = found
  const { end } = await (await loadPlotter()).play(mutant.where, plot)
  const by = games === 0 ? 'a plot that was written by hand' : `plots, seed ${seed}, game ${games}`
  return verdictOf(seed, `${by}: ${outcome.end}`, end === 'lost')
}

async function judgeWhole(mutant: WholeMutant): Promise<MutantVerdict> {
  const found = await huntWhole(mutant, WHOLE_SEEDS_MAX)
  if (found === null) return { killer: null, by: `none of ${WHOLE_SEEDS_MAX} seeds of whole nodes` }
  const { seed, violation } = found
  const { override = {} } = mutant
  const broken = await control([seed, override], async () => {
    return (await simulateWhole(await loadProgram(), seed, { override })).violation?.kind ?? null
  })
  return verdictOf(seed, `whole nodes, seed ${seed}: ${violation?.kind}`, broken === null)
}

function runControl(test: string, only?: string): Promise<string | null> {
  return control([test, only], () => findFailingTest(test, [], only))
}

async function judgeUnit({ name, replacements, test }: UnitMutant): Promise<MutantVerdict> {
  const recorded = readKillers()[name]
  if (typeof recorded === 'string' && recorded !== UNNAMED) {
    const failed = await findFailingTest(test, replacements, recorded)
    if (failed !== null && (await runControl(test, recorded)) === null)
      return { killer: failed, by: `${test}: ${failed}` }
  }
  const failed = await findFailingTest(test, replacements)
  if (failed === null) return { killer: null, by: `not by ${test}` }
  const broken = await runControl(test)
  return verdictOf(failed, `${test}: ${broken ?? failed}`, broken === null)
}

const TRIALS = [
  ...MUTANTS.map((mutant) => ({ kind: 'core', name: mutant.name, judge: () => judgeCore(mutant) })),
  ...SEARCH_MUTANTS.map((mutant) => ({ kind: 'search', name: mutant.name, judge: () => judgeSearch(mutant) })),
  ...PLOT_MUTANTS.map((mutant) => ({ kind: 'plot', name: mutant.name, judge: () => judgePlot(mutant) })),
  ...WHOLE_MUTANTS.map((mutant) => ({ kind: 'whole', name: mutant.name, judge: () => judgeWhole(mutant) })),
  ...UNIT_MUTANTS.map((mutant) => ({ kind: 'unit', name: mutant.name, judge: () => judgeUnit(mutant) }))
]

export const MUTANT_NAMES = TRIALS.map(({ kind, name }) => ({ kind, name }))

export async function judgeMutant(kind: string, name: string): Promise<MutantVerdict & { tookMs: number }> {
  const [trial, twin] = TRIALS.filter((other) => other.kind === kind && other.name === name)
  if (trial === undefined || twin !== undefined) throw new Error(`exactly one mutant must be named ${name}`)
  const startedMs = performance.now()
  const verdict = await trial.judge().catch((error: Error) => ({ killer: null, by: error.message }))
  return { ...verdict, tookMs: performance.now() - startedMs }
}
