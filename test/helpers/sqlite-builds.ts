/** The builds of SQLite that a contract may meet. What this machine lacks is installed once, and kept in node_modules/.cache. */
import { execFile, spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, rename, rm, symlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'
import { IS_LONG } from './long.ts'
import { NEEDS_PYTHON, needs } from './needs.ts'
import { findPython } from './python.ts'

const CACHE = join(PACKAGE_DIR, 'node_modules/.cache/hp-p2p/sqlite-builds')
const run = promisify(execFile)
/** The tests run without the certificates that a private registry may need. */
const npmEnvironment = () => ({ ...process.env, NODE_EXTRA_CA_CERTS: process.env.HP_REGISTRY_CA_CERTS })
const has = (command: string): boolean => spawnSync(command, ['--version']).status === 0

/** Waits while another process installs into `dir`. The lock only saves work, so that of a dead process is ignored. */
async function takeTurn(dir: string): Promise<void> {
  const lock = `${dir}.lock`
  await symlink(`/proc/${process.pid}`, lock).catch(async () => {
    while (existsSync(lock) && !existsSync(dir)) await delay(200)
  })
}

/** Test files run side by side, so a folder gets its name only when it is complete. */
async function installOnce(name: string, install: (dir: string) => Promise<unknown>): Promise<string> {
  const dir = join(CACHE, name)
  if (existsSync(dir)) return dir
  await mkdir(CACHE, { recursive: true })
  await takeTurn(dir)
  if (existsSync(dir)) return dir
  const temp = await mkdtemp(`${dir}-`)
  try {
    await install(temp)
    await rename(temp, dir).catch((error) => existsSync(dir) || Promise.reject(error))
  } finally {
    await rm(`${dir}.lock`, { force: true })
    await rm(temp, { recursive: true, force: true })
  }
  return dir
}

export async function installFromCondaForge(spec: string): Promise<string> {
  const options = ['--yes', '--quiet', '--no-rc', '--override-channels', '--channel', 'conda-forge']
  // make cannot use the headers of a Node.js whose path has a `=`.
  const dir = await installOnce(spec.replace('=', '-'), (temp) =>
    run('micromamba', ['create', ...options, '-p', join(temp, 'env'), spec])
  )
  return join(dir, 'env')
}

/** Returns the program of another version of Node.js. */
export async function installNode(version: number | string): Promise<string> {
  return join(await installFromCondaForge(`nodejs=${version}`), 'bin/node')
}

/** Returns the number of the interface for which a Node.js needs its packages compiled. */
export const abiOf = async (node: string): Promise<string> =>
  (await run(node, ['-p', 'process.versions.modules'])).stdout.trim()

/** Returns a folder node_modules that holds better-sqlite3, compiled for `node`. */
export async function installBetterSqlite(node = process.execPath, version = '13.3.0'): Promise<string> {
  const dir = await installOnce(`better-sqlite3-${version}-${await abiOf(node)}`, async (cwd) => {
    const manifest = {
      dependencies: { 'better-sqlite3': version },
      allowScripts: { 'better-sqlite3': true }
    }
    await writeFile(join(cwd, 'package.json'), JSON.stringify(manifest))
    // An npmrc may name the headers of another Node.js than the one that runs the tests.
    const prefix = join(node, '../..')
    const headers = existsSync(join(prefix, 'include/node/node.h')) && { npm_config_nodedir: prefix }
    const PATH = `${dirname(node)}:${process.env.PATH}`
    // Optimising SQLite would take minutes.
    const env = { ...npmEnvironment(), ...headers, PATH, CFLAGS: '-O0', CXXFLAGS: '-O0', JOBS: '2' }
    await run('npm', ['install', '--no-audit', '--no-fund'], { cwd, env })
  })
  return join(dir, 'node_modules')
}

/** Returns a folder node_modules that holds Kysely and Drizzle. */
export async function installNodeDatabaseLibraries(): Promise<string> {
  const packages = ['kysely@0.29.10', 'drizzle-orm@0.45.4']
  const dir = await installOnce(packages.join('+'), async (cwd) => {
    // `--prefix` would also hide the machine's settings for npm. Drizzle names dozens of drivers as its peers.
    await writeFile(join(cwd, 'package.json'), '{}')
    await run('npm', ['install', '--no-audit', '--no-fund', '--ignore-scripts', '--legacy-peer-deps', ...packages], {
      cwd,
      env: npmEnvironment()
    })
  })
  return join(dir, 'node_modules')
}

/** Returns a folder that holds SQLAlchemy and peewee for `python3`. */
export function installPythonDatabaseLibraries(): Promise<string> {
  const packages = ['sqlalchemy==2.1.11', 'peewee==4.5.6', 'typing_extensions==4.16.0']
  return installOnce(packages.join('+'), (dir) =>
    run('python3', ['-m', 'pip', 'install', '--quiet', '--no-deps', '--target', dir, ...packages])
  )
}

export const NEEDS_CONDA = needs('micromamba on Linux', process.platform === 'linux' && has('micromamba'))
export const NEEDS_CXX = needs('c++', has('c++'))
const python = () => [findPython(), '-B']

const pythonWith = (spec: string) => async () => {
  const library = join(await installFromCondaForge(spec), 'lib/libsqlite3.so.0')
  return ['/usr/bin/env', `LD_PRELOAD=${library}`, ...python()]
}

/** `install` returns the words that start the interpreter. */
const ALL_BUILDS = [
  { name: "Python's own SQLite", language: 'python', wanted: NEEDS_PYTHON, install: async () => python() },
  {
    name: 'SQLite 3.39.2 of conda-forge',
    language: 'python',
    wanted: { ...NEEDS_PYTHON, ...NEEDS_CONDA },
    install: pythonWith('libsqlite=3.39.2')
  },
  {
    name: 'the newest SQLite of conda-forge',
    language: 'python',
    wanted: { ...NEEDS_PYTHON, ...NEEDS_CONDA },
    install: pythonWith('libsqlite')
  },
  {
    name: 'node:sqlite',
    language: 'node',
    wanted: {},
    install: async () => [process.execPath]
  },
  {
    name: 'better-sqlite3',
    language: 'node',
    wanted: NEEDS_CXX,
    install: async () => ['/usr/bin/env', `NODE_PATH=${await installBetterSqlite()}`, process.execPath]
  }
] as const

/** The other builds must be compiled, or change with each release of SQLite. test/long/sdk/sqlite-builds.test.ts runs them. */
export const SQLITE_BUILDS = ALL_BUILDS.filter(({ name }) => IS_LONG || /own|node:/.test(name))
