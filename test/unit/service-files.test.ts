import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { findCommented, findResticLack, fitBackupUnit, parseBackupUnit } from '../../src/cli/service/backups.ts'
import { readBackupStatus } from '../../src/operator/backup/record.ts'
import { NEEDS_LINUX, needs } from '../helpers/needs.ts'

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

describe.for(['kubernetes/base/statefulset', 'container/validators/backups'])(
  'the backups of %s',
  NEEDS_LINUX,
  (name) => {
    /** Runs the job's loop once, with a `backup` that prints its arguments and ends with `code`. */
    function runJob(hours: number, code = 0) {
      const folder = mkdtempSync(join(tmpdir(), 'hp-backups-'))
      onTestFinished(() => rmSync(folder, { recursive: true }))
      mkdirSync(join(folder, 'hist'))
      const time = new Date(Date.now() + hours * 3_600_000)
      writeFileSync(join(folder, '.tried'), '')
      utimesSync(join(folder, '.tried'), time, time)
      const loop = /while true; do.*?done/s.exec(readFileSync(`cfg/${name}.yaml`, 'utf8'))?.[0] ?? ''
      const commands = `hp-p2p() { echo "$@"; [ $1 = health ] || return ${code}; }; sleep() { exit; }`
      const script = `${commands}; ${loop.replaceAll('/backups', '.').replaceAll('$$', '$')}`
      const env = { PATH: process.env.PATH, HP_P2P_DIR: folder, KEEP: '14', RESTIC_REPOSITORY: '/repository' }
      const { stdout } = spawnSync('bash', ['-c', script], { cwd: folder, env, encoding: 'utf8' })
      return { stdout, failure: readBackupStatus(folder).failure }
    }

    it.for([
      [-25, true],
      [-23, false],
      [0.1, false],
      [24 * 365, true]
    ] as const)('are due after a try that is dated %d hours from now: %s', ([hours, isDue]) => {
      expect(runJob(hours)).toEqual({ stdout: isDue ? 'backup . --keep 14 --restic\n' : '', failure: null })
    })

    it('show in the status when a mistyped setting keeps them from starting', () => {
      expect(runJob(-25, 2).failure?.reason).toMatch(/exit-code 2.*the log of the backups' container/)
    })
  }
)

it("the backup's unit remembers restic, and reads the file that the manual names", () => {
  const settings = { recipients: [], copyTo: null, restic: true }
  const unit = fitBackupUnit(readFileSync('cfg/hp-p2p-backup@.service', 'utf8'), settings)
  expect(parseBackupUnit(unit)).toEqual(settings)
  const path = /^EnvironmentFile=-(.*restic.*)$/m.exec(unit)?.[1]
  const manual = readFileSync('docs/recovery.md', 'utf8')
  expect(manual).toContain(`sudoedit ${path}\n`)
  // With any other parser, the repository could get another password than the service uses.
  expect(manual).toContain(`-p EnvironmentFile=${path} restic`)
  expect(manual).not.toContain(`. ${path}`)
})

it('finds the comments that systemd takes for part of a value', () => {
  const text = `# A=1 # no\nB=x # yes\r\nC="x" # yes\nD='x # no'\nE=x#no\nF= "x\\" # no"\n # no`
  expect(findCommented(text)).toEqual(['B', 'C'])
})

it.each([
  ['RESTIC_REPOSITORY=/a\r\nRESTIC_PASSWORD_FILE=/b\r\n', /^null$/],
  ['RESTIC_PASSWORD=\nRESTIC_REPOSITORY=/a', /must set RESTIC_PASSWORD$/],
  ['export RESTIC_REPOSITORY=/a', /"export"/],
  ['\ufeffRESTIC_REPOSITORY=/a', /byte order mark/]
])('says what systemd would miss in the settings %j', (text, lack) => {
  expect(String(findResticLack(text))).toMatch(lack)
})

it("systemd understands the backup's units", NEEDS_SYSTEMD, () => {
  const { status, stderr } = analyze('verify', '--man=no', 'cfg/hp-p2p-backup@.timer', 'cfg/hp-p2p-backup@.service')
  expect([status, stderr.match(/hp-p2p-backup.*/g)]).toEqual([0, null])
})

it("the backup's unit remembers its recipients and its destination, and has no credentials without one", () => {
  const shipped = readFileSync('cfg/hp-p2p-backup@.service', 'utf8')
  const settings = { recipients: ['age1a', 'age1b'], copyTo: 'offsite:bucket/shop', restic: false }
  expect(parseBackupUnit(fitBackupUnit(shipped, settings))).toEqual(settings)
  expect(fitBackupUnit(shipped, settings)).toMatch(/^ExecStart=\/usr\/bin\/env RCLONE_CONFIG=\S+ hp-p2p backup /m)
  expect(fitBackupUnit(shipped, parseBackupUnit(shipped))).toBe(shipped)
})
