import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, utimesSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { contractPaths } from '../../../../src/config/index.ts'
import type { BackupResult } from '../../../../src/operator/admin-api/index.ts'
import { readBackupStatus, recordBackup } from '../../../../src/operator/backup/record.ts'
import { examineBackups, examineCopies } from '../../../../src/operator/diagnosis/backups.ts'
import { makeDir } from '../../contract/helpers.ts'

const UNIT = readFileSync('cfg/hp-p2p-backup@.service', 'utf8')
const RESULT = { seq: 7, bytes: 1, path: 'a.hpb' } as BackupResult

function makeService() {
  const root = makeDir()
  const dir = join(root, 'hp-p2p/shop')
  mkdirSync(contractPaths(dir).hist, { recursive: true })
  /** Runs the unit's last command, as systemd would. */
  const endUnit = (SERVICE_RESULT: string, EXIT_STATUS: string) => {
    const script = /^ExecStopPost=\/bin\/sh -c '(.*)'$/m.exec(UNIT)?.[1] ?? ''
    const expanded = script.replaceAll('$$', '$').replace('%S', '.').replace('%i', 'shop')
    execFileSync('/bin/sh', ['-c', expanded], { cwd: root, env: { SERVICE_RESULT, EXIT_STATUS } })
  }
  return { dir, endUnit }
}

it('a nightly backup that never started has failed, until a later one succeeds', async () => {
  const { dir, endUnit } = makeService()
  endUnit('success', '0')
  expect(readBackupStatus(dir).failure).toBeNull()
  endUnit('exit-code', '126')
  expect(readBackupStatus(dir).failure?.reason).toMatch(/exit-code 126.*journalctl -u hp-p2p-backup@shop/)
  // The clock was wrong that night.
  utimesSync(contractPaths(dir).failedBackup, 4e9, 4e9)
  await recordBackup(dir, async () => RESULT)
  expect(readBackupStatus(dir)).toMatchObject({ last: { seq: 7 }, failure: null })
})

it('a failure keeps the reason that hp-p2p has recorded, but not for the next night', async () => {
  const { dir, endUnit } = makeService()
  await expect(recordBackup(dir, () => Promise.reject(new Error('no room')))).rejects.toThrow()
  endUnit('exit-code', '1')
  expect(readBackupStatus(dir).failure?.reason).toBe('no room')
  const nextNight = new Date(Date.now() + 86_400_000)
  utimesSync(contractPaths(dir).failedBackup, nextNight, nextNight)
  expect(readBackupStatus(dir).failure?.reason).toContain('did not start')
})

it('a failed copy is a warning of `status`, and a node without backups has none', () => {
  const none = { last: null, failure: null }
  const copy = { destination: 'offsite:a', last: null, failure: { atMs: Date.now(), reason: 'no route' } }
  expect(examineCopies(none)).toEqual([])
  expect(examineCopies({ ...none, copy })).toMatchObject([
    { state: 'warning', breaks: ['backups'], found: expect.stringMatching(/to offsite:a failed.*no route/) }
  ])
})

it('a service is not advised to set up the backups that it has', () => {
  const advise = () => examineBackups({ last: null, failure: null }).advice
  expect(advise()).toContain('run `hp-p2p backup` each night')
  vi.stubEnv('HP_P2P_SERVICE', 'shop')
  onTestFinished(() => void vi.unstubAllEnvs())
  expect(advise()).toBe('the timer makes one each night; `sudo systemctl start hp-p2p-backup@shop` makes one now')
})
