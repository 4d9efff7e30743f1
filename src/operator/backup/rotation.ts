/**
 * Keeps a node's latest backups in a folder, for `backup --keep`. On a disk that is too small for all of them, a new
 * backup is worth more than an old one. The invariants:
 * - The newest backup that reads back whole is never deleted.
 * - Nor is the newest such backup with the node's key, because one without it cannot bring the validator back.
 * - Before the new backup exists, old ones are deleted only if that makes it fit.
 * - Only files with this node's names are deleted, so a folder may hold other files, and other nodes' backups.
 */
import { lstat, open, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { PublicKey } from '../../base/model/index.js'
import { ReserveError, spareBytes } from '../../base/system/disk-reserve.js'
import { syncUpwards } from '../../base/util/durable-file.js'
import { exists, makeDirs, readRange, withOpen } from '../../base/util/files.js'
import { formatCount } from '../../base/util/format.js'
import type { BackupResult } from '../admin-api/index.js'
import { ArchiveReader } from './archive.js'
import { ArchiveError, toArchiveError } from './errors.js'

export interface Rotation {
  folder: string
  nodeDir: string
  keep: number
  publicKey: PublicKey
  signal?: AbortSignal | undefined
}

type Write = (path: string) => Promise<BackupResult>

interface Copy {
  path: string
  bytes: number
}

const TIME = '\\d{8}T\\d{6}Z'
/** A node grows between one attempt at a backup and the next. */
const GROWTH = 1.1
/** The manifest is a backup's first frame, and says within so many bytes whether the keys follow. */
const HEAD_BYTES = 1024
/** ZFS and Btrfs report the space of a deleted file as free only some seconds later. */
const FREEING = { polls: 60, ms: 500 }

const tagOf = ({ publicKey }: Rotation): string => publicKey.slice(0, 8)

/** One process at a time owns a node's directory, so this suffices as a lock. */
const busy = new Set<string>()

/** @throws ArchiveError; ReserveError */
export async function rotateBackups(rotation: Rotation, write: Write): Promise<BackupResult> {
  const { folder, publicKey } = rotation
  if (busy.has(publicKey))
    throw new ArchiveError('busy', 'another backup is being written: try again when it has ended')
  busy.add(publicKey)
  try {
    return await rotate(rotation, write)
  } catch (error) {
    throw toArchiveError(error, `backups cannot be kept in ${folder}`)
  } finally {
    busy.delete(publicKey)
  }
}

async function rotate(rotation: Rotation, write: Write): Promise<BackupResult> {
  const { folder, nodeDir, keep, signal } = rotation
  await makeDirs(folder, 0o700)
  await syncUpwards(folder)
  await remove(await list(folder, `${TIME}-${tagOf(rotation)}\\.hpb\\.\\w+\\.part`))
  // The timer of release 0.6 wrote names without a key.
  const listCopies = () => list(folder, `${TIME}(-${tagOf(rotation)})?\\.hpb`)
  const before = await listCopies()
  const path = await newPath(rotation)
  const result = await write(path).catch(async (error: unknown) => {
    if (!(error instanceof ReserveError) || !(await makeRoom(rotation, before, error.neededBytes))) throw error
    return await write(path)
  })
  if (!(await isWhole(path, signal))) {
    await rm(path, { force: true })
    throw new ArchiveError('damaged', `${path} did not read back as it was written: check that disk for faults`)
  }
  // The room for the next backup is freed now, because until then the node needs it to grow.
  const older = (await listCopies()).filter((copy) => copy.path !== path)
  const withKey = (await holdsKey(path)) ? undefined : await findLastWithKey(older, signal)
  const others = older.filter((copy) => copy !== withKey)
  const surplus = Math.max(
    older.filter((copy, index) => copy !== withKey && index < older.length + 1 - keep).length,
    countToFree(others, GROWTH * result.bytes - spareBytes(folder, nodeDir))
  )
  await remove(others.slice(0, surplus))
  const notes = [...result.notes]
  if (withKey !== undefined) notes.push(`${withKey.path} is kept, because it is the newest backup with the node's key`)
  const kept = older.length + 1 - surplus
  if (kept >= Math.min(keep, before.length + 1)) return { ...result, notes }
  const note = `the disk of ${folder} has room for only ${formatCount(kept, 'backup')} of ${keep}, so older ones are deleted`
  return { ...result, notes: [...notes, note], roomFor: kept }
}

/** Returns false, and deletes nothing, if the backup cannot fit beside the last good one and the last with the key. */
async function makeRoom({ folder, nodeDir, signal }: Rotation, copies: Copy[], bytes: number): Promise<boolean> {
  let good: Copy | undefined
  for (const copy of copies.toReversed()) if (good === undefined && (await isWhole(copy.path, signal))) good = copy
  const withKey = good && (await holdsKey(good.path)) ? good : await findLastWithKey(copies, signal)
  const others = copies.filter((copy) => copy !== good && copy !== withKey)
  const spare = spareBytes(folder, nodeDir)
  if (others.reduce((sum, copy) => sum + copy.bytes, spare) < bytes) return false
  await remove(others.slice(0, countToFree(others, GROWTH * bytes - spare)))
  for (let polls = 0; polls < FREEING.polls && spareBytes(folder, nodeDir) < bytes; polls++)
    await delay(FREEING.ms, undefined, { signal })
  return true
}

/** How many of the first copies take `bytes` together, or the number of all. */
function countToFree(copies: Copy[], bytes: number): number {
  let freed = 0
  for (const [count, copy] of copies.entries()) {
    if (freed >= bytes) return count
    freed += copy.bytes
  }
  return copies.length
}

/** Throws for a file that cannot be read, because that may be a good one. */
async function isWhole(path: string, signal: AbortSignal | undefined): Promise<boolean> {
  try {
    await (await ArchiveReader.open(path, 'backup', signal)).close()
    return true
  } catch (error) {
    if (error instanceof ArchiveError && (error.code === 'damaged' || error.code === 'no-archive')) return false
    throw error
  }
}

async function holdsKey(path: string): Promise<boolean> {
  const head = await withOpen(open(path), (file) => readRange(file, 0, HEAD_BYTES))
  return /"keys":(true|false)/.exec(head.toString('latin1'))?.[1] === 'true'
}

async function findLastWithKey(copies: Copy[], signal: AbortSignal | undefined): Promise<Copy | undefined> {
  for (const copy of copies.toReversed())
    if ((await holdsKey(copy.path)) && (await isWhole(copy.path, signal))) return copy
  return undefined
}

async function newPath(rotation: Rotation): Promise<string> {
  for (;;) {
    const time = new Date().toISOString().replace(/[-:]|\.\d+/g, '')
    const path = join(rotation.folder, `${time}-${tagOf(rotation)}.hpb`)
    if (!(await exists(path))) return path
    await delay(1000 - (Date.now() % 1000))
  }
}

/** The oldest comes first. */
async function list(folder: string, pattern: string): Promise<Copy[]> {
  const copies: Copy[] = []
  for (const name of (await readdir(folder)).filter((each) => new RegExp(`^${pattern}$`).test(each)).sort()) {
    const found = await lstat(join(folder, name))
    if (found.isFile()) copies.push({ path: join(folder, name), bytes: found.size })
  }
  return copies
}

async function remove(copies: Copy[]): Promise<void> {
  for (const { path } of copies) await rm(path, { force: true })
}
