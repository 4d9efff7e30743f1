/** What an operator is told about a node's backups. */

import { DAY_MS, describeSpan } from '../../base/util/duration.ts'
import { formatCount } from '../../base/util/format.ts'
import { ownServiceName } from '../../base/util/own-service.ts'
import type { BackupStatus, DoctorCheck } from '../admin-api/index.ts'
import { check, raise } from './check.ts'

/** The alerts HpBackupOld and HpBackupCopyOld have the same limit. */
const OLD_MS = 2 * DAY_MS
const OF_CONSOLE = "the console's backups do not count, because they lie in the node's directory, and are lost with it"

function adviseOnBackups(hasOne: boolean): string {
  const service = ownServiceName()
  if (service === undefined) return 'run `hp-p2p backup` each night, or let `hp-p2p service install` set that up'
  const unit = `hp-p2p-backup@${service}`
  const timer = hasOne ? `check the timer with \`systemctl status ${unit}.timer\`` : 'the timer makes one each night'
  return `${timer}; \`sudo systemctl start ${unit}\` makes one now`
}

const ago = (atMs: number): string => `${describeSpan(Date.now() - atMs)} ago`

export function examineBackups({ last, failure, hasConsoleBackups }: BackupStatus): DoctorCheck {
  const found =
    last === null ? 'no backup is recorded' : `the last backup succeeded ${ago(last.atMs)}, at ledger ${last.seq}`
  if (failure !== null) return raise('backup-failed', `${found}; one failed ${ago(failure.atMs)}: ${failure.reason}`)
  if (last === null || Date.now() - last.atMs > OLD_MS)
    return raise('no-backup', hasConsoleBackups ? `${found}; ${OF_CONSOLE}` : found, adviseOnBackups(last !== null))
  if (last.roomFor === undefined) return check('backup', 'ok', found)
  const room = `${found}, but its disk has room for only ${formatCount(last.roomFor, 'backup')}`
  return raise('backup-disk-small', room)
}

/** Says nothing while there is no backup to copy. */
export function examineCopies({ last: made, copy }: BackupStatus): DoctorCheck[] {
  const name = 'backup copy'
  if (copy === undefined) {
    const command = ownServiceName() === undefined ? 'hp-p2p backup' : 'sudo hp-p2p service install'
    const advice = `unless you copy the backups yourself, give \`${command}\` the option --restic, or --recipient and --copy-to`
    return made === null ? [] : [raise('no-backup-copy', 'no backup is recorded on another machine', advice)]
  }
  const { destination, last, failure } = copy
  const found =
    last === null
      ? 'no backup copy has arrived'
      : `the last backup copy arrived ${ago(last.atMs)}, with ledger ${last.seq}`
  if (failure !== null)
    return [
      raise('backup-copy-failed', `${found}; one to ${destination} failed ${ago(failure.atMs)}: ${failure.reason}`)
    ]
  if (last !== null && Date.now() - last.atMs <= OLD_MS) return [check(name, 'ok', `${found}, at ${destination}`)]
  const advice = `check the job that copies to ${destination}; if you have ended it on purpose, delete hist/last-copy`
  return [raise('backup-copy-old', found, advice)]
}
