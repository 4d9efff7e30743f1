/** `npm run bench office` compares the web guide's application with PocketBase. The method is in docs/development/benchmarks.md. */
import { mkdtempSync, rmSync } from 'node:fs'
import { availableParallelism, cpus, homedir, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { PACKAGE_DIR } from '../../../dist/base/util/package.js'
import { parseOptions, readCount, refuse } from '../../options.ts'
import { Cache } from '../bank/cache.ts'
import { STARTS_MIN } from '../bank/results.ts'
import type { Site } from '../rival/cluster.ts'
import { prepareProcess, readBuild } from '../rival/series.ts'
import { startHp } from './hp.ts'
import { startPocketBase } from './pocketbase.ts'
import { formatReport, RIVAL, type Start } from './report.ts'
import { type Figures, Office, type Server } from './scene.ts'

const USAGE = `usage: npm run bench office -- [options]
  --pages LIST   numbers of open pages (default: 200,1000)
  --crowd N      a further number of pages, in the first start only, on our single node
  --nodes LIST   sizes of our network (default: 1,4)
  --starts N     fresh starts of every server (default: ${STARTS_MIN})
  --seconds N    of orders, for each number of pages (default: 10)
  --this DIR     the built copy whose node, template and guide run (default: this one)
  --alone        leaves PocketBase out
  --outage       at the end, kills a node under the open pages, lets them return, and then loads all pages at once
  --cache DIR    keeps PocketBase, which is built with Go (default: ~/.cache/hp-p2p-bench)`

const WARM_UP_ORDERS = { first: 60, later: 3 }

const { values } = parseOptions(USAGE, {
  args: process.argv.slice(3),
  options: {
    pages: { type: 'string', default: '200,1000' },
    crowd: { type: 'string' },
    nodes: { type: 'string', default: '1,4' },
    starts: { type: 'string', default: String(STARTS_MIN) },
    seconds: { type: 'string', default: '10' },
    this: { type: 'string', default: PACKAGE_DIR },
    alone: { type: 'boolean' },
    outage: { type: 'boolean' },
    cache: { type: 'string', default: join(homedir(), '.cache/hp-p2p-bench') }
  }
})

interface Contender {
  name: string
  size: number
  start(site: Site, users: number): Promise<Server>
}

const readCounts = (option: 'pages' | 'crowd' | 'nodes'): number[] =>
  values[option]?.split(',').map((word) => readCount(word, option, 1)) ?? []
const [usual, crowd] = [readCounts('pages'), readCounts('crowd')]
const seconds = readCount(values.seconds, 'seconds', 1)
const wantedStarts = readCount(values.starts, 'starts', 1)
const build = readBuild('this', values.this)

const contenders = [...new Set(readCounts('nodes'))].map(
  (size): Contender => ({
    name: `hp-p2p, ${size} node${size > 1 ? 's' : ''}`,
    size,
    start: (site) => startHp(site, build)
  })
)
const interrupted = prepareProcess()

async function measure({ name, size, start }: Contender, isFirst: boolean): Promise<Start> {
  const counts = [...new Set([...usual, ...(isFirst && size === 1 && name !== RIVAL ? crowd : [])])].sort(
    (a, b) => a - b
  )
  const tell = (scene: string, figures: Pick<Figures, 'errors'>): void => {
    const text = Object.entries(figures).map(([key, value]) => `${key} ${value.toFixed(0)}`)
    console.error(`${process.uptime().toFixed(0)} s, ${name}, ${scene}: ${text.join(', ')}`)
    if (figures.errors > 0) process.exitCode = 1
  }
  const dir = mkdtempSync(join(tmpdir(), 'hp-office-'))
  const failure = new AbortController()
  const ended = AbortSignal.any([interrupted, failure.signal])
  const samples: Start = []
  let server: Server | undefined
  try {
    server = await start({ dir, size, ended, fail: (error) => failure.abort(error) }, Math.max(...counts))
    const office = new Office(server, ended)
    for (const pages of counts) {
      await office.growTo(pages)
      await office.warmUp(samples.length === 0 ? WARM_UP_ORDERS.first : WARM_UP_ORDERS.later)
      const figures = await office.work(seconds)
      tell(`${pages} pages`, figures)
      samples.push({ server: name, pages, ...figures })
    }
    if (values.outage && server.crash) {
      const isDisplaced = (page: number): boolean => page % size === 0
      const [, figures] = await Promise.all([server.crash(), office.work(seconds, isDisplaced)])
      tell('pages whose node is killed', figures)
      if (size > 1) {
        tell('those pages at another node', await office.work(seconds, isDisplaced))
        tell('they return', await office.comeBack())
      }
      tell('all pages load at once', await office.arrive())
    }
    await office.close()
    return samples
  } catch (error) {
    throw ended.reason ?? error
  } finally {
    await server?.stop()
    rmSync(dir, { recursive: true, force: true })
  }
}

const starts: Start[] = []
try {
  if (!values.alone) {
    const program = new Cache(resolve(values.cache)).pocketbase()
    contenders.push({ name: RIVAL, size: 1, start: (site, users) => startPocketBase(site, program, users) })
  }
  while (starts.length < wantedStarts) {
    const start: Start = []
    for (const contender of contenders) start.push(...(await measure(contender, starts.length === 0)))
    starts.push(start)
    // Another server begins each start, so that the machine's drift favours none.
    contenders.push(...contenders.splice(0, 1))
  }
} catch (error) {
  console.log(formatReport(starts))
  refuse(`start ${starts.length + 1} failed: ${(error as Error).message}`)
}
const command = ['npm run bench office --', ...process.argv.slice(3)].join(' ')
const machine = `${availableParallelism()} cores (${cpus()[0]?.model.trim()}), with Node.js ${process.version.slice(1)}`
const report = `\`${command}\` ran on ${machine}.\n\n${formatReport(starts)}`
console.log(report)
