import { execFile, spawnSync } from 'node:child_process'
import { cp, mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { PUBLIC_EVENTS_FILE } from '../../../src/governance/programs/public-events.ts'
import type { Build } from '../build.ts'
import { drawNames } from './visitors.ts'

const LIBRARIES = {
  python: { source: 'register.py', target: 'bin/contract.py', tool: ['python3', '--version'] },
  node: { source: 'register.mjs', target: 'bin/contract.mjs', tool: ['node', '--version'] },
  go: { source: 'register.go', target: 'contract.go', tool: ['go', 'version'] }
} as const

export interface Variant {
  name: string
  library: keyof typeof LIBRARIES
  /** With `server`, the register is an unmodified web server, and uses no library. `site` is that of visitors.ts. */
  store: 'state' | 'db' | 'server' | 'site'
  isResident: boolean
}

/** Go's library has no database. */
const STORES = [
  ['python', 'db'],
  ['node', 'state'],
  ['go', 'state'],
  ['node', 'db'],
  ['python', 'state']
] as const

const ON_LIBRARIES: Variant[] = [true, false].flatMap((isResident) =>
  STORES.map(([library, store]) => ({
    name: `${library}-${store}${isResident ? '' : '-oneshot'}`,
    library,
    store,
    isResident
  }))
)

export const VARIANTS: Variant[] = [
  ...ON_LIBRARIES,
  { name: 'web-server', library: 'python', store: 'server', isResident: true },
  { name: 'web-site', library: 'python', store: 'site', isResident: true },
  { name: 'twins', library: 'node', store: 'state', isResident: true },
  { name: 'succession', library: 'python', store: 'state', isResident: true }
]

const works = (program: string, ...args: string[]): boolean => spawnSync(program, args).status === 0

/** Why this machine cannot run a variant, or null. */
export function lackOf({ library, store }: Variant): string | null {
  const [program, flag] = LIBRARIES[library].tool
  if (!works(program, flag)) return `needs ${program}`
  if (store === 'server' || store === 'site') return works('bwrap', '--version') ? null : 'needs bubblewrap'
  return null
}

async function writeServer(project: string, source = 'server.py'): Promise<void> {
  await cp(new URL(`../../fixtures/register/${source}`, import.meta.url), join(project, 'bin/server.py'))
  const contract = { adapter: 'http', binary: 'python3', binargs: ['bin/server.py'] }
  await writeFile(join(project, 'contract.json'), JSON.stringify(contract))
}

export async function writeSite(project: string, seed: number): Promise<void> {
  await writeServer(project, 'web_site.py')
  await writeFile(join(project, 'bin/tables.txt'), drawNames(seed).join('\n'))
}

/**
 * Makes a project with the library of `build`, and puts the register into it.
 *
 * @param packages a folder node_modules with better-sqlite3
 */
export async function writeRegister(project: string, variant: Variant, build: Build, packages?: string): Promise<void> {
  const { library, store, isResident } = variant
  if (store === 'server') return await writeServer(project)
  const { source, target } = LIBRARIES[library]
  await promisify(execFile)(process.execPath, [build.main, 'init', project, '--template', library])
  const text = await readFile(new URL(`../../fixtures/register/${source}`, import.meta.url), 'utf8')
  await writeFile(join(project, target), text.replace(/STORE = (["'])state\1/, `STORE = $1${store}$1`))
  const path = join(project, 'contract.json')
  await writeFile(path, JSON.stringify({ ...JSON.parse(await readFile(path, 'utf8')), resident: isResident }))
  // Older builds do not know the key of contract.json from which this file is made.
  await mkdir(join(project, 'bin'), { recursive: true })
  await writeFile(join(project, PUBLIC_EVENTS_FILE), '*\n')
  if (packages !== undefined && library === 'node' && store === 'db') {
    await cp(packages, join(project, 'bin/node_modules'), { recursive: true, dereference: true })
  }
}
