/**
 * Handles the option `local`: files that a server writes but that are not replicated, such as logs, caches and pid files.
 *
 * Invariant: what a server finds at these paths follows from the ledgers alone, however the contents differ. So the files
 * of an earlier start are never there, and they vanish at the same points on all nodes.
 *
 * - Those beside the code stay in the server's private copy of bin/ (mirror.ts), for as long as the server runs.
 * - Those in the state are removed at the end of each ledger, before the node hashes it. The state can hold no link that
 *   leads out of it, and a file cannot be moved off its mount while it is open. A log that is open thus goes nowhere.
 */
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { isDataPath, isThere } from './data.ts'
import { listEntries } from './files.ts'

export const LOCAL_PATHS_MAX = 64
/** What rotation adds to the name of a log, as in app.log.1 or app.log-2030-01-31.gz. */
const ROTATED = /^[.-]\d[\d._-]*(\.gz)?$/

/** A path below bin/ or state/, with a slash at the end if it is a folder. */
export const isLocalPath = (path: unknown): boolean =>
  typeof path === 'string' && !path.includes('*') && isDataPath(path.replace(/^state\//, 'bin/'))

const withoutTop = (path: string): string => path.slice(path.indexOf('/') + 1)
const withoutSlash = (path: string): string => path.replace(/\/$/, '')

/** True if the path is one of these, lies in one, or is a rotated copy of one. */
export function isAmong(paths: readonly string[], path: string): boolean {
  return paths.some((each) => {
    const name = withoutSlash(each)
    const rest = path.slice(name.length)
    return path.startsWith(name) && (rest === '' || rest.startsWith('/') || (name === each && ROTATED.test(rest)))
  })
}

export interface PathOptions {
  local?: string[]
  data?: string[]
}

/** Tells where the local paths lie, relative to that place. One below a data folder lies in the state. */
export function placeLocalPaths({ local = [], data = [] }: PathOptions): { inState: string[]; inBin: string[] } {
  const isInState = (path: string) =>
    path.startsWith('state/') || data.some((each) => path.startsWith(`${withoutSlash(each)}/`))
  return {
    inState: local.filter(isInState).map(withoutTop),
    inBin: local.filter((path) => !isInState(path)).map(withoutTop)
  }
}

/** Returns a data path that the local paths would keep from being replicated. */
export function findCoveredData({ local = [], data = [] }: PathOptions): string | undefined {
  return data.find((path) => isAmong(local.map(withoutTop), withoutTop(path)))
}

/** The local paths that lie in the state, or in a reader's copy of it. */
export class LocalFiles {
  private readonly stateDir: string
  readonly #paths: string[]
  /** The folders that the server's start has found or made. It may rely on them, so they stay. Null stands for all. */
  #lasting: Set<string> | null = null

  constructor(options: PathOptions, stateDir: string) {
    this.stateDir = stateDir
    this.#paths = placeLocalPaths(options).inState
  }

  has(path: string): boolean {
    return isAmong(this.#paths, path)
  }

  /** Call this before each start of the server. */
  prepare(): void {
    this.#lasting = null
    this.remove()
    for (const path of this.#paths) if (path.endsWith('/')) fs.mkdirSync(join(this.stateDir, path), { recursive: true })
  }

  noteStart(): void {
    this.#lasting = new Set(this.#list().flatMap(({ place, isFolder }) => (isFolder ? place : [])))
  }

  remove(): void {
    for (const { place, isFolder } of this.#list()) {
      const stays = isFolder && (this.#lasting?.has(place) ?? true)
      if (!stays) fs.rmSync(place, { recursive: true, force: true, maxRetries: 3 })
    }
  }

  #list(): { place: string; isFolder: boolean }[] {
    return this.#paths.flatMap((path) => {
      const parent = dirname(path)
      if (!isThere(join(this.stateDir, parent))) return []
      const entries = fs.readdirSync(join(this.stateDir, parent), { withFileTypes: true })
      return entries
        .filter(({ name }) => isAmong([path], join(parent, name)))
        .flatMap((entry) => {
          const place = join(this.stateDir, parent, entry.name)
          const below = entry.isDirectory() ? [...listEntries(place)] : []
          const inner = below.map(([name, stats]) => ({ place: join(place, name), isFolder: stats.isDirectory() }))
          return [{ place, isFolder: entry.isDirectory() }, ...inner]
        })
    })
  }
}
