/** npm run release:check: runs the queue of docs/development/releasing.md, and goes on where an earlier run has ended. */
import { spawnSync } from 'node:child_process'
import { setMaxListeners } from 'node:events'
import { availableParallelism, homedir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseOptions, readCount, refuse } from '../options.ts'
import { Costs } from './costs.ts'
import { findLacks, LONG_NEEDS } from './needs.ts'
import { runQueue } from './queue.ts'
import { describe, formatSeconds, tabulateCosts, timeFixedWork } from './report.ts'
import { type Result, Runner } from './runner.ts'
import { SEARCHES } from './searches.ts'
import { DEFAULT_SEED } from './seeds.ts'
import { findSteps, type Step } from './step.ts'
import { RELEASE_STEPS, STEPS } from './steps.ts'

const USAGE = `usage: npm run release:check -- [options] [step...]
  step          a name (ci, long/engine/absence), a part of names (long, engine, absence, web),
                or a path in src, for the steps that it can affect (default: all)
  --minutes N   stop after this time, and start with the shortest steps
  --cores N     plan for this many cores (default: all)
  --again       also run steps that have passed on these sources
  --explore     search for bugs with new seeds, apart from the release's results (default steps: the searches)
  --status      run nothing: print each step's result, and what this machine lacks
  --commands    run nothing: print each step's command
  --cache DIR   keeps the logs, results and costs (default: ~/.cache/hp-p2p-release)
The exit code is 0 only if every chosen step has passed on these sources.`

/** Tests have time limits of their own, so this is only for a script that hangs. */
const HANG_MS = 90 * 60_000

const { values, positionals } = parseOptions(USAGE, {
  allowPositionals: true,
  options: {
    minutes: { type: 'string' },
    cores: { type: 'string', default: `${availableParallelism()}` },
    again: { type: 'boolean', default: false },
    explore: { type: 'boolean', default: false },
    status: { type: 'boolean', default: false },
    commands: { type: 'boolean', default: false },
    cache: { type: 'string', default: join(homedir(), '.cache', 'hp-p2p-release') }
  }
})
const cores = readCount(values.cores, 'cores', 1)
const limit = values.minutes === undefined ? undefined : 60 * readCount(values.minutes, 'minutes', 1)

function choose(word: string): Step[] {
  if (!values.explore && SEARCHES.some(({ name }) => name === word)) refuse(`${word} is a search: add --explore`)
  const found = findSteps(word, values.explore ? STEPS : RELEASE_STEPS)
  return found.length > 0 ? found : refuse(`there is no step ${word}: --status lists them`)
}

const defaults = values.explore ? SEARCHES : RELEASE_STEPS
const chosen = positionals.length > 0 ? [...new Set(positionals.flatMap(choose))] : defaults
if (values.commands) {
  console.log(chosen.map(({ name, command }) => `${name}\n  ${command}`).join('\n'))
} else {
  await check()
}

async function check(): Promise<void> {
  const root = resolve(import.meta.dirname, '../..')
  const say = (line: string) => console.log(`${new Date().toTimeString().slice(0, 8)}  ${line}`)
  const interruption = new AbortController()
  const { signal } = interruption
  setMaxListeners(0, signal)
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(name, () => interruption.abort())
  const secondsLeft = limit === undefined ? undefined : () => limit - process.uptime()
  if (secondsLeft !== undefined) setTimeout(() => interruption.abort(), 1000 * secondsLeft()).unref()

  const cache = resolve(values.cache, values.explore ? 'explore' : 'gate')
  const runner = new Runner({ root, cache, hangMs: HANG_MS, signal, ...(!values.explore && { seed: DEFAULT_SEED }) })
  const costs = new Costs(join(import.meta.dirname, 'costs.txt'), resolve(values.cache, 'costs.txt'))
  const results = new Map(chosen.map((step) => [step, runner.resultOf(step)]))
  const hasPassed = (step: Step) => results.get(step)?.status === 'passed'
  const due = chosen.filter((step) => values.again || values.explore || !hasPassed(step))

  // Said first, so that nobody learns of a missing program an hour later.
  const needs = due.flatMap(({ name, needs = [] }) => (name.startsWith('long/') ? [...needs, ...LONG_NEEDS] : needs))
  const lacks = findLacks([...new Set(needs)])
  if (lacks.length > 0) say(`this machine lacks what some steps may need: ${lacks.join(', ')}`)

  async function run(step: Step, lane: number): Promise<void> {
    say(`${step.name}: begins, for about ${formatSeconds(costs.of(step.name).duration)}`)
    const result = await runner.run(step, lane)
    results.set(step, result)
    if (result.status === 'passed') costs.record(step.name, result)
    say(`${step.name}: ${describe(result)}`)
  }

  if (!values.status && due.length > 0) {
    say(`building for ${due.length} steps; the logs go to ${cache}`)
    if (spawnSync('npm', ['run', '--silent', 'build'], { cwd: root, stdio: 'inherit' }).status !== 0) process.exit(1)
    for (const step of due) results.set(step, null)
    await runQueue(due, { cores, costOf: ({ name }) => costs.of(name), run, signal, secondsLeft })
    say(`this run took ${formatSeconds(process.uptime())} on ${cores} cores`)
    console.log(timeFixedWork())
  }

  const known = [...results].flatMap(([{ name }, result]): [string, Result][] => (result ? [[name, result]] : []))
  console.log(tabulateCosts(known))
  for (const [step, result] of results) {
    if (result?.status === 'failed') console.log(`${step.name}: ${describe(result)}: ${runner.pathOf(step, 'log')}`)
    else if (values.status || result?.status === 'cannot run')
      console.log(`${step.name}: ${result ? describe(result) : 'not run'}`)
  }
  console.log(`${chosen.filter(hasPassed).length} of ${chosen.length} steps have passed on these sources.`)
  process.exitCode = chosen.every(hasPassed) ? 0 : 1
}
