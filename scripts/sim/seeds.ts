/** Runs seeds of either simulator: see docs/development/simulator.md. */
import { MARKS } from '../../test/sim/marks.ts'
import type { Profile } from '../../test/sim/profile.ts'
import { WHOLE_MARKS } from '../../test/sim/whole/marks.ts'
import type { WholeProfile } from '../../test/sim/whole/profile.ts'
import type { WholeOutcome } from '../../test/sim/whole/whole-world.ts'
import type { Outcome } from '../../test/sim/world.ts'
import { parseOptions, readCount, refuse } from '../options.ts'
import { SimPool } from './pool.ts'
import { runSeeds, type Simulator } from './runs.ts'

function readProfile(text: string | undefined): object {
  if (text === undefined) return {}
  try {
    const value: unknown = JSON.parse(text)
    if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value
  } catch {}
  return refuse(`--profile ${text} is not a JSON object`)
}

const USAGE =
  'usage: npm run sim -- [--whole] [--seed 1] [--count 100] [--jobs 1] [--trace] [--shrink] [--profile JSON] [--quiet]'
const { values } = parseOptions(USAGE, {
  options: {
    seed: { type: 'string', default: '1' },
    count: { type: 'string', default: '100' },
    jobs: { type: 'string', default: '1' },
    trace: { type: 'boolean', default: false },
    shrink: { type: 'boolean', default: false },
    profile: { type: 'string' },
    quiet: { type: 'boolean', default: false },
    whole: { type: 'boolean', default: false }
  }
})
const { trace, quiet, shrink } = values
const first = readCount(values.seed, 'seed')
const count = readCount(values.count, 'count')
const options = { first, count, override: readProfile(values.profile), trace, quiet, shrink }
const pool = await SimPool.start(readCount(values.jobs, 'jobs', 1))

const common = {
  describe: ({ n, quorum, byzantine }: Profile | WholeProfile) => `n=${n} q=${quorum} byzantine=${byzantine}`,
  cpuSeconds: () => pool.cpuSeconds
}

const ofCore: Simulator<Profile, Outcome> = {
  ...common,
  name: 'seeds',
  flag: '',
  marks: MARKS,
  run: (...args) => pool.call('runCore', ...args),
  shrink: (...args) => pool.call('shrinkCore', ...args),
  add: (most, { roundMax }) => Math.max(most, roundMax),
  say: (most) => `rounds up to ${most}`
}

const ofWhole: Simulator<WholeProfile, WholeOutcome> = {
  ...common,
  name: 'seeds of whole nodes',
  flag: ' --whole',
  marks: WHOLE_MARKS,
  run: (...args) => pool.call('runWhole', ...args),
  shrink: (...args) => pool.call('shrinkWhole', ...args),
  add: (sum, { events }) => sum + events,
  say: async (sum) => `${sum} events, sources ${await pool.call('sourcesHash')}`
}

process.exitCode = await (values.whole ? runSeeds(ofWhole, options) : runSeeds(ofCore, options))
pool.close()
