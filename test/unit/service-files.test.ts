import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { fitBackupUnit, parseBackupUnit } from '../../src/cli/service/backups.js'
import { needs } from '../helpers/needs.js'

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
