/** Lets a Byzantine validator search for attacks on the real cores. See docs/development/simulator.md. */
import { WIRE } from '../../src/base/model/wire.ts'
import { importBundled } from '../../test/sim/bundle.ts'
import { parseOptions, readCount, refuse } from '../options.ts'

/** The newest version and the two before it. */
const WIRES = [WIRE.newest - 2, WIRE.newest - 1, WIRE.newest].join()
const USAGE = `usage: npm run sim search -- [--goal halt|slow|exclude] [--n 4,5,7] [--wire ${WIRES}] [--seed 1] [--count 1]
         [--games 2000] [--setting JSON] [--mutant TEXT] [--story]`

const { values } = parseOptions(USAGE, {
  options: {
    goal: { type: 'string', default: 'halt' },
    n: { type: 'string', default: '4,5,7' },
    wire: { type: 'string', default: WIRES },
    seed: { type: 'string', default: '1' },
    count: { type: 'string', default: '1' },
    games: { type: 'string' },
    setting: { type: 'string', default: '{}' },
    mutant: { type: 'string' },
    story: { type: 'boolean', default: false }
  }
})
const { CORE, GOALS, isWon, loadMutant, SEARCH_MUTANTS, search, summarize, tell } =
  await importBundled<typeof import('../../test/sim/search/index.ts')>('test/sim/search/index.ts')

const goal = GOALS.find((each) => each === values.goal) ?? refuse(`--goal is one of ${GOALS.join(', ')}`)
const sizes = values.n.split(',').map((n) => readCount(n, 'n', 4))
const wires = values.wire.split(',').map((wire) => readCount(wire, 'wire', 2))
const first = readCount(values.seed, 'seed')
const count = readCount(values.count, 'count', 1)
const games = readCount(values.games ?? (goal === 'halt' ? '2000' : '200'), 'games', 1)
const override = JSON.parse(values.setting)
const code = values.mutant === undefined ? CORE : await loadMutant(findMutant(values.mutant))

function findMutant(text: string): (typeof SEARCH_MUTANTS)[number] {
  const names = SEARCH_MUTANTS.map(({ name }) => name).join('\n')
  return (
    SEARCH_MUTANTS.find(({ name }) => name.includes(text)) ??
    refuse(`--mutant is part of one of these names:\n${names}`)
  )
}

for (let seed = first; seed < first + count; seed++) {
  for (const n of sizes) {
    for (const wire of wires) {
      const request = { goal, n, wire, seed, games, override }
      const finding = search(code, request)
      if (values.story) console.log(tell(code, goal, finding).join('\n'))
      console.log(summarize(code, request, finding))
      if (isWon(finding.result)) process.exitCode = 1
    }
  }
}
