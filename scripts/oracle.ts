/** npm run oracle: drawn servers under the http adapter against the same servers alone. See docs/development/faults.md. */
import { existsSync } from 'node:fs'
import { mkdtemp, realpath, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { messageOf } from '../src/base/util/thrown.ts'
import { drawScene } from '../test/differential/drawn/draw.ts'
import { withOracle } from '../test/differential/drawn/run.ts'
import { MAIN } from '../test/helpers/node-process.ts'
import { Random } from '../test/sim/random.ts'
import { parseOptions, readCount, refuse } from './options.ts'

const USAGE = `usage: npm run oracle -- [options]
  --seed N        the first seed (default: a random one)
  --seeds N       how many (default: 200)
  --calls N       of a visit (default: 16)
  --keepreader    give the adapter that option
  --copy DIR      test the built copy of hp-p2p in this directory (default: this one)`

const { values } = parseOptions(USAGE, {
  options: {
    seed: { type: 'string', default: String(Math.floor(Math.random() * 1e6)) },
    seeds: { type: 'string', default: '200' },
    calls: { type: 'string', default: '16' },
    keepreader: { type: 'boolean', default: false },
    copy: { type: 'string' }
  }
})
const firstSeed = readCount(values.seed, 'seed')
const seeds = readCount(values.seeds, 'seeds', 1)
const length = readCount(values.calls, 'calls', 1)
const main = values.copy === undefined ? MAIN : resolve(values.copy, 'dist/cli/bin.cjs')
if (!existsSync(main)) refuse(`${main} is missing: run npm run build in that copy`)

// The handlers of `exit` end the node and the bare server.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(130))

const dir = await realpath(await mkdtemp(join(tmpdir(), 'hp-oracle-')))
let failures = 0
await withOracle(
  dir,
  async (oracle) => {
    for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
      const finding = await oracle
        .visit(drawScene(new Random(seed), length))
        .catch((error: unknown) => `not tried to the end: ${messageOf(error)}`)
      console.log(`--seed ${seed}: ${finding?.replaceAll('\n', '\n  ') ?? 'equal'}`)
      if (finding !== null) failures++
    }
    const { equal, refused } = oracle.counts
    console.log(`${failures} of ${seeds} seeds had findings, with ${equal} equal responses and ${refused} due refusals`)
  },
  { main, keepreader: values.keepreader }
)
if (failures > 0) console.log(`evidence: ${dir}`)
else await rm(dir, { recursive: true, force: true })
process.exit(failures > 0 ? 1 : 0)
