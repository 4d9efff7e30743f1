/** npm run differential: programs under the http adapter against the same programs alone. See docs/development/faults.md. */
import { existsSync } from 'node:fs'
import { mkdtemp, realpath, rm } from 'node:fs/promises'
import { homedir, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { messageOf } from '../src/base/util/thrown.ts'
import { PROGRAMS, settingsOf } from '../test/differential/programs.ts'
import { runTrial } from '../test/differential/run.ts'
import { drawVisit } from '../test/differential/visit.ts'
import { MAIN } from '../test/helpers/node-process.ts'
import { Random } from '../test/sim/random.ts'
import { parseOptions, readCount, refuse } from './options.ts'

const NAMES = Object.keys(PROGRAMS)
const USAGE = `usage: npm run differential -- [options] [program...]
  programs        ${NAMES.join(' ')} (default: all)
  --seed N        the first seed (default: a random one)
  --seeds N       how many seeds each program gets (default: 1, or no limit with --minutes)
  --minutes N     begin no further visit after this time
  --steps N       of a visit (default: 120)
  --nodes N       validators; with two or more, results that differ show (default: 1)
  --copy DIR      test the built copy of hp-p2p in this directory (default: this one)
  --cache DIR     keeps SQLAlchemy (default: ~/.cache/hp-p2p-differential)
  --keep          leave the directories, also after a success`

const { values, positionals } = parseOptions(USAGE, {
  allowPositionals: true,
  options: {
    seed: { type: 'string', default: String(Math.floor(Math.random() * 1e6)) },
    seeds: { type: 'string' },
    minutes: { type: 'string' },
    steps: { type: 'string', default: '120' },
    nodes: { type: 'string', default: '1' },
    copy: { type: 'string' },
    cache: { type: 'string', default: join(homedir(), '.cache', 'hp-p2p-differential') },
    keep: { type: 'boolean', default: false }
  }
})
const firstSeed = readCount(values.seed, 'seed')
const minutes = values.minutes === undefined ? Infinity : readCount(values.minutes, 'minutes', 1)
const seeds = values.seeds === undefined ? (minutes === Infinity ? 1 : Infinity) : readCount(values.seeds, 'seeds', 1)
const length = readCount(values.steps, 'steps', 1)
const nodes = readCount(values.nodes, 'nodes', 1)
const main = values.copy === undefined ? MAIN : resolve(values.copy, 'dist/cli/bin.cjs')
if (!existsSync(main)) refuse(`${main} is missing: run npm run build in that copy`)
const programs = (positionals.length > 0 ? positionals : NAMES).map((name) => ({
  name,
  draw: PROGRAMS[name] ?? refuse(`the programs are ${NAMES.join(' ')}`)
}))

// The handlers of `exit` end the nodes and the bare program.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(130))

const say = (text: string) => console.log(text.replace(/^/gm, '  '))
const endMs = performance.now() + minutes * 60_000
let [visits, failures] = [0, 0]
for (let seed = firstSeed; seed < firstSeed + seeds && performance.now() < endMs; seed++) {
  for (const { name, draw } of programs) {
    const startMs = performance.now()
    if (startMs >= endMs) break
    // Each program gets other details and another visit from one seed.
    const random = new Random(seed + NAMES.indexOf(name) * 2 ** 32)
    const program = draw(random)
    console.log(`${name} --seed ${seed}: ${settingsOf(program).join(' ')}`)
    const dir = await realpath(await mkdtemp(join(tmpdir(), 'hp-differential-')))
    const trial = { program, steps: drawVisit(random, length), nodes, dir, cache: resolve(values.cache), main }
    const findings = await runTrial(trial).then(
      ({ findings, responses, undone, pages, serversKilled }) => {
        const seconds = ((performance.now() - startMs) / 1000).toFixed(0)
        say(
          `${responses} equal responses, ${undone} undone requests, ${pages} pages that write, ${serversKilled} killed processes in ${seconds} s`
        )
        return findings
      },
      (error: unknown) => [`not tried to the end: ${messageOf(error)}`]
    )
    findings.forEach(say)
    visits++
    if (findings.length > 0) failures++
    if (values.keep || findings.length > 0) say(`evidence: ${dir}`)
    else await rm(dir, { recursive: true, force: true })
  }
}
console.log(`${failures} of ${visits} visits had findings`)
process.exit(failures > 0 ? 1 : 0)
