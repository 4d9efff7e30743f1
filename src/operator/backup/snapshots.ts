/**
 * Moves a folder's backups into a deduplicating repository, for `backup --restic`. The folder keeps the newest backup,
 * and those that have not arrived. restic's own `--keep-last` would count any snapshot, so retention is decided here:
 * - Only a complete file that has passed its checksum is sent.
 * - A snapshot counts only once it has been read back with that file's SHA-256.
 * - A backup is deleted, here or there, only if it has such a snapshot besides, or `keep` newer backups have one.
 * - A backup that retention.ts spares stays. A failure to send deletes no older backup.
 */
import { createReadStream } from 'node:fs'
import { rm } from 'node:fs/promises'
import { basename } from 'node:path'
import { messageOf } from '../../base/util/thrown.ts'
import type { BackupResult } from '../admin-api/index.ts'
import { type CopiedBackup, type CopyOrder, type CopySteps, recordCopy, withNewBackup } from './copies.ts'
import { readEncryptedName, sha256Of, sortByAge } from './names.ts'
import { type CopyRecord, recordRoom } from './record.ts'
import { askOnce, describeSpared, findSpared } from './retention.ts'
import { holdsKey, isWhole, listBackups, measureDiskRatio, type Rotation, readLabel } from './rotation.ts'
import { StalledToolError } from './tool.ts'

export interface Snapshot {
  id: string
  /** The name that the backup has in the folder. */
  name: string
  sha256: string
  holdsKeys: boolean
  /** See label.ts. */
  label?: string | undefined
}

export interface Repository {
  /** It has no credentials, so it may be shown and recorded. */
  name: string
  /** Lists only the snapshots that `put` has made for this node. */
  list(): Promise<Snapshot[]>
  /** Returns the new snapshot's id. */
  put(path: string, facts: Omit<Snapshot, 'id'>): Promise<string>
  /** Reads the whole snapshot, and returns its SHA-256. */
  hash(id: string): Promise<string>
  /** @param options.prunes also frees their space */
  remove(ids: string[], options: { prunes: boolean }): Promise<void>
}

type Order = Omit<CopyOrder, 'open'> & { open(rotation: Rotation): Promise<Repository> }

const CHECK = 'check the repository with `restic check --read-data`'

/** @throws ArchiveError 'not-copied' if the backup was made, and has not arrived; 'busy'; whatever `write` throws */
export function backUpToRepository(dir: string, order: Order, steps: CopySteps): Promise<CopiedBackup> {
  return withNewBackup(dir, order, steps, async (rotation, made) => {
    const repository = await order.open(rotation)
    const { copy, ids, paths } = await recordCopy(dir, repository.name, made, (record) =>
      new Sending(rotation, repository, made, record).run()
    )
    await recordRoom(dir, { ...made, diskRatio: await measureDiskRatio(rotation, made, paths) })
    for (const path of paths) await rm(path, { force: true })
    // An append-only repository refuses this on purpose.
    if (ids.length > 0)
      await repository.remove(ids, { prunes: true }).catch((error: unknown) => {
        rotation.signal?.throwIfAborted()
        made.notes.push(`older snapshots still take space in ${repository.name}: ${messageOf(error)}`)
      })
    return { ...made, copy }
  })
}

class Sending {
  private readonly rotation: Rotation
  private readonly repository: Repository
  private readonly made: BackupResult
  private readonly record: CopyRecord

  constructor(rotation: Rotation, repository: Repository, made: BackupResult, record: CopyRecord) {
    this.rotation = rotation
    this.repository = repository
    this.made = made
    this.record = record
  }

  /** Returns where the new backup has arrived, and the snapshots and files that are no longer needed. */
  async run(): Promise<{ copy: string; ids: string[]; paths: string[] }> {
    const { rotation, repository, made, record } = this
    const newest = basename(made.path)
    const there = await repository.list()
    const here = new Map((await listBackups(rotation)).map(({ name, path }) => [name, path]))
    record.verified = record.verified.filter((id) => there.some((each) => each.id === id))
    const first = await this.#send(here.get(newest))
    if (first === undefined) throw new Error('this command does not see that file as the node has written it')
    const copy = `${repository.name}, snapshot ${first.id}`
    record.last = { atMs: Date.now(), seq: made.seq, bytes: made.bytes, path: copy }

    const names = [...new Set([...there.map(({ name }) => name), ...here.keys()])].filter((name) => name !== newest)
    const snapshotsOf = (name: string) => there.filter((each) => each.name === name)
    /** Null for a backup that is needed and has no good snapshot. All that there is of it stays. */
    const good = new Map<string, Snapshot | null>()
    const isGood = askOnce(async (name) => {
      good.set(name, (await this.#findGood(snapshotsOf(name))) ?? (await this.#send(here.get(name))) ?? null)
      return good.get(name) !== null
    })
    const hasKey = (name: string) =>
      snapshotsOf(name).some((each) => each.holdsKeys) || (here.has(name) && holdsKey(here.get(name) as string))
    const labelOf = async (name: string) =>
      snapshotsOf(name).find(({ label }) => label)?.label ?? (here.has(name) ? readLabel(here.get(name) as string) : '')
    const [kept, outdated]: [string[], string[]] = [[], []]
    for (const { name } of sortByAge(names.map((name) => ({ name }))).reverse()) {
      if (kept.length + 1 >= rotation.keep) outdated.push(name)
      else if (await isGood(name)) kept.push(name)
    }
    const successor = { ...made, name: newest, holdsKeys: first.holdsKeys }
    const place = { findLedger: rotation.findLedger, holdsKey: hasKey, readLabel: labelOf, isGood }
    const spared = await findSpared(successor, kept, outdated, place)
    made.notes.push(...describeSpared(spared, (name) => (good.get(name) ? `snapshot ${good.get(name)?.id}` : name)))

    const staying = new Set([...kept, ...spared.keys()].map((name) => good.get(name)))
    const settled = names.filter((name) => (spared.has(name) ? good.get(name) : good.get(name) !== null))
    const ids = settled.flatMap(snapshotsOf).flatMap((each) => (staying.has(each) ? [] : each.id))
    return { copy, ids, paths: settled.flatMap((name) => here.get(name) ?? []) }
  }

  async #findGood(snapshots: Snapshot[]): Promise<Snapshot | undefined> {
    for (const snapshot of snapshots) {
      const fault = await this.#findFault(snapshot)
      if (fault === null) return snapshot
      this.made.notes.push(`snapshot ${snapshot.id} does not count as a backup (${fault}): ${CHECK}`)
    }
    return undefined
  }

  async #findFault({ id, sha256 }: Snapshot): Promise<string | null> {
    if (this.record.verified.includes(id)) return null
    try {
      if ((await this.repository.hash(id)) !== sha256) return 'its content differs'
    } catch (error) {
      this.rotation.signal?.throwIfAborted()
      // That says nothing about this snapshot, and each further one would stall as long.
      if (error instanceof StalledToolError) throw error
      return messageOf(error)
    }
    this.record.verified.push(id)
    return null
  }

  /** Skips a file that is damaged, or encrypted and so would not deduplicate. */
  async #send(path: string | undefined): Promise<Snapshot | undefined> {
    if (path === undefined || readEncryptedName(path) !== null) return undefined
    const { signal } = this.rotation
    // In this order, damage at any moment fails either the file's own check or the read-back.
    const sha256 = await sha256Of(createReadStream(path, { signal }))
    if (!(await isWhole(path, signal))) {
      this.made.notes.push(`${path} is damaged, and is not copied: check that disk for faults`)
      return undefined
    }
    const label = await readLabel(path)
    if (label === null) throw new Error(`${path} cannot be read`)
    const facts = { name: basename(path), sha256, holdsKeys: await holdsKey(path), label }
    const snapshot = { ...facts, id: await this.repository.put(path, facts) }
    const fault = await this.#findFault(snapshot)
    if (fault === null) return snapshot
    // A restore from `latest` must not get this one. If it cannot be removed, it still never counts.
    await this.repository.remove([snapshot.id], { prunes: false }).catch(() => {})
    throw new Error(`${facts.name} does not read back from there (${fault}): ${CHECK}`)
  }
}
