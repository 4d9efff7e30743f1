/**
 * Gives the contract a real folder to run in. The test harness keeps the state in memory, writes it into a temporary
 * folder for each validator and execution, and reads it back. So no test has to clean up.
 */
import { randomUUID } from 'node:crypto'
import {
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, relative } from 'node:path'

type Entry =
  { kind: 'folder'; mode?: number } | { kind: 'link'; target: string } | { kind: 'file'; content: Buffer; mode: number }

/** What a node keeps of each path (protocols/state.md). A folder comes before what it holds. */
export type Files = Map<string, Entry>

/** A link's target is relative, has `..` only at its start, and does not lead above the state. */
function staysInside(path: string, target: string): boolean {
  const parts = target.split('/').filter((part) => part !== '' && part !== '.')
  const ups = parts.filter((part) => part === '..').length
  return !target.startsWith('/') && !parts.includes('..', ups) && ups < path.split('/').length
}

function readEntry(folder: string, path: string): Entry {
  const place = join(folder, path)
  const stat = lstatSync(place)
  if (stat.isDirectory()) return { kind: 'folder' }
  if (stat.isFile()) return { kind: 'file', content: readFileSync(place), mode: stat.mode & 0o100 ? 0o755 : 0o644 }
  if (stat.isSymbolicLink() && staysInside(path, readlinkSync(place)))
    return { kind: 'link', target: readlinkSync(place) }
  throw new Error(
    `state/${path} cannot be part of the state, which holds only files, folders and relative links within it`
  )
}

/** The libraries undo these entries of the state themselves. */
const STORES =
  /^(kv|kv\.tree|hp-files|hp-jobs|db\.sqlite(-wal|-shm|-journal)?|migrations\.(count|sums|tokens|fingerprints|earlier))$/

/** The part of the state that only a second run of the ledger can restore. */
export const readOwnFiles = (state: string): Files => readFiles(state, (path) => !STORES.test(path))

export function readFiles(folder: string, isWanted: (path: string) => boolean = () => true): Files {
  const files: Files = new Map()
  const parents = ['']
  for (const parent of parents) {
    for (const name of readdirSync(join(folder, parent)).sort()) {
      const path = join(parent, name)
      if (!isWanted(path)) continue
      const entry = readEntry(folder, path)
      files.set(path, entry)
      if (entry.kind === 'folder') parents.push(path)
    }
  }
  return files
}

function writeEntry(place: string, entry: Entry): void {
  if (entry.kind === 'folder') mkdirSync(place, entry.mode)
  else if (entry.kind === 'link') symlinkSync(entry.target, place)
  else writeFileSync(place, entry.content, { mode: entry.mode })
}

/** A node's folder stays in its place, but here each execution has a new one, so an absolute link into it would dangle. */
function readMovableLink(folder: string, path: string): string {
  const [root, target] = [realpathSync(folder), readlinkSync(join(folder, path))]
  return `${target}/`.startsWith(`${root}/`) ? relative(dirname(join(root, path)), target) || '.' : target
}

/** The files and folders that a contract has put beside `state/`, such as its node's signing key. */
function readPrivateFiles(folder: string): Files {
  const files: Files = new Map()
  const paths = readdirSync(folder).filter((name) => name !== 'state' && name !== 'bin')
  for (const path of paths) {
    const place = join(folder, path)
    const stat = lstatSync(place)
    if (stat.isFile()) files.set(path, { kind: 'file', content: readFileSync(place), mode: stat.mode & 0o777 })
    if (stat.isSymbolicLink()) files.set(path, { kind: 'link', target: readMovableLink(folder, path) })
    if (!stat.isDirectory()) continue
    files.set(path, { kind: 'folder', mode: (stat.mode & 0o777) | 0o700 })
    for (const name of readdirSync(place)) paths.push(join(path, name))
  }
  return files
}

/**
 * Puts each validator's private files into its folder, and updates `kept` after `work`. A single validator keeps none,
 * so that a contract's first test notices data that it stores outside the state by mistake.
 */
export async function withPrivateFiles<Value>(
  folders: string[],
  kept: Files[],
  work: () => Promise<Value>
): Promise<Value> {
  if (folders.length === 1) return work()
  for (const [index, folder] of folders.entries())
    for (const [path, entry] of kept[index] ?? []) writeEntry(join(folder, path), entry)
  const result = await work()
  for (const [index, folder] of folders.entries()) kept[index] = readPrivateFiles(folder)
  return result
}

export interface Place {
  /** The contract's file. */
  path: string
  bin: string
  env?: Record<string, string>
}

/** Reads the project's contract.json. A contract may have no such file, and the commands report a broken one. */
function readDescription(bin: string): { env?: Record<string, string>; publicevents?: string[] } {
  try {
    return { ...JSON.parse(readFileSync(join(bin, '../contract.json'), 'utf8').trim()) }
  } catch {
    return {}
  }
}

export const readVariables = (bin: string): Record<string, string> => ({ ...readDescription(bin).env })

export const readPublicTopics = (bin: string): string[] => readDescription(bin).publicevents ?? []

let queue: Promise<unknown> = Promise.resolve()

/** A process has one current folder, so the work of all networks takes turns. */
export function inTurn<Value>(work: () => Promise<Value>): Promise<Value> {
  const result = queue.then(work)
  queue = result.catch(() => {})
  return result
}

/** Runs `work` in the first of `count` folders that look like a node's. */
export async function inFolders<Value>(
  { path, bin, env = {} }: Place,
  state: Files,
  count: number,
  work: (folders: string[]) => Promise<Value>
): Promise<Value> {
  const cwd = process.cwd()
  const argv = process.argv
  // With a very long TMPDIR, the mkdtemp of early releases of Node.js 26 would corrupt the heap.
  const root = join(tmpdir(), `hp-test-${randomUUID()}`)
  mkdirSync(root, 0o700)
  // A test may set a variable itself, to try another value.
  const added = Object.keys(env).filter((name) => process.env[name] === undefined)
  try {
    for (const name of added) process.env[name] = env[name]
    const folders = Array.from({ length: count }, (_, index) => join(root, `${index}`))
    for (const folder of folders) {
      mkdirSync(join(folder, 'state'), { recursive: true })
      symlinkSync(bin, join(folder, 'bin'))
      for (const [path, entry] of state) writeEntry(join(folder, 'state', path), entry)
    }
    process.chdir(folders[0] as string)
    // The library looks for better-sqlite3 beside the program.
    process.argv = [process.execPath, path]
    return await work(folders)
  } finally {
    for (const name of added) delete process.env[name]
    process.argv = argv
    process.chdir(cwd)
    rmSync(root, { recursive: true, force: true })
  }
}
