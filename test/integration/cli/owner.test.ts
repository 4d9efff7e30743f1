import { spawn, spawnSync } from 'node:child_process'
import { chmod, chown, mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { needs, TRUE } from '../../helpers/needs.ts'
import { BIN, type CliResult, callCli, finishCli } from '../../unit/cli/run-cli.ts'

vi.setConfig({ testTimeout: 60_000, hookTimeout: 60_000 })

const SERVICE = 65_534
const OPERATOR = 65_533
const isRoot = process.getuid?.() === 0
const canOthersRun = isRoot && spawnSync(process.execPath, [BIN, '--version'], { uid: OPERATOR }).status === 0

let base: string
let dir: string

const listAll = async () => [dir, ...(await readdir(dir, { recursive: true })).map((name) => join(dir, name))]

/** Runs the program as another user. */
function runAs(uid: number, args: string[]): Promise<CliResult> {
  return finishCli(spawn(process.execPath, [BIN, ...args], { uid, gid: uid, stdio: 'pipe' }))
}

beforeEach(async () => {
  base = await mkdtemp(join(tmpdir(), 'hp-owner-'))
  await chmod(base, 0o755)
  dir = join(base, 'node')
  await callCli(['new', dir, '--binary', TRUE])
  if (isRoot) for (const path of await listAll()) await chown(path, SERVICE, SERVICE)
})

afterEach(async () => {
  await rm(base, { recursive: true, force: true })
})

describe(
  'an operator who is not the user of the node',
  needs('root, and a dist/ that other users may read', canOthersRun),
  () => {
    const commands = ['status', 'ledger ls', 'ledger verify', 'forget-votes']

    it.each(commands)('%s: says whose the directory is', async (command) => {
      const expected = { code: 3, out: '', err: expect.stringContaining(`${dir} belongs to user ${SERVICE}: `) }
      expect(await runAs(OPERATOR, [...command.split(' '), dir])).toEqual(expected)
      // As umask 027 makes it.
      await chmod(join(dir, 'cfg'), 0o750)
      expect(await runAs(OPERATOR, [...command.split(' '), dir])).toEqual(expected)
    })

    it.each([
      ['cfg/hp.cfg', `sudo chown ${SERVICE} `],
      ['hist/journal', `sudo chown -R ${SERVICE} `]
    ])('the user himself is told how to get %s back from root', async (name, remedy) => {
      const path = join(dir, name)
      await writeFile(path, '', { flag: 'a', mode: 0o600 })
      await chown(path, 0, 0)
      const { code, err } = await runAs(SERVICE, ['run', dir])
      expect([code, err]).toEqual([1, expect.stringContaining(remedy)])
      expect(err).toContain(path)
    })

    it('doctor names a file of the state that root has taken, until its remedy is followed', {
      timeout: 180_000
    }, async () => {
      const path = join(dir, 'state/data/db')
      await mkdir(join(dir, 'state/data'), { recursive: true })
      await chown(join(dir, 'state/data'), SERVICE, SERVICE)
      await writeFile(path, '', { mode: 0o644 })
      const { out } = await runAs(SERVICE, ['doctor', dir])
      expect(out).toContain(`${path} belongs to user 0`)
      expect(spawnSync('sh', ['-c', /`sudo (chown .*)`/.exec(out)?.[1] ?? 'false']).status).toBe(0)
      expect((await runAs(SERVICE, ['doctor', dir])).out).not.toContain('belongs to user')
    })

    it('run: says whose the directory is', async () => {
      const { code, err } = await runAs(OPERATOR, ['run', dir])
      expect([code, err]).toEqual([1, expect.stringContaining(`belongs to user ${SERVICE}: \`sudo -u '#${SERVICE}' `)])
    })

    it('the user himself may do it all', async () => {
      expect(await runAs(SERVICE, ['rekey', dir])).toMatchObject({ code: 0, err: '' })
      expect(await runAs(SERVICE, ['ledger', 'ls', dir])).toMatchObject({
        code: 1,
        err: expect.stringMatching(/no ledgers yet/)
      })
    })
  }
)
