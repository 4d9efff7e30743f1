/** Decides which files a read server's copy of the state has room for, and in which order its folders list them. */
import { randomUUID } from 'node:crypto'
import * as fs from 'node:fs'
import { type Entries, roomIn } from '../files.ts'
import { IS_SANDBOXED } from '../machine.ts'

const AGREED_STATE = '/hp-agreed-state'
/**
 * Where a sandboxed read finds the agreed state. The usual place is then an empty folder for the copy, so that the server has
 * the same paths as in ledgers. Undefined without a sandbox.
 */
export const agreedStateDir = IS_SANDBOXED && fs.existsSync(AGREED_STATE) ? AGREED_STATE : undefined
/** Each server for reads has a copy, so a large store of media is not copied whole. Databases always are. */
const OTHER_BYTES_MAX = 1024 ** 3
/** A file takes at least this much room. */
const ENTRY_BYTES = 4096
const TMPFS = 0x01021994
/** A node stops when its disk is full, so all copies leave this much (src/base/system/disk-reserve.ts). */
const RESERVE_BYTES = 512 * 1024 ** 2
/** A copy of this size needs no reserve. */
export const SMALL_COPY_BYTES = 32 * 1024 ** 2

export const isInMemory = (folder: string): boolean => fs.statfsSync(folder).type === TMPFS

/** True for the sandbox's own folders in memory, which no other copy shares. */
export const isInOwnMemory = (folder: string): boolean =>
  IS_SANDBOXED && (folder.startsWith('/tmp/') || (agreedStateDir !== undefined && isInMemory(folder)))

/** The state takes at most half of such a folder. */
export function isNearlyFull(folder: string): boolean {
  const { bavail, blocks } = fs.statfsSync(folder)
  return 4 * bavail < blocks && isInOwnMemory(folder)
}

/** A copy may take half of the space beyond the reserve. @param taken what it has already */
export function roomForCopy(folder: string, taken = 0): number {
  const free = roomIn(folder) + taken
  if (isInOwnMemory(folder)) return free / 2
  return Math.max(Math.min(free / 2, SMALL_COPY_BYTES), (free - RESERVE_BYTES) / 2)
}

/** Lists the files that get no room. Databases come first, and then the smallest files. */
export function findLeftOut(entries: Entries, room: number, isDatabase: (path: string) => boolean): Set<string> {
  const files = [...entries].flatMap(([path, stats]) =>
    stats.isFile() ? { path, bytes: ENTRY_BYTES + Number(stats.size) } : []
  )
  const leftOut = new Set<string>()
  if (files.reduce((sum, { bytes }) => sum + bytes, 0) <= Math.min(room, OTHER_BYTES_MAX)) return leftOut
  const ranked = files.map((file) => ({ ...file, isOther: file.bytes % 512 !== 0 || !isDatabase(file.path) }))
  for (const { path, bytes, isOther } of ranked.sort((a, b) => +a.isOther - +b.isOther || a.bytes - b.bytes)) {
    if (isOther) room = Math.min(room, OTHER_BYTES_MAX)
    if (bytes > room) leftOut.add(path)
    else room -= bytes
  }
  return leftOut
}

function isSorted(folder: string, names: string[]): boolean {
  const dir = fs.opendirSync(folder)
  const result = names.every((name) => dir.readSync()?.name === name)
  dir.closeSync()
  return result
}

/**
 * Makes a tree in memory list its entries sorted by bytes, as the server for ledgers sees them. tmpfs lists entries in
 * the order in which they have got their names, or in the reverse of that, depending on the kernel.
 */
export function sortListings(folder: string): void {
  if (!isInMemory(folder)) return
  const aside = `${folder}/${randomUUID()}`
  const entries = fs.readdirSync(folder, { withFileTypes: true })
  const names = entries.map(({ name }) => name).sort((a, b) => Buffer.from(a).compare(Buffer.from(b)))
  for (const order of [names.toReversed(), names]) {
    for (const name of isSorted(folder, names) ? [] : order) {
      fs.renameSync(`${folder}/${name}`, aside)
      fs.renameSync(aside, `${folder}/${name}`)
    }
  }
  for (const entry of entries) if (entry.isDirectory()) sortListings(`${folder}/${entry.name}`)
}

/** Nothing changes the order of a disk. The usual calls of Node.js, Go and PHP sort by themselves, and Python's do not. */
export const PYTHON_LISTINGS = `
def sort_listings(listdir=os.listdir, scandir=os.scandir):
    class Listdir:
        def __call__(self, path=None): return sorted(listdir(path), key=os.fsencode)

    class Scandir:
        def __init__(self, path=None): self.rest = iter(sorted(scandir(path), key=lambda entry: os.fsencode(entry.name)))
        def __next__(self): return next(self.rest)
        __iter__ = __enter__ = lambda self: self
        close = __exit__ = lambda *_: None

    os.listdir, os.scandir = Listdir(), Scandir
    os.supports_fd.update((os.listdir, os.scandir))

if os.environ.get("HP_SORT_LISTINGS"):
    sort_listings()
`
