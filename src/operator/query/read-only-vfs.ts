/**
 * The only way from SQLite to the disk. SQLite runs as WebAssembly here, and so has no files but those that its "VFS"
 * provides (https://sqlite.org/vfs.html). This one provides databases with their write-ahead logs and journals, all
 * opened beforehand and for reading. No statement can therefore write a file or read another, whatever SQLite allows.
 *
 * Locks are granted without effect, because nothing changes a replica while it is lent.
 */
import fs from 'node:fs'
import type { Sqlite3Static } from '@sqlite.org/sqlite-wasm'
import { locate } from './state-paths.ts'

export const VFS = 'agreed-state'
const NAME_BYTES_MAX = 512

interface OpenFile {
  fd: number | null
  size: number
}

/** SQLite expects to create the log of a database in WAL mode, so a missing log must open as an empty one. */
const EMPTY: OpenFile = { fd: null, size: 0 }

function openFile(path: string): OpenFile {
  const place = locate(path)
  if (place === null || !fs.statSync(place).isFile()) return EMPTY
  const fd = fs.openSync(place, 'r')
  return { fd, size: fs.fstatSync(fd).size }
}

/** A database with its log and its journal, by the suffix of their names. */
export type DatabaseFiles = Map<string, OpenFile>

/** Opens the database at this path of the state, or returns null if there is none. */
export function openDatabaseFiles(path: string): DatabaseFiles | null {
  // SQLite keeps the log and the journal beside the file that a link leads to.
  const real = locate(path) ?? path
  const files = new Map(['', '-wal', '-journal'].map((suffix) => [suffix, openFile(real + suffix)]))
  return files.get('') === EMPTY ? null : files
}

export function closeDatabaseFiles(files: DatabaseFiles | null): void {
  for (const { fd } of files?.values() ?? []) if (fd !== null) fs.closeSync(fd)
}

/** Registers the VFS. SQLite knows each of `databases` by its key, which has no hyphen, whatever its path. */
export function installVfs({ capi, wasm, vfs }: Sqlite3Static, databases: ReadonlyMap<string, DatabaseFiles>): void {
  const find = (address: number): OpenFile | undefined => {
    const [name = '', suffix = ''] = (wasm.cstrToJs(address) ?? '').split(/(?=-)/)
    return databases.get(name)?.get(suffix)
  }
  /** By the address of SQLite's handle. */
  const handles = new Map<number, OpenFile>()
  // Each method needs a function of its own: the library compiles a shared one once, with the first method's signature.
  const succeed = () => () => capi.SQLITE_OK
  const refuse = () => () => capi.SQLITE_READONLY
  const answer = (address: number, value: number) => {
    wasm.poke32(address, value)
    return capi.SQLITE_OK
  }

  const io = new capi.sqlite3_io_methods()
  Object.assign(io, { $iVersion: 1 })
  const fileMethods = {
    xRead(handle: number, address: number, length: number, offset: number | bigint) {
      const { fd } = handles.get(handle) as OpenFile
      const target = wasm.heap8u().subarray(address, address + length)
      const count = fd === null ? 0 : fs.readSync(fd, target, 0, length, Number(offset))
      target.fill(0, count)
      return count === length ? capi.SQLITE_OK : capi.SQLITE_IOERR_SHORT_READ
    },
    xFileSize(handle: number, address: number) {
      wasm.poke64(address, BigInt((handles.get(handle) as OpenFile).size))
      return capi.SQLITE_OK
    },
    xWrite: refuse(),
    xTruncate: refuse(),
    xSync: succeed(),
    xClose: succeed(),
    xLock: succeed(),
    xUnlock: succeed(),
    xCheckReservedLock: (_handle: number, address: number) => answer(address, 0),
    xFileControl: () => capi.SQLITE_NOTFOUND,
    // The package's types take this size for a result code.
    xSectorSize: () => 4096 as typeof capi.SQLITE_OK,
    xDeviceCharacteristics: () => 0 as const
  }

  const system = new capi.sqlite3_vfs()
  // The clock and the random bytes come from the built-in VFS, whose own files exist only in memory.
  const builtIn = new capi.sqlite3_vfs(wasm.exports.sqlite3_vfs_find(0))
  for (const name of ['$xCurrentTime', '$xCurrentTimeInt64', '$xRandomness', '$xSleep', '$xGetLastError'])
    Reflect.set(system, name, Reflect.get(builtIn, name))
  Object.assign(system, { $iVersion: 2, $szOsFile: builtIn.$szOsFile, $mxPathname: NAME_BYTES_MAX })
  const systemMethods = {
    xOpen(_vfs: number, name: number, handle: number, _flags: number, flagsAddress: number) {
      const file = find(name)
      // The handle begins with the address of its methods, which must be 0 after a failure.
      wasm.pokePtr(handle, file === undefined ? 0 : io.pointer)
      if (file === undefined) return capi.SQLITE_CANTOPEN
      handles.set(handle, file)
      return flagsAddress === 0 ? capi.SQLITE_OK : answer(flagsAddress, capi.SQLITE_OPEN_READONLY)
    },
    xDelete: refuse(),
    xAccess: (_vfs: number, name: number, _flags: number, address: number) =>
      answer(address, (find(name)?.size ?? 0) > 0 ? 1 : 0),
    xFullPathname: (_vfs: number, name: number, room: number, address: number) =>
      wasm.cstrncpy(address, name, room) < room ? capi.SQLITE_OK : capi.SQLITE_CANTOPEN
  }
  vfs.installVfs({
    io: { struct: io, methods: fileMethods },
    vfs: { struct: system, methods: systemMethods, name: VFS }
  })
}
