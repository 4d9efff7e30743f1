/** The programs of the differential test. They answer the same requests, and differ in how they hold their data. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { cp, mkdir, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { withTempDir } from '../../src/base/util/files.ts'
import type { Random } from '../sim/random.ts'

export const run = promisify(execFile)

const SOURCES = fileURLToPath(new URL('programs', import.meta.url))
/** The system's Python, which the sandbox shows too. Both sides then use the same SQLite. */
const PYTHON = '/usr/bin/python3'
const SQLALCHEMY = 'sqlalchemy==2.1.10'
const GO_DRIVER = 'github.com/mattn/go-sqlite3'
const GO_DRIVER_VERSION = 'v1.14.55'

export interface Program {
  store: 'sqlite' | 'sqlalchemy' | 'go' | 'mmap' | 'append' | 'rename' | 'timer' | 'periodic'
  /** The connections that the server opens itself, and what each of them lives in. */
  connections: number
  workers: 'none' | 'threads' | 'processes'
  /** The size of a library's pool. */
  pool?: number
  /** SQLite's `journal_mode` and `mmap_size`. */
  journal?: string
  mmap?: number
  /** The milliseconds between periodic saves. */
  period?: number
  /** The adapter's option. A periodic server without it runs with the defaults, and all others with the quick options. */
  linger?: number
}

type Draw = (random: Random) => Program

const ALONE = { connections: 1, workers: 'none' } as const
const drawWorkers = (random: Random) => ({
  connections: random.between(1, 8),
  workers: random.pick(['none', 'threads', 'processes'] as const)
})
const drawMmap = (random: Random): number => random.pick([0, 2 ** 26])
const sqlite =
  (journal: string): Draw =>
  (random) => ({ store: 'sqlite', ...drawWorkers(random), journal, mmap: drawMmap(random) })
const drawPool = (random: Random) => ({
  ...ALONE,
  pool: random.between(2, 8),
  journal: random.pick(['wal', 'wal', 'delete'])
})

function drawPeriodic(random: Random): Program {
  const period = 100 * random.between(2, 8)
  return { store: 'periodic', ...ALONE, period, linger: 1.5 * period }
}

/** The seed chooses the details of each kind of program. */
export const PROGRAMS: Record<string, Draw> = {
  wal: sqlite('wal'),
  delete: sqlite('delete'),
  truncate: sqlite('truncate'),
  persist: sqlite('persist'),
  memory: sqlite('memory'),
  off: sqlite('off'),
  mmap: (random) => ({ store: 'mmap', ...drawWorkers(random) }),
  append: (random) => ({ store: 'append', ...drawWorkers(random) }),
  rename: (random) => ({ store: 'rename', ...drawWorkers(random) }),
  timer: () => ({ store: 'timer', ...ALONE, linger: 600 }),
  sqlalchemy: (random) => ({ store: 'sqlalchemy', ...drawPool(random), mmap: drawMmap(random) }),
  go: (random) => ({ store: 'go', ...drawPool(random) }),
  periodic: drawPeriodic,
  defaults: (random) => ({ store: 'periodic', ...ALONE, period: 100 * random.between(2, 8) })
}

export const settingsOf = (program: Program): string[] => Object.entries(program).map((entry) => entry.join('='))

/** The command that starts the server, with the program's files in `bin`. */
export function commandOf(program: Program, bin: string, port: number): [string, ...string[]] {
  const args = ['serve', ...settingsOf(program), `port=${port}`]
  return program.store === 'go' ? [`${bin}/app`, ...args] : [PYTHON, `${bin}/app.py`, ...args]
}

/** Returns a folder of the cache, which `fill` makes the first time. */
async function cached(cache: string, name: string, fill: (dir: string) => Promise<unknown>): Promise<string> {
  const dir = join(cache, name)
  if (existsSync(dir)) return dir
  await mkdir(cache, { recursive: true })
  await withTempDir(`${dir}.`, async (partial) => {
    await fill(join(partial, 'new'))
    await rename(join(partial, 'new'), dir)
  })
  return dir
}

async function buildGo(bin: string): Promise<void> {
  await withTempDir(`${bin}-build.`, async (cwd) => {
    await cp(join(SOURCES, 'app.go'), join(cwd, 'app.go'))
    await writeFile(join(cwd, 'driver.go'), `package main\n\nimport _ "${GO_DRIVER}"\n`)
    await run('go', ['mod', 'init', 'app'], { cwd })
    await run('go', ['get', `${GO_DRIVER}@${GO_DRIVER_VERSION}`], { cwd })
    await run('go', ['build', '-o', join(bin, 'app')], { cwd })
  })
}

/** Makes a project for the adapter in `dir`. The bare program runs from the same `bin/`. */
export async function writeProject(program: Program, dir: string, cache: string): Promise<void> {
  const bin = join(dir, 'bin')
  await mkdir(bin, { recursive: true })
  if (program.store === 'go') await buildGo(bin)
  else await cp(join(SOURCES, 'app.py'), join(bin, 'app.py'))
  if (program.store === 'sqlalchemy') {
    const install = (target: string) => run('python3', ['-m', 'pip', 'install', '--target', target, SQLALCHEMY])
    await cp(await cached(cache, SQLALCHEMY, install), bin, { recursive: true })
  }
  const [binary, ...binargs] = commandOf(program, 'bin', 8000)
  const { period, linger } = program
  const quick = (period === undefined || linger !== undefined) && { linger, shutdown: false, keepreader: 'sqlite' }
  // No request is meant to time out, however slow the machine is.
  const adapteroptions = { timeout: 25, writes: ['/ledger/*'], ...quick }
  const json = { adapter: 'http', binary, binargs, adapteroptions, sample: ['POST /list'] }
  await writeFile(join(dir, 'contract.json'), JSON.stringify(json))
}

/** Describes the data of a stopped program. It reads a copy, because opening a database may change it. */
export async function dumpData(program: Program, stateDir: string, scratch: string): Promise<string> {
  return await withTempDir(join(scratch, 'dump-'), async (cwd) => {
    await cp(stateDir, cwd, { recursive: true })
    const store = program.journal === undefined ? program.store : 'sqlite'
    return await run(PYTHON, [join(SOURCES, 'app.py'), 'dump', `store=${store}`], { cwd }).then(
      ({ stdout }) => stdout.trim(),
      (error: { stderr: string }) => `unreadable: ${error.stderr.trim().split('\n').at(-1)}`
    )
  })
}
