/** Lets a lying validator search for attacks on the real driver, pool and fetcher. See docs/development/simulator.md. */
import { resolve } from 'node:path'
import { WIRE } from '../../src/base/model/wire.ts'
import { loadPlotter } from '../../test/sim/plots/load.ts'
import { PLOT_MUTANTS } from '../../test/sim/plots/mutants.ts'
import { parseOptions, readCount, refuse } from '../options.ts'

const USAGE = `usage: npm run sim plots -- [--aim stop,outage,veto] [--n 4] [--wire VERSION] [--seed 1] [--count 1] [--games 2000]
         [--mutant TEXT | --sources DIR] [--story]`

const { values } = parseOptions(USAGE, {
  options: {
    aim: { type: 'string', default: 'stop,outage,veto' },
    n: { type: 'string', default: '4' },
    wire: { type: 'string', default: String(WIRE.newest) },
    seed: { type: 'string', default: '1' },
    count: { type: 'string', default: '1' },
    games: { type: 'string', default: '2000' },
    mutant: { type: 'string' },
    sources: { type: 'string' },
    story: { type: 'boolean', default: false }
  }
})
const mutant =
  values.mutant === undefined
    ? undefined
    : (PLOT_MUTANTS.find(({ name }) => name.includes(values.mutant as string)) ??
      refuse(`--mutant is part of one of these names: ${PLOT_MUTANTS.map(({ name }) => name).join(', ')}`))
const [n, wire] = [readCount(values.n, 'n', 4), readCount(values.wire, 'wire', 2)]
const [first, count] = [readCount(values.seed, 'seed'), readCount(values.count, 'count', 1)]
const games = readCount(values.games, 'games', 1)
const sources = values.sources === undefined ? undefined : resolve(values.sources)
const { AIMS, play, searchPlot, simplify } = await loadPlotter(mutant?.replacements, sources)
const aims = values.aim
  .split(',')
  .map((aim) => AIMS.find((each) => each === aim) ?? refuse(`--aim is one of ${AIMS.join(', ')}`))

for (let seed = first; seed < first + count; seed++) {
  for (const aim of aims) {
    const search = { aim, n, wire, seed, games }
    const found = await searchPlot(search)
    const { end, fault, lasted } = found.outcome
    if (values.story || end !== 'lost') {
      const plot = await simplify(search, found)
      if (values.story) await play(search, plot, console.log)
      console.log(JSON.stringify(plot))
    }
    const held = `held out for ${lasted} ${aim === 'veto' ? 'ledgers' : 'rounds'}`
    const verdict = end === 'lost' ? `the liar ${held} at most` : (fault ?? end).toUpperCase()
    console.log(`${aim}, n ${n}, wire ${wire}, seed ${seed}, ${found.games} games: ${verdict}`)
    if (end !== 'lost') process.exitCode = 1
  }
}
