/**
 * Makes the backups that an operator asks for in the console. One may outlast any request, so it runs in the background.
 * They lie in the node's own directory, and guard against a bad deploy. Nobody knows when its damage will be noticed, so
 * the last backup from before each deploy is left out of the rotation.
 */

import { join } from 'node:path'
import { listIfThere } from '../../base/util/files.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { withoutUndone } from '../../governance/deploy/history.ts'
import type { AdminSource, BackupResult } from '../admin-api/index.ts'
import { parseLabel } from '../backup/label.ts'
import { describeSpared } from '../backup/retention.ts'
import { readLabel } from '../backup/rotation.ts'
import type { BackupProgress, ConsoleBackups } from '../web-console/index.ts'

const KEPT = 3

export async function backUpInto(
  folder: string,
  admin: Pick<AdminSource, 'backup' | 'deployments'>,
  signal: AbortSignal
): Promise<BackupResult> {
  const names = (await listIfThere(folder)).filter((name) => name.endsWith('.hpb')).sort()
  const labels = await Promise.all(names.map((name) => readLabel(join(folder, name))))
  const tips = labels.map((label) => parseLabel(label ?? '')?.at(-1)?.last ?? Infinity)
  const spared = new Map<string, string>()
  for (const { seq } of withoutUndone((await admin.deployments()).deployments)) {
    const name = names[tips.findLastIndex((tip) => tip < seq)]
    if (name !== undefined && !spared.has(name))
      spared.set(
        name,
        `it is the last from before the deploy at ledger ${seq}: it stays until you delete it, or a time limit in "history" erases it`
      )
  }
  const only = new Set(names.filter((name) => !spared.has(name)))
  const made = await admin.backup({ path: folder, keep: KEPT, only }, signal)
  return { ...made, notes: [...made.notes, ...describeSpared(spared, (name) => join(folder, name))] }
}

export function createConsoleBackups(backUp: () => Promise<BackupResult>): ConsoleBackups {
  let progress: BackupProgress = { state: 'none' }
  async function run(): Promise<void> {
    progress = { state: 'running' }
    try {
      progress = { state: 'done', result: await backUp() }
    } catch (error) {
      progress = { state: 'failed', reason: messageOf(error) }
    }
  }
  return {
    progress: () => progress,
    start() {
      if (progress.state !== 'running') void run()
      return progress
    }
  }
}
