/**
 * Detects whether the adapted program has written to the state since a given time, by the files' change times (ctime).
 * That needs neither a copy of the state nor an earlier listing. The adapters use it to decide whether a failed
 * request must be undone, and to notice writes that come after a response.
 */
import * as fs from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'

const SECOND_NS = 1_000_000_000n
/** The kernel's clock for files advances at least every 10 ms. */
const STEP_POLLS_MAX = 20

let probe: number | undefined

/** Reads the coarse clock with which the kernel stamps files, by touching a file. It lags behind the system clock. */
export function fileClock(): bigint {
  if (probe === undefined) {
    const folder = fs.mkdtempSync('/tmp/hp-clock-')
    probe = fs.openSync(`${folder}/probe`, 'w')
    fs.rmSync(folder, { recursive: true })
  }
  fs.fchmodSync(probe, 0o600)
  return fs.fstatSync(probe, { bigint: true }).ctimeNs
}

/** Returns a time that is later than all writes so far, and no later than any that follows. */
export async function nextFileTime(): Promise<bigint> {
  const before = fileClock()
  for (let poll = 0; poll < STEP_POLLS_MAX && fileClock() === before; poll++) await delay(1)
  return fileClock()
}

/** True for the files that SQLite changes even when it only reads a database in WAL mode. */
export const isMadeByReading = (path: string, size: bigint | undefined): boolean =>
  path.endsWith('-shm') || (path.endsWith('-wal') && (size ?? 0n) === 0n)

export class FileChanges {
  /** The path that was found last. A program mostly writes the same file again, so checking it first saves the walk. */
  #last = ''

  /** @param isIgnored tells the paths whose changes do not count */
  constructor(
    private readonly root: string,
    private readonly isIgnored = (_: string) => false
  ) {}

  /** Returns a path that was written at this time or later, or null. A folder stands for its added and removed entries. */
  findSince(timeNs: bigint): string | null {
    if (this.#last !== '' && this.#isNew(this.#last, timeNs)) return this.#last
    let folderFound: string | null = null
    const folders = ['./']
    for (const folder of folders) {
      for (const entry of listOrNothing(`${this.root}/${folder}`)) {
        const path = (folder === './' ? '' : folder) + entry.name
        if (this.isIgnored(path)) continue
        if (entry.isDirectory()) folders.push(`${path}/`)
        else if (this.#isNew(path, timeNs)) return this.#remember(path)
      }
      if (folderFound === null && this.#isNew(folder, timeNs)) folderFound = folder
    }
    return folderFound
  }

  #remember(path: string): string {
    this.#last = path
    return path
  }

  #isNew(path: string, timeNs: bigint): boolean {
    const stats = fs.lstatSync(`${this.root}/${path}`, { bigint: true, throwIfNoEntry: false })
    if (stats === undefined || isMadeByReading(path, stats.size)) return false
    // Some file systems keep only whole seconds.
    return stats.ctimeNs >= (stats.ctimeNs % SECOND_NS === 0n ? timeNs - SECOND_NS : timeNs)
  }
}

/** A running program may remove a folder at any time. Its parent then shows the change. */
function listOrNothing(folder: string): fs.Dirent[] {
  try {
    return fs.readdirSync(folder, { withFileTypes: true })
  } catch (error) {
    if (fs.existsSync(folder)) throw error
    return []
  }
}
