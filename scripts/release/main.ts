/** npm run release:check: runs the list of docs/development/releasing.md, and goes on where an earlier run has ended. */
import { spawnSync } from 'node:child_process'
import { homedir } from 'node:os'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import Table from 'cli-table3'
import { parseOptions, refuse } from '../options.ts'
import { inRunningOrder, Runner, type Step } from './runner.ts'
import { SEARCHES } from './searches.ts'
import { DEFAULT_SEED } from './seeds.ts'
import { RELEASE_STEPS, STEPS } from './steps.ts'

const namesOf = (steps: Step[]): string => steps.map(({ name }) => name).join(' ')

const USAGE = `usage: npm run release:check -- [options] [step...]
  steps         only these; "long" means all that begin so (default: all)
                ${namesOf(RELEASE_STEPS)}
  --again       also run steps that have passed on these sources
  --explore     search for bugs with new seeds, apart from the release's results (default steps: these searches)
                ${namesOf(SEARCHES)}
  --status      run nothing: print the results so far, and what this machine lacks
  --commands    run nothing: print each step's command
  --cache DIR   keeps the logs and results (default: ~/.cache/hp-p2p-release)
The exit code is 0 only if every chosen step has passed on these sources.`

const { values, positionals } = parseOptions(USAGE, {
  allowPositionals: true,
  options: {
    again: { type: 'boolean', default: false },
    explore: { type: 'boolean', default: false },
    status: { type: 'boolean', default: false },
    commands: { type: 'boolean', default: false },
    cache: { type: 'string', default: join(homedir(), '.cache', 'hp-p2p-release') }
  }
})

const defaults = values.explore ? SEARCHES : RELEASE_STEPS

function findSteps(word: string): Step[] {
  const exact = STEPS.find(({ name }) => name === word)
  if (exact !== undefined) {
    return values.explore || defaults.includes(exact) ? [exact] : refuse(`${word} is a search: add --explore`)
  }
  const found = (values.explore ? STEPS : defaults).filter(({ name }) => name.startsWith(`${word}-`))
  return found.length > 0 ? found : refuse(`there is no step ${word}\n${USAGE}`)
}

const named = positionals.flatMap(findSteps)
const chosen = named.length > 0 ? STEPS.filter((step) => named.includes(step)) : defaults
if (values.commands) {
  for (const { name, command, files = {} } of chosen) {
    console.log(
      `${name}\n  ${command.replace('HP_PASSED="$PASSED" ', '').replace('$FILES', Object.keys(files).join(' '))}`
    )
  }
  process.exit(0)
}

const root = fileURLToPath(new URL('../../', import.meta.url))
const say = (line: string) => console.log(`${new Date().toTimeString().slice(0, 8)}  ${line}`)
const interruption = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => interruption.abort())
// A search keeps a core busy. Tests of real networks wait for about half of their time.
const mode = values.explore
  ? { cache: resolve(values.cache, 'explore'), concurrency: 2 }
  : { cache: resolve(values.cache, 'gate'), concurrency: 4, seed: DEFAULT_SEED }
const runner = new Runner({ root, ...mode, say, signal: interruption.signal })
const hasPassed = (step: Step) => runner.resultOf(step)?.status === 'passed'

const due = chosen.filter((step) => values.again || values.explore || !hasPassed(step))
// Said first, so that nobody learns of a missing program hours later.
for (const step of due) {
  const lacks = runner.lacksOf(step)
  if (lacks.length > 0) say(`${step.name} cannot run here: it needs ${lacks.join(', ')}`)
}
if (!values.status && due.length > 0) {
  say(`building; the logs go to ${runner.dir}`)
  if (spawnSync('npm', ['run', '--silent', 'build'], { cwd: root, stdio: 'inherit' }).status !== 0) process.exit(1)
  if (values.again) for (const step of due) runner.forgetFiles(step)
  await runner.run(inRunningOrder(due))
  say(`this run took ${Math.round(process.uptime() / 60)} min`)
}

const table = new Table({
  head: ['step', 'result', 'commit', 'min', 'planned', 'seed', ''],
  style: { head: [], border: [], compact: true }
})
const shown = values.explore ? chosen : RELEASE_STEPS
for (const step of shown) {
  const result = runner.resultOf(step)
  const minutes = result === null ? '' : (result.seconds / 60).toFixed(1)
  table.push([
    step.name,
    result?.status ?? 'not run',
    result?.commit ?? '',
    minutes,
    step.minutes,
    result?.seed ?? '',
    result?.why ?? ''
  ])
}
console.log(table.toString())
console.log(
  `${shown.filter(hasPassed).length} of ${shown.length} steps have passed on these sources. Logs: ${runner.dir}`
)
if (values.explore && chosen.some((step) => runner.resultOf(step)?.status === 'failed'))
  console.log('If a seed has found a bug, add it to scripts/release/seeds.ts along with the fix.')
process.exit(chosen.every(hasPassed) && !interruption.signal.aborted ? 0 : 1)
