/** `npm run bench return` measures how a validator returns to a busy network. See docs/development/benchmarks.md. */
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdtemp, realpath, rm } from 'node:fs/promises'
import { loadavg, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { MAIN } from '../../../test/helpers/node-process.ts'
import { waitUntil } from '../../../test/helpers/wait.ts'
import { parseOptions, readCount, refuse } from '../../options.ts'
import { playLiar } from './liar.ts'
import { Network } from './network.ts'
import { type Outcome, playReturn } from './play.ts'
import { SCENES, type Scene } from './scenes.ts'
import { Users } from './users.ts'

const DEFAULT_SCENES = 'small,cpu,cpu-light,adapted,sqlite-link,join'
const USAGE = `usage: npm run bench return -- [options]
  --builds A,B     this, or the folder of a built copy, such as the last release (default: this)
  --scenes A,B     of ${Object.keys(SCENES).join(', ')} (default: ${DEFAULT_SCENES})
  --loads A,B      in percent of the measured capacity (default: 50,95,150)
  --runs N         (default: 3)
  --away S         how long the node is stopped (default: 30)
  --limit S        how long its return is awaited, or the liar lies (default: 150)
  --eager          stop the next validator as soon as \`status\` allows it
  --rotate         the liar connects to one validator after another
  --reserve CORES  on a shared machine: all nodes together get so many cores ahead of other work, and no more
It needs Linux, root, control groups, iproute2 and Python.`
const HEAD = 'Scene|Load|Build|Caught up|Next stop allowed|Worst lag then|Gap|Throughput|Copies|Load average'.split('|')

const { values } = parseOptions(USAGE, {
  allowPositionals: true,
  options: {
    builds: { type: 'string', default: 'this' },
    scenes: { type: 'string', default: DEFAULT_SCENES },
    loads: { type: 'string', default: '50,95,150' },
    runs: { type: 'string', default: '3' },
    away: { type: 'string', default: '30' },
    limit: { type: 'string', default: '150' },
    eager: { type: 'boolean', default: false },
    rotate: { type: 'boolean', default: false },
    reserve: { type: 'string', default: '0' }
  }
})
const names = values.scenes.split(',')
for (const name of names) if (!Object.hasOwn(SCENES, name)) refuse(`there is no scene ${name}\n${USAGE}`)
const builds = values.builds.split(',').map((name) => {
  const main = name === 'this' ? MAIN : resolve(name, 'dist/cli/bin.cjs')
  return existsSync(main) ? { name, main } : refuse(`${main} is missing: run \`npm ci && npm run build\` there`)
})
const loads = values.loads.split(',').map((percent) => readCount(percent, 'loads', 1))
const runs = readCount(values.runs, 'runs', 1)
const timing = {
  awayS: readCount(values.away, 'away', 10),
  limitS: readCount(values.limit, 'limit', 1),
  isEager: values.eager
}
const reserved = Number(values.reserve) >= 0 ? Number(values.reserve) : refuse(`--reserve takes a number\n${USAGE}`)
if (process.getuid?.() !== 0) refuse(USAGE)

const lineOf = (cells: (string | number)[]): string => `| ${cells.join(' | ')} |`
const seconds = (value: number | null): string => (value === null ? '–' : `${value.toFixed(1)} s`)
const percentOf = (share: number): string => `${(100 * share).toFixed(0)} %`

function cellsOf({
  caughtUpS,
  allowedS,
  lagWhenAllowedS,
  lagAtEndS,
  gapS,
  throughput,
  copies
}: Outcome): (string | number)[] {
  const caughtUp = caughtUpS === null ? `no, ${seconds(lagAtEndS)} behind` : seconds(caughtUpS)
  return [caughtUp, ...[allowedS, lagWhenAllowedS, gapS].map(seconds), percentOf(throughput), copies]
}

async function play(network: Network, users: Users): Promise<(string | number)[]> {
  if (network.scene.event !== 'lie') return cellsOf(await playReturn(network, users, timing))
  const shares = await playLiar(network, users, Math.ceil(timing.limitS / 60), values.rotate)
  return ['–', '–', '–', '–', `by minute: ${shares.map(percentOf).join(', ')}`, '–']
}

/** Plays the loads one after another on one network, and prints a row for each. */
async function playLoads(name: string, build: { name: string; main: string }, percents: number[]): Promise<void> {
  const scene = SCENES[name] as Scene
  const network = new Network(
    scene,
    build.main,
    await realpath(await mkdtemp(join(tmpdir(), 'hp-p2p-bench-'))),
    reserved
  )
  const users = new Users(scene)
  const settle = async (): Promise<void> => {
    users.offer(0)
    await network.awaitSynced()
    for (const { userUrl } of network.nodes)
      await waitUntil('an answer', () => users.ask(userUrl), { timeoutMs: 120_000 })
    users.origins = network.staying.map(({ userUrl }) => userUrl)
  }
  try {
    await network.start()
    await settle()
    if (scene.cores > 0) network.shares.limitEach(scene.cores)
    const capacity = await users.measureCapacity()
    if (capacity === 0)
      throw new Error(`${name}: too few ledgers closed to measure the capacity; use a quieter machine`)
    for (const percent of percents) {
      await settle()
      users.offer((capacity * percent) / 100)
      const cells = await play(network, users)
      console.log(
        lineOf([name, `${percent} % of ${capacity.toFixed(0)}/s`, build.name, ...cells, (loadavg()[0] ?? 0).toFixed(1)])
      )
    }
  } finally {
    users.close()
    await network.stop()
    await rm(network.dir, { recursive: true, force: true })
  }
}

if (process.env.HP_BENCH_NAMESPACE === undefined) {
  const env = { ...process.env, HP_BENCH_NAMESPACE: '1', HP_P2P_CFG_UPNP: 'off' }
  const again = [process.execPath, '--no-warnings', ...process.execArgv, ...process.argv.slice(1)]
  process.exitCode = spawnSync('unshare', ['-n', ...again], { stdio: 'inherit', env }).status ?? 1
} else {
  execFileSync('ip', ['link', 'set', 'lo', 'up'])
  console.log(`${lineOf(HEAD)}\n|${'---|'.repeat(HEAD.length)}`)
  for (let run = 0; run < runs; run++)
    for (const name of names) {
      // A join adds a validator, and a liar spends its budget, so each load needs a new network.
      const groups = SCENES[name]?.event === 'return' ? [loads] : loads.map((percent) => [percent])
      for (const percents of groups) for (const build of builds) await playLoads(name, build, percents)
    }
}
