/** `npm run bench load` measures answered requests against offered load. See docs/development/benchmarks.md. */
import { mkdtemp, realpath, rm } from 'node:fs/promises'
import { cpus, tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseOptions, readCount, refuse } from '../../options.ts'
import { makeProject } from '../network.ts'
import { type Build, findBuild, startLoadNetwork } from './network.ts'
import { describeWait, type Result, SCENES } from './scenes.ts'
import { Users } from './users.ts'

const USAGE = `usage: npm run bench load -- [options]
  --builds A,B     this, the number of the previous release, or the folder of a built copy (default: this,0.13)
  --requests A,B   the times of a request, in ms (default: 200,20,2)
  --scenes A,B     (default: ${[...SCENES.keys()]})
  --together MS    the builds run side by side if a request takes at least this long (default: 20)
  --scale F        stretches the scenes (default: 1)`
const HEAD = 'Request|Load|Build|Capacity|Sent|Answered|Busy|Failed|Open|Of capacity|p50|p95|Recovery|CPU|Goal'.split(
  '|'
)
/** A new network first runs at its capacity, so that its code is compiled and its users have connections. */
const WARM_UP = { ms: 3000, settleMs: 60_000 }
/** A machine's speed drifts, so the capacity is measured for so long before each scene. */
const CAPACITY_MS = 5000

const { values } = parseOptions(USAGE, {
  allowPositionals: true,
  options: {
    builds: { type: 'string', default: 'this,0.13' },
    requests: { type: 'string', default: '200,20,2' },
    scenes: { type: 'string', default: [...SCENES.keys()].join() },
    together: { type: 'string', default: '20' },
    scale: { type: 'string', default: '1' }
  }
})
const times = values.requests.split(',').map((ms) => readCount(ms, 'requests'))
const togetherMs = readCount(values.together, 'together')
const scale = Number(values.scale) > 0 ? Number(values.scale) : refuse(`--scale takes a number above 0\n${USAGE}`)
const scenes = values.scenes.split(',').map((name) => {
  const play = SCENES.get(name)
  return { name, play: play ?? refuse(`there is no scene ${name}\n${USAGE}`) }
})

const workDir = await realpath(await mkdtemp(join(tmpdir(), 'hp-p2p-bench-')))
const project = join(workDir, 'sleeper')
const lineOf = (cells: (string | number)[]): string => `| ${cells.join(' | ')} |`

/** Returns a function that tells which part of all cores' time has been used since, by any process. */
function watchCpu(): () => number {
  const read = () => {
    const all = cpus().map(({ times }) => times)
    const idle = all.reduce((sum, { idle }) => sum + idle, 0)
    return { idle, busy: all.reduce((sum, { user, nice, sys, irq }) => sum + user + nice + sys + irq, 0) }
  }
  const before = read()
  return () => {
    const { busy, idle } = read()
    return (busy - before.busy) / (busy - before.busy + idle - before.idle)
  }
}

function cellsOf({ requests, answered, recovery, meetsGoal }: Result, cpu: number): (string | number)[] {
  const counts = ['answered', 'shed', 'failed', 'open'].map((as) => requests.filter((r) => r.outcome === as).length)
  const waits = [describeWait(requests, 0.5), describeWait(requests, 0.95)]
  const percent = (share: number): string => `${(100 * share).toFixed(0)} %`
  return [requests.length, ...counts, percent(answered), ...waits, recovery, percent(cpu), meetsGoal ? 'met' : 'missed']
}

/** Returns a row for each scene. A network that a scene has left with open requests is replaced. */
async function playScenes(build: Build, requestMs: number): Promise<string[]> {
  const rows: string[] = []
  while (rows.length < scenes.length) {
    const network = await startLoadNetwork(build, project, workDir)
    const users = new Users(network.ports, requestMs)
    try {
      users.send()
      await users.settle(WARM_UP.settleMs)
      if (users.open > 0) throw new Error(`the network of ${build.name} does not answer`)
      await users.measureCapacity(WARM_UP.ms)
      for (const { name, play } of scenes.slice(rows.length)) {
        await users.measureCapacity(CAPACITY_MS)
        const readCpu = watchCpu()
        const cells = [`${(1000 / users.workMs).toFixed(1)}/s`, ...cellsOf(await play(users, scale), readCpu())]
        network.check()
        rows.push(lineOf([`${requestMs} ms`, name === 'burst' ? name : `${name} %`, build.name, ...cells]))
        console.error(rows.at(-1))
        if (users.open > 0) break
      }
      for (const [status, { count, text }] of users.failures)
        console.error(`${count} requests to ${build.name} have failed with status ${status}, the first with: ${text}`)
    } finally {
      users.close()
      await network.stop()
    }
  }
  return rows
}

/** Waits for all, even if one fails, so that no network outlives its folder. */
async function playTogether(builds: Build[], requestMs: number): Promise<string[][]> {
  const plays = builds.map((build) => playScenes(build, requestMs))
  await Promise.allSettled(plays)
  return await Promise.all(plays)
}

const table = [lineOf(HEAD), `|${'---|'.repeat(HEAD.length)}`]
try {
  // All builds run this copy's contract library, so that only their nodes differ.
  await makeProject(project, new URL('contract.mjs', import.meta.url))
  const builds: Build[] = []
  for (const name of values.builds.split(',')) builds.push(await findBuild(name, workDir))
  for (const requestMs of times) {
    const columns: string[][] = []
    for (const group of requestMs >= togetherMs ? [builds] : builds.map((build) => [build]))
      columns.push(...(await playTogether(group, requestMs)))
    for (const index of scenes.keys()) table.push(...columns.map((rows) => rows[index] as string))
  }
} finally {
  console.log(table.join('\n'))
  await rm(workDir, { recursive: true, force: true })
}
