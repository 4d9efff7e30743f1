import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { fitBackupUnit, parseBackupUnit } from '../../src/cli/service/backups.js'
import { NEEDS_LINUX, needs } from '../helpers/needs.js'

const analyze = (...args: string[]) => spawnSync('systemd-analyze', args, { encoding: 'utf8' })
const NEEDS_SYSTEMD = needs('systemd-analyze 250 or later', analyze('--help').stdout?.includes('--offline') === true)

it('the systemd unit has an exposure of at most 4', NEEDS_SYSTEMD, () => {
  const { status, stdout, stderr } = analyze('security', '--offline=true', '--threshold=40', 'cfg/hp-p2p@.service')
  expect(status, stdout + stderr).toBe(0)
})

it('the unit reads the optional file in which the manual puts the proxy', () => {
  const path = /^EnvironmentFile=-(.+)$/m.exec(readFileSync('cfg/hp-p2p@.service', 'utf8'))?.[1]
  expect(readFileSync('docs/reference/proxy.md', 'utf8')).toContain(`sudoedit ${path}\n`)
})

it("the image's build sees every source of the package", () => {
  const { files }: { files: string[] } = JSON.parse(readFileSync('package.json', 'utf8'))
  const sources = files.filter((path) => !/^(!|dist\b)/.test(path)).map((path) => `!${path.split('/')[0]}`)
  expect(readFileSync('.dockerignore', 'utf8').split('\n')).toEqual(expect.arrayContaining(sources))
})

it("the image's build sees no folder in which operators keep invitations, credentials and backups", () => {
  const lines = readFileSync('.dockerignore', 'utf8').split('\n')
  // The last line that matches a path decides.
  const last = lines.slice(lines.findLastIndex((line) => line.startsWith('!')))
  expect(last).toEqual(expect.arrayContaining(['cfg/container', 'cfg/kubernetes']))
})

it.for([
  [-25, true],
  [-23, false],
  [0.1, false],
  [24 * 365, true]
] as const)("a pod's last try, dated %d hours from now, makes a backup due: %s", NEEDS_LINUX, ([hours, isDue]) => {
  const folder = mkdtempSync(join(tmpdir(), 'hp-backups-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const time = new Date(Date.now() + hours * 3_600_000)
  writeFileSync(join(folder, '.tried'), '')
  utimesSync(join(folder, '.tried'), time, time)
  const loop = /while true; do.*?done/s.exec(readFileSync('cfg/kubernetes/base/statefulset.yaml', 'utf8'))?.[0] ?? ''
  const script = `hp-p2p() { echo "$1"; }; sleep() { exit; }; ${loop.replaceAll('/backups', folder)}`
  expect(spawnSync('bash', ['-c', script], { encoding: 'utf8' }).stdout).toBe(isDue ? 'backup\n' : '')
})

it("systemd understands the backup's units", NEEDS_SYSTEMD, () => {
  const { status, stderr } = analyze('verify', '--man=no', 'cfg/hp-p2p-backup@.timer', 'cfg/hp-p2p-backup@.service')
  expect([status, stderr.match(/hp-p2p-backup.*/g)]).toEqual([0, null])
})

it("the backup's unit remembers its recipients and its destination, and has no credentials without one", () => {
  const shipped = readFileSync('cfg/hp-p2p-backup@.service', 'utf8')
  const settings = { recipients: ['age1a', 'age1b'], copyTo: 'offsite:bucket/shop' }
  expect(parseBackupUnit(fitBackupUnit(shipped, settings))).toEqual(settings)
  expect(fitBackupUnit(shipped, settings)).toMatch(/^ExecStart=\/usr\/bin\/env RCLONE_CONFIG=\S+ hp-p2p backup /m)
  expect(fitBackupUnit(shipped, parseBackupUnit(shipped))).toBe(shipped)
})
