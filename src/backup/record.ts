/** Remembers a node's last backup, for `status`, `doctor` and the metrics. It is a file, because commands write it too. */
import { readFileSync } from 'node:fs'
import * as v from 'valibot'
import type { BackupResult, BackupStatus } from '../admin/index.js'
import { replaceFile } from '../base/durable-file.js'
import { messageOf } from '../base/thrown.js'
import { contractPaths } from '../config/index.js'
import { ArchiveError } from './errors.js'

const atMs = v.pipe(v.number(), v.minValue(0), v.maxValue(8.64e15))
const RECORD = v.object({
  last: v.nullable(
    v.object({ atMs, seq: v.number(), bytes: v.number(), path: v.string(), roomFor: v.optional(v.number()) })
  ),
  failure: v.nullable(v.object({ atMs, reason: v.string() }))
})

/** A record that cannot be read vouches for no backup. */
export function readBackupStatus(dir: string): BackupStatus {
  try {
    return v.parse(RECORD, JSON.parse(readFileSync(contractPaths(dir).lastBackup, 'utf8')))
  } catch {
    return { last: null, failure: null }
  }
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
    if (!isHarmless) await save({ ...readBackupStatus(dir), failure }).catch(() => {})
    throw error
  })
  const { seq, bytes, path, roomFor } = result
  await save({ last: { atMs: Date.now(), seq, bytes, path, roomFor }, failure: null }).catch((error: unknown) => {
    result.notes.push(`\`hp-p2p status\` will not show this backup: ${messageOf(error)}`)
  })
  return result
}
