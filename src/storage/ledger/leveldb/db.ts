/**
 * The ledger store's access to LevelDB. It opens the database, repairs it if its files are damaged, and turns LevelDB's
 * errors into `LedgerStoreError`s that name a remedy. It knows nothing of ledgers: keys.ts has the layout, and
 * records.ts verifies the values.
 */

import { readdir, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { LevelDatastore } from 'datastore-level'
import type { Key } from 'interface-datastore'
import type { Logger } from 'pino'
import { undoCleanup } from '../../../base/leveldb/before-open.ts'
import { LevelFileGuard } from '../../../base/leveldb/file-guard.ts'
import { LOST, logsWithSpares } from '../../../base/leveldb/file-names.ts'
import { measureDisk } from '../../../base/system/disk-room.ts'
import { syncDir } from '../../../base/util/durable-file.ts'
import { exists, makeDirs } from '../../../base/util/files.ts'
import { SetAside } from '../../../base/util/set-aside.ts'
import { messageOf } from '../../../base/util/thrown.ts'
import { LedgerStoreError, REMEDY_DAMAGED } from '../errors.ts'
import { seqDigits } from '../keys.ts'
import { checkAfterEarlyEnds, forgetEarlyEnds } from './early-ends.ts'
import { holdsOnlyCutLogs, keepDamagedLogs } from './log-files.ts'
import { emptyDamagedBlocks } from './sstable-repair.ts'

/** This file records that LevelDB failed to compact a damaged table, and refuses writes. LevelDB ignores the file. */
const UNMERGED = 'unmerged'
/** The space that a repair needs in addition to the table that it makes from the log. */
const REPAIR_BYTES = 16 * 1024 * 1024
const ENCODINGS = { keyEncoding: 'utf8', valueEncoding: 'view' }
/**
 * The library clones a batch's options for each operation, and copies the operation over them. V8 does that several
 * times faster if the clone has all fields already.
 */
const OP_SHAPE = { type: '', key: '', value: null, ...ENCODINGS, sync: true }

/** Protects LevelDB's own files from cleanups. A simulated LevelDB has none. */
export const LEVEL_FILES = { undoCleanup, guard: LevelFileGuard.open }

export type WriteOp = { type: 'put'; key: Key; value: Uint8Array } | { type: 'del'; key: Key }

export interface WriteOptions {
  /** Return only when the data is on disk (fsync). */
  sync: boolean
}

export interface SeqRange {
  from: number
  /** Inclusive. */
  to: number
  reverse?: boolean
  limit?: number
}

/**
 * One LevelDB directory, read through its datastore. Batches go to LevelDB itself, because the datastore has no way to
 * ask for a synced write; a batch is written whole or not at all.
 */
export class LedgerDb {
  readonly path: string
  /** True if files were damaged, and the database was opened without their unreadable parts. */
  readonly wasMended: boolean
  readonly aside: SetAside
  readonly files: LevelFileGuard
  /** See `blockingReads` of `LedgerStoreOptions`. */
  blockingReads = false
  readonly #level: ClassicLevel<string, Uint8Array>
  readonly #datastore: LevelDatastore
  #failed: LedgerStoreError | null = null
  #withNextWrite: WriteOp | null = null

  private constructor(
    path: string,
    level: ClassicLevel<string, Uint8Array>,
    wasMended: boolean,
    aside: SetAside,
    files: LevelFileGuard
  ) {
    this.files = files
    this.path = path
    this.aside = aside
    this.wasMended = wasMended
    this.#level = level
    this.#datastore = new LevelDatastore(level as unknown as ConstructorParameters<typeof LevelDatastore>[0])
  }

  /** Opens the database, and sets damaged files aside. @throws LedgerStoreError 'locked', 'damaged' or 'io' */
  static async open(path: string, log: Logger, files = LEVEL_FILES): Promise<LedgerDb> {
    let isDamaged = await checkFiles(path, log, files)
    try {
      isDamaged = (await checkAfterEarlyEnds(path)) || isDamaged
      await keepDamagedLogs(path)
    } catch (error) {
      throw storeError(error, path)
    }
    const level = new ClassicLevel<string, Uint8Array>(path, ENCODINGS)
    const fail = async (error: unknown): Promise<never> => {
      await level.close().catch(() => {})
      throw storeError(error, path)
    }
    try {
      // This fails while another process has the database open.
      await level.open()
    } catch (error) {
      isDamaged = storeError(error, path).code === 'damaged'
      if (!isDamaged) await fail(error)
    }
    if (isDamaged) await leaveOutDamage(level).catch(fail)
    const aside = new SetAside(path, log)
    // The folder may also be left from a repair that was interrupted.
    if (await exists(join(path, LOST))) {
      const isCutShort = !isDamaged && (await holdsOnlyCutLogs(join(path, LOST)).catch(fail))
      const why = isCutShort
        ? 'The last write to the ledger store was cut short, as by a full disk or a power cut. The store continues without it'
        : 'Files of the ledger store were damaged: check the disk for faults, unless a cleanup has hit them. The store continues with what could be read'
      await aside.move('ledger-files', join(path, LOST), why).catch(fail)
    }
    return new LedgerDb(path, level, isDamaged, aside, await files.guard(level).catch(fail))
  }

  /** Adds `op` to the next batch, and makes that batch durable. Neither can then be on disk without the other. */
  addToNextWrite(op: WriteOp): void {
    this.#withNextWrite = op
  }

  async get(key: Key): Promise<Uint8Array | null> {
    if (this.blockingReads) {
      try {
        return this.#level.getSync(key.toString()) ?? null
      } catch {
        // The read is repeated below, so that a command reports damage in the same words as a node.
      }
    }
    try {
      return await this.#datastore.get(key)
    } catch (error) {
      if (error instanceof Error && error.name === 'NotFoundError') return null
      throw storeError(error, this.path)
    }
  }

  getMany(keys: (Key | string)[]): Promise<(Uint8Array | undefined)[]> {
    return this.#call(() => this.#level.getMany(keys.map((key) => key.toString())))
  }

  /**
   * Reads the values below `prefix` by the numbers in their keys, up or down, until they exceed `maxBytes`. The returned
   * `to` says how far that was. LevelDB may skip a damaged block here, so only `get` proves that a value is absent.
   */
  values(prefix: Key, from: number, to: number, maxBytes: number) {
    const start = `${prefix.toString()}/`
    const values = new Map<number, Uint8Array>()
    const [low, high] = [Math.min(from, to), Math.max(from, to)]
    return this.#call(async () => {
      const range = { gte: start + seqDigits(low), lte: start + seqDigits(high), reverse: to < from }
      const iterator = this.#level.iterator({ ...range, highWaterMarkBytes: maxBytes })
      let bytes = 0
      const entries = await iterator.nextv(high - low + 1).finally(() => iterator.close())
      for (const [key, value] of entries) {
        const seq = Number(key.slice(start.length))
        if (!Number.isInteger(seq) || seq < low || seq > high) continue
        values.set(seq, value)
        bytes += key.length + value.length
        if (bytes > maxBytes) return { values, to: seq }
      }
      return { values, to }
    })
  }

  has(key: Key): Promise<boolean> {
    return this.#call(() => this.#datastore.has(key))
  }

  /**
   * After a failed write, all later writes fail too. LevelDB would append them behind a torn log record, and drop them
   * at the next start even if they were synced.
   */
  async write(ops: WriteOp[], options: WriteOptions): Promise<void> {
    if (this.#failed !== null) throw this.#failed
    if (ops.length === 0) return
    const added = this.#withNextWrite
    this.#withNextWrite = null
    if (added !== null) return await this.write([added, ...ops], { sync: true })
    const batch = ops.map((op) => ({ ...op, key: op.key.toString() }))
    try {
      await this.files.write(() => this.#level.batch(batch, { ...OP_SHAPE, sync: options.sync }))
      // On macOS, LevelDB's sync leaves the data in the drive's cache. Any sync by Node.js empties that whole cache.
      if (options.sync && process.platform === 'darwin') await syncDir(this.path)
    } catch (error) {
      this.#failed = await writeError(storeError(error, this.path), this.path)
      throw this.#failed
    }
  }

  /** All keys below `prefix`, in order. */
  async *keys(prefix: Key): AsyncGenerator<Key> {
    const path = prefix.toString()
    try {
      yield* this.#datastore.queryKeys({ prefix: path.endsWith('/') ? path : `${path}/` })
    } catch (error) {
      throw storeError(error, this.path)
    }
  }

  /** The last parts of the first keys whose text begins like `start`. */
  async namesLike(start: Key, limit: number): Promise<string[]> {
    const text = start.toString()
    const keys = await this.#call(() => this.#level.keys({ gte: text, lt: `${text}\x7f`, limit }).all())
    return keys.map((key) => key.slice(key.lastIndexOf('/') + 1))
  }

  /** Numbers at the end of the keys below `prefix`, in order or from the highest down. */
  async *seqs(prefix: Key, range: SeqRange): AsyncGenerator<number> {
    const { from, to, reverse = false, limit = -1 } = range
    const at = (seq: number) => `${prefix.toString()}/${seqDigits(seq)}`
    try {
      for await (const key of this.#level.keys({ gte: at(from), lte: at(to), reverse, limit })) {
        yield Number(key.slice(key.lastIndexOf('/') + 1))
      }
    } catch (error) {
      throw storeError(error, this.path)
    }
  }

  /** The size of all tables, to the nearest MiB of each level. LevelDB has it in memory. It is 0 while the store is closed. */
  get tableBytes(): number {
    const stats = this.#level.status === 'open' ? this.#level.getProperty('leveldb.stats') : ''
    return [...stats.matchAll(/^ *\d+ +\d+ +(\d+) /gm)].reduce((sum, [, mib]) => sum + Number(mib) * 2 ** 20, 0)
  }

  /** The approximate bytes that the tables hold between two keys, deleted values included. */
  measure(from: string, to: string): Promise<number> {
    return this.#call(() => this.#level.approximateSize(from, to))
  }

  /** Rewrites the tables between two keys without their deleted values. LevelDB reports a failure at the next write. */
  async compact(from: string, to: string): Promise<void> {
    await this.#call(() => this.#level.compactRange(from, to))
    await this.#call(() => this.files.releaseOldLogs())
  }

  async close(): Promise<void> {
    await this.files.close()
    await this.#datastore.close()
    await forgetEarlyEnds(this.path)
  }

  async #call<T>(work: () => T | Promise<T>): Promise<T> {
    try {
      return await work()
    } catch (error) {
      throw storeError(error, this.path)
    }
  }
}

/**
 * Restores a missing CURRENT file, without which LevelDB would take the directory for new and delete the ledgers.
 * Returns true if the database needs a repair.
 */
async function checkFiles(path: string, log: Logger, files: typeof LEVEL_FILES): Promise<boolean> {
  try {
    await makeDirs(path)
    const names = await readdir(path)
    // A manifest alone is no data. A kill leaves it behind while the database is being created.
    const hasData = names.some((name) => /\.(ldb|sst|log)$/.test(name)) || logsWithSpares(names).length > 0
    const isLost = hasData && !names.includes('CURRENT')
    if (isLost) {
      const manifest = names
        .filter((name) => name.startsWith('MANIFEST-'))
        .sort()
        .at(-1)
      await writeFile(join(path, 'CURRENT'), `${manifest ?? 'MANIFEST-000000'}\n`, { flush: true })
    }
    await files.undoCleanup(path, log)
    return isLost || names.includes(UNMERGED)
  } catch (error) {
    throw storeError(error, path)
  }
}

/**
 * LevelDB notices some damage only during a compaction, and then refuses writes even after a restart. The marker file
 * makes the next start repair the database.
 */
async function writeError(error: LedgerStoreError, path: string): Promise<LedgerStoreError> {
  if (error.code !== 'damaged') return error
  try {
    await writeFile(join(path, UNMERGED), '')
  } catch {
    return error
  }
  const message = `The ledger store ${path} has a damaged file and takes no more ledgers; the next start repairs it. Check the disk for faults.`
  return new LedgerStoreError('unmerged', message, { cause: error })
}

/** Repairs the database. Lost ledgers are treated like other damaged ledgers. The old files go to the folder `lost`. */
async function leaveOutDamage(level: ClassicLevel<string, Uint8Array>): Promise<void> {
  await level.close()
  await checkRoom(level.location)
  await emptyDamagedBlocks(level.location)
  await ClassicLevel.repair(level.location)
  await level.open()
  // An old value may hide a newer value until everything is compacted.
  await level.compactRange('\0', '\u{10ffff}')
  // This write fails if the compaction has failed.
  await level.del('/')
  await rm(join(level.location, UNMERGED), { force: true })
}

/** A repair discards LevelDB's log even if the disk has no space for the table that replaces it. */
async function checkRoom(path: string): Promise<void> {
  const logs = (await readdir(path)).filter((name) => name.endsWith('.log'))
  const sizes = await Promise.all(logs.map(async (name) => (await stat(join(path, name))).size))
  const needed = sizes.reduce((sum, size) => sum + size, REPAIR_BYTES)
  if (measureDisk(path).freeBytes >= needed) return
  const room = `${Math.ceil(needed / 2 ** 20)} MiB`
  throw new LedgerStoreError(
    'io',
    `The ledger store ${path} is damaged. It takes ${room} on that disk to repair it: make room and start again.`
  )
}

/** Matches LevelDB's messages for a lock that any process holds. */
const HELD = /temporarily unavailable|already held/i
/** Matches LevelDB's messages for damage. Broken bytes may also name a missing file or an invalid offset. */
const DAMAGE = /corrupt|no such file|does not exist|snappy|invalid/i

function storeError(error: unknown, path: string): LedgerStoreError {
  if (error instanceof LedgerStoreError) return error
  const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error
  const reason = messageOf(cause)
  const code = cause instanceof Error && 'code' in cause ? String(cause.code) : ''
  // The words of the path must not decide, because what counts as damage is dropped or skipped.
  const words = reason.replaceAll(path, '')
  // LevelDB uses this code for any failure to lock, for example on a file system without locks.
  if (code === 'LEVEL_LOCKED' && !(reason.startsWith('IO error: lock ') && !HELD.test(words))) {
    const message = `The ledger store ${path} is in use by another process. Stop that node first.`
    return new LedgerStoreError('locked', message, { cause })
  }
  if (code === 'LEVEL_DATABASE_NOT_OPEN' || /not open/.test(words)) {
    return new LedgerStoreError('closed', `The ledger store ${path} is closed.`, { cause })
  }
  // Only LevelDB can find damage. A system call of our own that fails says nothing about the stored data.
  const isOwnCall = cause instanceof Error && 'syscall' in cause
  if (code === 'LEVEL_CORRUPTION' || (!isOwnCall && DAMAGE.test(words))) {
    const message = `The ledger store ${path} is damaged (${reason}). ${REMEDY_DAMAGED}`
    return new LedgerStoreError('damaged', message, { cause })
  }
  return new LedgerStoreError('io', `The ledger store ${path} cannot be read or written: ${reason}`, { cause })
}
