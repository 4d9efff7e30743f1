/** Remembers a node's last backup, for `status`, `doctor` and the metrics. It is a file, because commands write it too. */
import { readFileSync, statSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { basename } from 'node:path'
import * as v from 'valibot'
import { replaceFile } from '../../base/util/durable-file.js'
import { messageOf } from '../../base/util/thrown.js'
import { contractPaths } from '../../engine/config/index.js'
import type { BackupResult, BackupStatus } from '../admin-api/index.js'
import { ArchiveError } from './errors.js'

const atMs = v.pipe(v.number(), v.minValue(0), v.maxValue(8.64e15))
const RECORD = v.object({
  last: v.nullable(
    v.object({ atMs, seq: v.number(), bytes: v.number(), path: v.string(), roomFor: v.optional(v.number()) })
  ),
  failure: v.nullable(v.object({ atMs, reason: v.string() }))
})

/** A failure that is recorded at most this long before that of the unit is the same one. */
const SAME_FAILURE_MS = 60_000

/** A record that cannot be read vouches for no backup. */
function readRecord(dir: string): BackupStatus {
  try {
    return v.parse(RECORD, JSON.parse(readFileSync(contractPaths(dir).lastBackup, 'utf8')))
  } catch {
    return { last: null, failure: null }
  }
}

/** Reads what cfg/hp-p2p-backup@.service leaves when it fails. On a full disk, that file is empty. */
function readUnitFailure(dir: string): BackupStatus['failure'] {
  const paths = contractPaths(dir)
  try {
    const result = /^[\w -]{1,40}/.exec(readFileSync(paths.failedBackup, 'utf8'))?.[0].trim() ?? 'no result'
    const log = `sudo journalctl -u hp-p2p-backup@${basename(paths.dir)}`
    const reason = `the nightly backup did not start, or did not finish (${result}): \`${log}\` says why`
    return { atMs: Math.trunc(statSync(paths.failedBackup).mtimeMs), reason }
  } catch {
    return null
  }
}

/** Returns the last backup that succeeded, and the last failure since. */
export function readBackupStatus(dir: string): BackupStatus {
  const { last, failure } = readRecord(dir)
  const ofUnit = readUnitFailure(dir)
  // hp-p2p's own record of a failure has the better reason.
  const knownMs = Math.max(last?.atMs ?? 0, failure === null ? 0 : failure.atMs + SAME_FAILURE_MS)
  return { last, failure: ofUnit !== null && ofUnit.atMs > knownMs ? ofUnit : failure }
}

/** Runs `backUp`, and records how it ended. An interruption or a name that is taken is no failure to warn of. */
export async function recordBackup(
  dir: string,
  backUp: () => Promise<BackupResult>,
  signal?: AbortSignal
): Promise<BackupResult> {
  // The node must be able to read what a command of root has written. Other users cannot enter hist/.
  const save = (status: BackupStatus) =>
    replaceFile(contractPaths(dir).lastBackup, JSON.stringify(status), { concurrent: true, mode: 0o644 })
  const result = await backUp().catch(async (error: unknown) => {
    const isHarmless = signal?.aborted || (error instanceof ArchiveError && ['exists', 'busy'].includes(error.code))
    const failure = { atMs: Date.now(), reason: messageOf(error) }
    if (!isHarmless) await save({ ...readRecord(dir), failure }).catch(() => {})
    throw error
  })
  const { seq, bytes, path, roomFor } = result
  await save({ last: { atMs: Date.now(), seq, bytes, path, roomFor }, failure: null }).catch((error: unknown) => {
    result.notes.push(`\`hp-p2p status\` will not show this backup: ${messageOf(error)}`)
  })
  // If the clock has been set back, that file would seem newer than this backup.
  await rm(contractPaths(dir).failedBackup, { force: true }).catch(() => {})
  return result
}
