/**
 * Keeps a node's latest backups in a folder, for `backup --keep`. On a disk that is too small for all of them, a new
 * backup is worth more than an old one. The invariants:
 * - The newest backup that reads back whole is never deleted.
 * - Nor is one that retention.ts spares.
 * - Before the new backup exists, old ones are deleted only if that makes it fit.
 * - Only files with this node's names are deleted, so a folder may hold other files, and other nodes' backups.
 * - No file of the node is opened here, and no link is followed, so root may rotate the backups of another user's node.
 */
import { constants } from 'node:fs'
import { type FileHandle, lstat, open, readdir, rename, rm } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { PublicKey } from '../../base/model/index.ts'
import { ReserveError, spareBytes } from '../../base/system/disk-reserve.ts'
import { syncDir, syncUpwards } from '../../base/util/durable-file.ts'
import { ifThere, makeDirs, readRange, withOpen } from '../../base/util/files.ts'
import { formatCount } from '../../base/util/format.ts'
import type { BackupResult } from '../admin-api/index.ts'
import { ArchiveReader } from './archive.ts'
import { ArchiveError, toArchiveError } from './errors.ts'
import { findLabel, HEAD_BYTES } from './label.ts'
import {
  draftName,
  encryptedName,
  fitsChecksum,
  isInFuture,
  isOwn,
  isUnfinished,
  markOf,
  newStem,
  readEncryptedName,
  sortByAge
} from './names.ts'
import { askOnce, type Contents, describeSpared, findSpared, type Place, type Successor } from './retention.ts'

export interface Rotation extends Pick<Place, 'findLedger'> {
  folder: string
  nodeDir: string
  keep: number
  publicKey: PublicKey
  /** The node's owner, if root rotates the folder for that user. */
  uid?: number
  /** If given, backups of other names are neither counted nor deleted. */
  only?: ReadonlySet<string>
  signal?: AbortSignal | undefined
}

export interface NewBackup {
  /** Must call `onContents` before it throws a ReserveError. */
  write(path: string, onContents: (contents: Contents) => void): Promise<BackupResult>
  holdsKeys: boolean
  /** If false, the caller ends the rotation with `pruneBackups`. */
  prunes: boolean
  /** The path of the last recorded backup. After a wrong clock, the names do not tell which one that is. */
  latest: string | undefined
}

interface Copy {
  name: string
  path: string
  bytes: number
}

/** A node grows between one attempt at a backup and the next. */
const GROWTH = 1.1
/** ZFS and Btrfs report the space of a deleted file as free only some seconds later. */
const FREEING = { polls: 60, ms: 500 }

/** One process at a time owns a node's directory, so this suffices as a lock. */
const busy = new Set<string>()

/** @throws ArchiveError; ReserveError */
export async function rotateBackups(rotation: Rotation, backup: NewBackup): Promise<BackupResult> {
  const { folder, publicKey } = rotation
  if (busy.has(publicKey))
    throw new ArchiveError('busy', 'another backup is being written: try again when it has finished')
  busy.add(publicKey)
  try {
    const { made, countBefore, wasShort } = await addBackup(rotation, backup)
    if (backup.prunes) return await pruneBackups(rotation, made, countBefore)
    return wasShort ? noteRoom(rotation, made, (await listBackups(rotation)).length, countBefore) : made
  } catch (error) {
    throw toArchiveError(error, `backups cannot be kept in ${folder}`)
  } finally {
    busy.delete(publicKey)
  }
}

async function addBackup(
  rotation: Rotation,
  backup: NewBackup
): Promise<{ made: BackupResult; countBefore: number; wasShort: boolean }> {
  const { folder, publicKey, uid, signal } = rotation
  await makeDirs(folder, 0o700)
  await syncUpwards(folder)
  await remove(await list(folder, (name) => isUnfinished(name, publicKey, uid)))
  const free = await findFreeStem(rotation)
  const before = sortByAge(await listBackups(rotation), basename(backup.latest ?? ''))
  let contents: Contents | undefined
  const write = () => backup.write(join(folder, draftName(free)), (found) => (contents = found))
  let wasShort = false
  const result = await write().catch(async (error: unknown) => {
    if (!(error instanceof ReserveError) || contents === undefined) throw error
    await makeRoom(
      rotation,
      before,
      { ...contents, name: free + markOf(contents.awaitedBefore), holdsKeys: backup.holdsKeys, mayFail: true },
      error
    )
    wasShort = true
    return await write()
  })
  const [stem, { sha256 }] = [free + markOf(result.awaitedBefore), result]
  const path = join(folder, sha256 === undefined ? `${stem}.hpb` : encryptedName(stem, sha256, backup.holdsKeys))
  await rename(result.path, path)
  await syncDir(folder)
  if (!(await isWhole(path, signal))) {
    await rm(path, { force: true })
    throw new ArchiveError('damaged', `${path} did not read back as it was written: check that disk for faults`)
  }
  return { made: { ...result, path }, countBefore: before.length, wasShort }
}

/**
 * Deletes the backups that the one just `made` has outdated.
 *
 * @param countBefore how many there were before any had to make room for it
 */
export async function pruneBackups(
  rotation: Rotation,
  made: BackupResult,
  countBefore?: number
): Promise<BackupResult> {
  const { folder, nodeDir, keep } = rotation
  const newest = basename(made.path)
  const older = sortByAge(await listBackups(rotation)).filter(({ name }) => name !== newest)
  const successor = { ...made, name: newest, holdsKeys: await holdsKey(made.path) }
  // The room for the next backup is freed now, because until then the node needs it to grow.
  const goal = { most: keep - 1, least: 0, bytes: GROWTH * made.bytes - spareBytes(folder, nodeDir) }
  const { surplus, spared } = await findSurplus(successor, older, placeOf(rotation), goal)
  const outdated = surplus.map(({ path }) => path)
  const diskRatio = await measureDiskRatio(rotation, made, outdated)
  await remove(surplus)
  const notes = [...made.notes, ...describeSpared(spared, (name) => join(folder, name))]
  const future = older.findLast(({ name }) => isInFuture(name))
  if (future !== undefined)
    notes.push(`${future.path} is dated in the future, so it counts as the oldest: check this machine's clock`)
  const kept = older.length + 1 - surplus.length
  return noteRoom(rotation, { ...made, notes, diskRatio }, kept, countBefore ?? older.length)
}

/**
 * Returns `BackupResult.diskRatio`. Call it before the `outdated` files are removed, because some file systems are slow
 * to report freed space.
 */
export async function measureDiskRatio(rotation: Rotation, made: BackupResult, outdated: string[]): Promise<number> {
  const all = await listBackups(rotation)
  const needed = sizeOf(all.filter(({ path }) => !outdated.includes(path))) + GROWTH * made.bytes
  return needed / Math.max(made.bytes, spareBytes(rotation.folder, rotation.nodeDir) + sizeOf(all))
}

/** Warns if a short disk has cost backups that should have been kept. A later count replaces an earlier one. */
function noteRoom({ folder, keep }: Rotation, made: BackupResult, kept: number, countBefore: number): BackupResult {
  if (kept >= Math.min(keep, countBefore + 1)) return made
  const start = `the disk of ${folder} has room for only `
  const note = `${start}${formatCount(kept, 'backup')} of ${keep}, so older ones are deleted`
  return { ...made, notes: [...made.notes.filter((each) => !each.startsWith(start)), note], roomFor: kept }
}

/** Throws `error`, and deletes nothing, if the backup cannot fit beside the last good one and those that are spared. */
async function makeRoom(rotation: Rotation, copies: Copy[], made: Successor, error: ReserveError): Promise<void> {
  const { folder, nodeDir, signal } = rotation
  const [place, bytes] = [placeOf(rotation), error.neededBytes]
  let good: Copy | undefined
  for (const copy of copies.toReversed()) if (good === undefined && (await place.isGood(copy.name))) good = copy
  const spare = spareBytes(folder, nodeDir)
  const goal = { most: copies.length, least: good ? 1 : 0, bytes: GROWTH * bytes - spare }
  const { surplus, spared } = await findSurplus(made, sortByAge(copies, good?.name), place, goal)
  if (spare + sizeOf(surplus) < bytes) {
    const advice = spared.size > 0 ? ['To make room, move such a backup to another disk'] : []
    error.message = [error.message, ...describeSpared(spared, (name) => join(folder, name)), ...advice].join('. ')
    throw error
  }
  await remove(surplus)
  for (let polls = 0; polls < FREEING.polls && spareBytes(folder, nodeDir) < bytes; polls++)
    await delay(FREEING.ms, undefined, { signal })
}

const sizeOf = (copies: Copy[]): number => copies.reduce((sum, { bytes }) => sum + bytes, 0)

const placeOf = ({ folder, signal, findLedger }: Rotation): Place => ({
  findLedger,
  holdsKey: askOnce((name) => holdsKey(join(folder, name))),
  readLabel: askOnce((name) => readLabel(join(folder, name))),
  isGood: askOnce((name) => isWhole(join(folder, name), signal))
})

/** Keeps the last `most` of the copies, or as few as `least` if it takes that to free `bytes`. */
async function findSurplus(
  made: Successor,
  copies: Copy[],
  place: Place,
  { most, least, bytes }: Record<'most' | 'least' | 'bytes', number>
): Promise<{ surplus: Copy[]; spared: Map<string, string> }> {
  const names = copies.map(({ name }) => name).reverse()
  for (let count = Math.min(most, names.length); ; count--) {
    const spared = await findSpared(made, names.slice(0, count), names.slice(count), place)
    const surplus = copies.slice(0, copies.length - count).filter(({ name }) => !spared.has(name))
    if (count <= least || sizeOf(surplus) >= bytes) return { surplus, spared }
  }
}

/** Whoever can write to the folder can swap a backup for a link or a named pipe at any moment. */
async function openBackup(path: string): Promise<FileHandle> {
  const file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
  try {
    if ((await file.stat()).isFile()) return file
    throw new ArchiveError('io', `${path} is not a file`)
  } catch (error) {
    await file.close()
    throw error
  }
}

const readHead = async (path: string, bytes: number): Promise<string> =>
  (await withOpen(openBackup(path), (file) => readRange(file, 0, bytes))).toString('latin1')

/** Throws for a file that cannot be read, because that may be a good one. */
export async function isWhole(path: string, signal: AbortSignal | undefined): Promise<boolean> {
  if (readEncryptedName(path) !== null)
    return await withOpen(openBackup(path), (file) => fitsChecksum(path, file.createReadStream({ signal })))
  try {
    await (await ArchiveReader.open(path, 'backup', signal, [], openBackup)).close()
    return true
  } catch (error) {
    // With `key`, somebody has encrypted the file, and left its name.
    if (error instanceof ArchiveError && ['damaged', 'no-archive', 'key'].includes(error.code)) return false
    throw error
  }
}

/** Returns null if the file cannot be read. */
export const readLabel = (path: string): Promise<string | null> =>
  readHead(path, HEAD_BYTES).then(findLabel, () => null)

export async function holdsKey(path: string): Promise<boolean> {
  const encrypted = readEncryptedName(path)
  if (encrypted !== null) return encrypted.holdsKeys
  return /"keys":(true|false)/.exec(await readHead(path, HEAD_BYTES))?.[1] === 'true'
}

/** Two backups of one second would have no order. */
async function findFreeStem({ folder, publicKey, uid }: Rotation): Promise<string> {
  for (;;) {
    const stem = newStem(publicKey, uid)
    if (!(await readdir(folder)).some((name) => name.startsWith(stem))) return stem
    await delay(1000 - (Date.now() % 1000))
  }
}

export const listBackups = ({ folder, publicKey, uid, only }: Rotation): Promise<Copy[]> =>
  list(folder, (name) => isOwn(name, publicKey, uid) && (only?.has(name) ?? true))

async function list(folder: string, isMeant: (name: string) => boolean): Promise<Copy[]> {
  const copies: Copy[] = []
  for (const name of (await readdir(folder)).filter(isMeant)) {
    // One command may prune the folder while another writes to it.
    const found = await ifThere(lstat(join(folder, name)))
    if (found?.isFile()) copies.push({ name, path: join(folder, name), bytes: found.size })
  }
  return copies
}

async function remove(copies: Copy[]): Promise<void> {
  for (const { path } of copies) await rm(path, { force: true })
}
