/** npm run fuzz:ports -- --minutes M --seed S: see docs/development/faults.md. */
import { mkdtemp, realpath, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { loadBuild, OWN_BUILD } from '../test/chaos/build.ts'
import { KINDS } from '../test/fuzz/ports/conduct.ts'
import { FULL_EFFORT, fuzzPorts } from '../test/fuzz/ports/run.ts'
import { parseOptions, readCount, refuse } from './options.ts'

const USAGE = `npm run fuzz:ports -- [options]
  --minutes <n>      no round begins after this time, but each kind gets one; default 5
  --seed <n>         default 1
  --build <dir>      start the node from another built checkout
  --kinds <names>    some of ${KINDS.join(',')}
  --layers <regexp>  only the layers whose names match, as findings spell them`

const { values } = parseOptions(USAGE, {
  options: {
    minutes: { type: 'string', default: '5' },
    seed: { type: 'string', default: '1' },
    build: { type: 'string' },
    kinds: { type: 'string', default: KINDS.join(',') },
    layers: { type: 'string', default: '.' }
  }
})

const endMs = Date.now() + 60_000 * readCount(values.minutes, 'minutes')
const seed = readCount(values.seed, 'seed')
const kinds = values.kinds
  .split(',')
  .map((name) => KINDS.find((kind) => kind === name) ?? refuse(`there is no kind ${name}`))
const dir = await realpath(await mkdtemp(join(tmpdir(), 'hp-fuzz-ports-')))
const rounds = await fuzzPorts({
  build: values.build === undefined ? OWN_BUILD : await loadBuild(values.build),
  dir,
  seed,
  effort: FULL_EFFORT,
  kinds,
  layers: new RegExp(values.layers),
  isOver: (count) => count >= kinds.length && Date.now() > endMs,
  onRound({ kind, calls, findings, summary, dir }) {
    const reached = calls.filter(({ isReached }) => isReached).length
    console.log(`${kind}: ${reached} of ${calls.length} callers reached their layer; ${summary}`)
    for (const finding of findings) console.log(`FINDING ${finding}`)
    if (findings.length > 0) console.log(`  the node directory stays: ${dir}`)
  }
})
const found = rounds.flatMap(({ findings }) => findings).length
console.log(
  `${rounds.length} rounds with ${rounds.flatMap(({ calls }) => calls).length} callers, seed ${seed}: ${found} findings`
)
if (found === 0) await rm(dir, { recursive: true, force: true, maxRetries: 3 })
process.exit(found > 0 ? 1 : 0)
