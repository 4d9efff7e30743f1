/**
 * Copies a folder's encrypted backups to a destination, for `backup --copy-to`. The command does this, and not the
 * node, so that the destination's credentials never reach a process that serves the network. The invariants:
 * - A backup has arrived only when it has been read back from the destination, with the checksum in its name.
 * - Nothing is deleted, here or there, until all backups that the destination should keep have arrived. Only a full
 *   disk here is an exception: an old backup gives way, because an outage there must not end the backups here too.
 * - The destination keeps its own newest backups, whatever this machine has. So an empty folder here empties nothing.
 * - Only files with this node's names are deleted, and none that retention.ts spares.
 * - A copy never holds up the next backup, and leaves alone all that were written after its own.
 */
import { createReadStream } from 'node:fs'
import { open, readdir } from 'node:fs/promises'
import { basename, resolve } from 'node:path'
import { tryLock } from '../../base/system/file-lock.ts'
import { DAY_MS } from '../../base/util/duration.ts'
import { withOpen } from '../../base/util/files.ts'
import { formatCount } from '../../base/util/format.ts'
import { Mutex } from '../../base/util/mutex.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { contractPaths } from '../../config/index.ts'
import type { BackupResult } from '../admin-api/index.ts'
import { ArchiveError } from './errors.ts'
import { findLabel, HEAD_BYTES } from './label.ts'
import { fitsChecksum, isOwnEncrypted, readEncryptedName, sortByAge } from './names.ts'
import type { Destination } from './rclone.ts'
import { type CopyRecord, readBackupStatus, readCopyRecord, recordRoom, saveCopyRecord } from './record.ts'
import { askOnce, describeSpared, findSpared } from './retention.ts'
import { listBackups, pruneBackups, type Rotation, readLabel } from './rotation.ts'
import { findBackupKey } from './saved-settings.ts'
import { collect, StalledToolError } from './tool.ts'

/** A nightly job that does start, as under cron, has this long to write its own backup. */
const OVERDUE_MS = 3_600_000

/** Cold storage may hold thousands of backups, and refuses each slowly. */
const FAILED_READS_MAX = 3

/** Only a backup that can bring the node back is recorded, and so are only its copies. */
const counts = (made: BackupResult): boolean => !made.lacksKeys && !made.lacksProgram && !made.lacksFiles

export interface CopyOrder {
  folder: string
  keep: number
  open(signal: AbortSignal, note: (text: string) => void): Destination
}

export interface CopySteps extends Pick<Rotation, 'findLedger'> {
  /** Makes a backup in the folder, and deletes no older ones. */
  write(): Promise<BackupResult>
  /** Runs the work after that, and lets the operator interrupt it. */
  untilSignal<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T>
}

export interface CopiedBackup extends BackupResult {
  /** Where the backup has arrived. */
  copy: string
}

/**
 * @throws ArchiveError 'not-copied' if the backup was made, and has not arrived; 'busy'; whatever `write` throws
 */
export function backUpAndCopy(dir: string, order: CopyOrder, steps: CopySteps): Promise<CopiedBackup> {
  return withNewBackup(dir, order, steps, async (rotation, made) => {
    const destination = order.open(rotation.signal, (text) => made.notes.push(text))
    const copy = `${destination.name}${/[:/]$/.test(destination.name) ? '' : '/'}${basename(made.path)}`
    const surplus = await recordCopy(dir, destination.name, made, (record) =>
      new Copying(rotation, destination, made, record).copyAll(copy)
    )
    made.notes.push(...(await removeAll(destination, surplus, rotation.signal)))
    const pruned = await pruneBackups(rotation, made)
    await recordRoom(dir, pruned)
    return { ...pruned, copy }
  })
}

/** Makes a backup in the folder, and hands it to `send`, which may add to its notes. */
export async function withNewBackup(
  dir: string,
  { folder, keep }: Omit<CopyOrder, 'open'>,
  { write, findLedger, untilSignal }: CopySteps,
  send: (rotation: Rotation & { signal: AbortSignal }, made: BackupResult) => Promise<CopiedBackup>
): Promise<CopiedBackup> {
  const publicKey = await findBackupKey(dir)
  // `write` creates the folder, or explains what is wrong with it.
  const earlier = await readdir(folder).catch(() => [])
  const made = await write()
  const only = new Set([...earlier, basename(made.path)])
  const rotation = { folder: resolve(folder), nodeDir: dir, keep, publicKey, findLedger, only }
  const ifBusy = `${made.path} is written, but another backup is still being copied, so the next run will copy this one`
  const copy = () => untilSignal((signal) => send({ ...rotation, signal }, made))
  return await withCopyLock(dir, () => (counts(made) ? whileBackingUp(dir, write, copy) : copy()), ifBusy)
}

/** Neither systemd's timer nor a container's loop starts a backup while the last one runs, and a slow copy may take days. */
async function whileBackingUp<T>(dir: string, write: CopySteps['write'], copy: () => Promise<T>): Promise<T> {
  const writing = new Mutex()
  const isOverdue = () => Date.now() - (readBackupStatus(dir).last?.atMs ?? Date.now()) >= DAY_MS + OVERDUE_MS
  const timer = setInterval(() => {
    // A backup records its own failure, for `status`.
    void writing.run(() => (isOverdue() ? write() : null))
  }, OVERDUE_MS)
  try {
    return await copy()
  } finally {
    clearInterval(timer)
    await writing.settled()
  }
}

/** Saves for `status` what `copy` has entered in the record, and how it has ended. */
export async function recordCopy<T>(
  dir: string,
  destination: string,
  made: BackupResult,
  copy: (record: CopyRecord) => Promise<T>
): Promise<T> {
  const before = readCopyRecord(dir)
  const { verified = [], labels } = before?.destination === destination ? before : {}
  const record: CopyRecord = { destination, last: before?.last ?? null, failure: null, verified, labels }
  const save = async (next: CopyRecord) => (counts(made) ? await saveCopyRecord(dir, next) : undefined)
  const result = await copy(record).catch(async (error: unknown) => {
    await save({ ...record, failure: { atMs: Date.now(), reason: messageOf(error) } }).catch(() => {})
    throw new ArchiveError(
      'not-copied',
      `${made.path} is written, but the copy to ${destination} has failed, so the next run will retry it: ${messageOf(error)}`,
      { cause: error }
    )
  })
  await save(record).catch((error: unknown) => {
    made.notes.push(`\`hp-p2p status\` will not show this copy: ${messageOf(error)}`)
  })
  return result
}

/** Two commands could each delete the other's backup. @throws ArchiveError 'busy' */
export function withCopyLock<T>(
  dir: string,
  work: () => Promise<T>,
  ifBusy = 'another backup is being copied: try again when it has finished'
): Promise<T> {
  return withOpen(open(contractPaths(dir).copyLock, 'a', 0o644), async ({ fd }) => {
    if (!tryLock(fd, 'exclusive')) throw new ArchiveError('busy', ifBusy)
    return await work()
  })
}

class Copying {
  private readonly rotation: Rotation
  private readonly destination: Destination
  private readonly made: BackupResult
  private readonly record: CopyRecord
  readonly #newest: string
  #failedReads = 0

  constructor(rotation: Rotation, destination: Destination, made: BackupResult, record: CopyRecord) {
    this.rotation = rotation
    this.destination = destination
    this.made = made
    this.record = record
    this.#newest = basename(made.path)
  }

  /** Returns the names that the destination need not keep. */
  async copyAll(copy: string): Promise<string[]> {
    const { destination, rotation, made } = this
    const isOwn = ({ name }: { name: string }) => isOwnEncrypted(name, rotation.publicKey)
    const there = new Map((await destination.list()).filter(isOwn).map(({ name, bytes }) => [name, bytes]))
    const here = new Map((await listBackups(rotation)).filter(isOwn).map((each) => [each.name, each]))
    if (!here.has(this.#newest)) throw new Error('this command does not see that file where the node has written it')
    if (there.has(this.#newest))
      throw new Error('the destination has that file before it was sent, and so leads to the folder itself')
    this.record.verified = this.record.verified.filter((name) => there.has(name))
    const names = [...new Set([...there.keys(), ...here.keys()])].map((name) => ({ name }))
    const labels = Object.fromEntries(Object.entries(this.record.labels ?? {}).filter(([name]) => there.has(name)))
    this.record.labels = labels
    for (const { name, path } of here.values()) {
      // A file here may be damaged, so only the copy can show that there is no label.
      const label = labels[name] || (await readLabel(path))
      if (label || (label === '' && !there.has(name))) labels[name] = label
    }
    const labelOf = async (name: string) => {
      const label = labels[name] ?? (await this.#fetchLabel(name))
      if (label !== null) labels[name] = label
      return label
    }
    const [newest, outdated]: [string[], string[]] = [[], []]
    for (const { name } of sortByAge(names, this.#newest).reverse()) {
      const local = here.get(name)
      if (newest.length >= rotation.keep) outdated.push(name)
      else if (local === undefined || (await this.#bring(local, there.get(name)))) newest.push(name)
      if (name === this.#newest) this.record.last = { atMs: Date.now(), seq: made.seq, bytes: made.bytes, path: copy }
    }
    const hasKey = (name: string) => readEncryptedName(name)?.holdsKeys === true
    const inDoubt = new Set<string>()
    const isGood = askOnce(async (name) => {
      const local = here.get(name)
      const isSettled = local === undefined || newest.includes(name)
      if (!(await (isSettled ? this.#verify(name) : this.#bring(local, there.get(name))))) inDoubt.add(name)
      return !inDoubt.has(name)
    })
    const successor = { ...made, name: this.#newest, holdsKeys: hasKey(this.#newest) }
    const place = { findLedger: rotation.findLedger, holdsKey: hasKey, readLabel: labelOf, isGood }
    const spared = await findSpared(successor, newest.slice(1), outdated, place)
    made.notes.push(...describeSpared(spared, (name) => `${name} in ${destination.name}`))
    return outdated.filter((name) => there.has(name) && !spared.has(name) && !inDoubt.has(name)).reverse()
  }

  async #fetchLabel(name: string): Promise<string | null> {
    if (this.#failedReads >= FAILED_READS_MAX) return null
    try {
      return findLabel(await collect(this.destination.read(name, HEAD_BYTES)))
    } catch (error) {
      if (this.rotation.signal?.aborted || error instanceof StalledToolError) throw error
      this.#failedReads++
      return null
    }
  }

  /** An old backup may have moved to cold storage, so a failed read must not fail the copy. */
  async #verify(name: string): Promise<boolean> {
    const { destination, record } = this
    if (record.verified.includes(name)) return true
    const fits = await fitsChecksum(name, destination.read(name)).catch((error: unknown) => {
      if (this.rotation.signal?.aborted || error instanceof StalledToolError) throw error
      return false
    })
    if (fits) record.verified.push(name)
    else this.made.notes.push(`${name} does not read back from ${destination.name}: check that storage`)
    return fits
  }

  /** Returns whether the destination has this backup now. One that is damaged here must not hold up all later ones. */
  async #bring(local: { name: string; path: string; bytes: number }, bytesThere: number | undefined): Promise<boolean> {
    const { name, path, bytes } = local
    const { verified } = this.record
    if (bytesThere === bytes && verified.includes(name)) return true
    const hasArrived = () => fitsChecksum(name, this.destination.read(name))
    if (bytesThere === undefined || !(await hasArrived())) {
      if (!(await fitsChecksum(name, createReadStream(path, { signal: this.rotation.signal })))) {
        if (name === this.#newest) throw new Error('that file has changed since: check its disk for faults')
        this.made.notes.push(`${path} is damaged, and is not copied: check that disk for faults`)
        return false
      }
      await this.destination.put(path, name)
      if (!(await hasArrived())) throw new Error(`${name} does not read back from there as it was sent`)
    }
    if (!verified.includes(name)) verified.push(name)
    return true
  }
}

/** Returns notes. A destination may refuse on purpose, so that nobody who breaks into the node can delete its backups. */
async function removeAll(destination: Destination, names: string[], signal: AbortSignal): Promise<string[]> {
  for (const [done, name] of names.entries()) {
    try {
      await destination.remove(name)
    } catch (error) {
      signal.throwIfAborted()
      return [`${destination.name} still has ${formatCount(names.length - done, 'older backup')}: ${messageOf(error)}`]
    }
  }
  return []
}
