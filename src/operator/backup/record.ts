/**
 * Remembers a node's last backup and its last copy elsewhere, for `status`, `doctor` and the metrics. These are files,
 * because commands write them too.
 */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { basename } from 'node:path'
import * as v from 'valibot'
import { replaceFile } from '../../base/util/durable-file.ts'
import { isAbsence } from '../../base/util/files.ts'
import { messageOf, orElse } from '../../base/util/thrown.ts'
import { contractPaths } from '../../config/index.ts'
import type { BackupResult, BackupStatus } from '../admin-api/index.ts'
import { ArchiveError } from './errors.ts'

/** A backup holds no more private files, folders and links, because it lists them in memory. */
export const PRIVATE_ENTRIES_MAX = 200_000

const measure = v.optional(v.number())
const atMs = v.pipe(v.number(), v.minValue(0), v.maxValue(8.64e15))
const SUCCESS = { atMs, seq: v.number(), bytes: v.number(), path: v.string() }
const FAILURE = v.nullable(v.object({ atMs, reason: v.string() }))
const RECORD = v.object({
  last: v.nullable(v.object({ ...SUCCESS, roomFor: measure, diskRatio: measure, privateEntries: measure })),
  failure: FAILURE
})
const COPY_RECORD = v.object({
  destination: v.string(),
  last: v.nullable(v.object(SUCCESS)),
  failure: FAILURE,
  /** The names of the files, or the ids of the snapshots, that have been read back from the destination. */
  verified: v.array(v.string()),
  /** The labels of the files there, by name, because cold storage cannot be read. Release 0.10 wrote none. */
  labels: v.optional(v.record(v.string(), v.string()))
})

export type CopyRecord = v.InferOutput<typeof COPY_RECORD>

/** A failure that is recorded at most this long before that of the unit is the same one. */
const SAME_FAILURE_MS = 60_000

/** A record that cannot be read vouches for no backup. */
function readRecord(dir: string): BackupStatus {
  const read = () => v.parse(RECORD, JSON.parse(readFileSync(contractPaths(dir).lastBackup, 'utf8')))
  return orElse(read, { last: null, failure: null })
}

/** The node must be able to read what a command of root has written. Other users cannot enter hist/. */
const writeRecord = (path: string, record: BackupStatus | CopyRecord): Promise<void> =>
  replaceFile(path, JSON.stringify(record), { concurrent: true, mode: 0o644 })

/** Returns null if no copy was ever tried. */
export function readCopyRecord(dir: string): CopyRecord | null {
  const path = contractPaths(dir).lastCopy
  try {
    return v.parse(COPY_RECORD, JSON.parse(readFileSync(path, 'utf8')))
  } catch (error) {
    if (isAbsence(error)) return null
    const failure = { atMs: Date.now(), reason: `${path} cannot be read, and the next copy replaces it` }
    return { destination: 'an unknown place', last: null, failure, verified: [] }
  }
}

export const saveCopyRecord = (dir: string, record: CopyRecord): Promise<void> =>
  writeRecord(contractPaths(dir).lastCopy, record)

/** Adds what a later pruning has found to the record of that backup. */
export async function recordRoom(dir: string, { path, roomFor, diskRatio }: BackupResult): Promise<void> {
  const { last, failure } = readRecord(dir)
  if (last?.path === path)
    await writeRecord(contractPaths(dir).lastBackup, {
      last: { ...last, roomFor: roomFor ?? last.roomFor, diskRatio },
      failure
    }).catch(() => {})
}

/** Reads what cfg/hp-p2p-backup@.service or a container's job leaves when it fails. On a full disk, that file is empty. */
function readUnitFailure(dir: string): BackupStatus['failure'] {
  const paths = contractPaths(dir)
  try {
    const result = /^[\w -]{1,40}/.exec(readFileSync(paths.failedBackup, 'utf8'))?.[0].trim() ?? 'no result'
    const log = result.startsWith('container')
      ? "the log of the backups' container"
      : `\`sudo journalctl -u hp-p2p-backup@${basename(paths.dir)}\``
    const reason = `the nightly backup did not start, or did not finish (${result}): ${log} says why`
    return { atMs: Math.trunc(statSync(paths.failedBackup).mtimeMs), reason }
  } catch {
    return null
  }
}

/** Returns the last backup that succeeded, the last failure since, and the same of the copies. */
export function readBackupStatus(dir: string): BackupStatus {
  const { last, failure } = readRecord(dir)
  const copy = readCopyRecord(dir)
  const ofUnit = readUnitFailure(dir)
  // hp-p2p's own record of a failure has the better reason.
  const failuresMs = [failure, copy?.failure].map((each) => (each ? each.atMs + SAME_FAILURE_MS : 0))
  const knownMs = Math.max(last?.atMs ?? 0, ...failuresMs)
  const ofConsole = orElse(() => readdirSync(contractPaths(dir).backups), []).length > 0 && {
    hasConsoleBackups: true as const
  }
  const status = { last, failure: ofUnit !== null && ofUnit.atMs > knownMs ? ofUnit : failure, ...ofConsole }
  return copy === null
    ? status
    : { ...status, copy: { destination: copy.destination, last: copy.last, failure: copy.failure } }
}

/** Runs `backUp`, and records how it ended. An interruption or a name that is taken is no failure to warn of. */
export async function recordBackup(
  dir: string,
  backUp: () => Promise<BackupResult>,
  signal?: AbortSignal
): Promise<BackupResult> {
  const save = (status: BackupStatus) => writeRecord(contractPaths(dir).lastBackup, status)
  const result = await backUp().catch(async (error: unknown) => {
    const isHarmless = signal?.aborted || (error instanceof ArchiveError && ['exists', 'busy'].includes(error.code))
    const failure = { atMs: Date.now(), reason: messageOf(error) }
    if (!isHarmless) await save({ ...readRecord(dir), failure }).catch(() => {})
    throw error
  })
  if (result.lacksProgram || result.lacksFiles) {
    const lack = result.lacksProgram ? 'may lack the program' : `lacks ${result.lacksFiles}`
    const failure = { atMs: Date.now(), reason: `${result.path} ${lack}, and so does not count` }
    await save({ ...readRecord(dir), failure }).catch(() => {})
    return result
  }
  const { seq, bytes, path, roomFor, diskRatio, privateEntries } = result
  await save({ last: { atMs: Date.now(), seq, bytes, path, roomFor, diskRatio, privateEntries }, failure: null }).catch(
    (error: unknown) => {
      result.notes.push(`\`hp-p2p status\` will not show this backup: ${messageOf(error)}`)
    }
  )
  // If the clock has been set back, that file would seem newer than this backup.
  await rm(contractPaths(dir).failedBackup, { force: true }).catch(() => {})
  return result
}
