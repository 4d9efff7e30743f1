import { spawn, spawnSync } from 'node:child_process'
import { chmod, chown, lstat, mkdir, mkdtemp, readdir, rename, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { acquireNodeLock } from '../../../src/system/directory-lock.js'
import { needs, TRUE } from '../../helpers/needs.js'
import { BIN, type CliResult, callCli, finishCli, runCli } from '../../unit/cli/run-cli.js'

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

describe('root, on the stopped node of another user', needs('root, to become another user', isRoot), () => {
  it.each(['run', 'doctor', 'ledger ls', 'ledger verify', 'id', 'rekey', 'forget-votes'])(
    '%s leaves nothing that this user could not open, and names him',
    async (command) => {
      await mkdir(join(dir, 'hist', 'ledgers'))
      await chown(join(dir, 'hist', 'ledgers'), SERVICE, SERVICE)
      // As a release of another layout leaves it: what is missing is not made by root either.
      await rm(join(dir, 'log'), { recursive: true })
      const { code, out, err } = await runCli([...command.split(' '), dir])
      expect(code).toBe(command === 'doctor' ? 1 : 3)
      expect(out + err).toContain(`${dir} belongs to user ${SERVICE}: \`sudo -u '#${SERVICE}' hp-p2p ...\``)
      for (const path of await listAll()) expect([path, (await lstat(path)).uid]).toEqual([path, SERVICE])
    }
  )

  it('devnet leaves a network of this user as it is', async () => {
    const net = join(base, 'net')
    const record = { nodes: 1, basePort: 20_000, contract: 'own', description: '', sample: [] }
    await mkdir(net)
    await rename(dir, join(net, 'node1'))
    await writeFile(join(net, 'devnet.json'), JSON.stringify(record))
    dir = join(net, 'node1')
    const { code, err } = await runCli(['devnet', '--dir', net, '--base-port', '20010'])
    expect([code, err]).toEqual([3, expect.stringContaining(`${dir} belongs to user ${SERVICE}: `)])
    for (const path of await listAll()) expect([path, (await lstat(path)).uid]).toEqual([path, SERVICE])
  })

  it('what root has run before is root\u2019s, as in a container whose directory is another\u2019s', async () => {
    await writeFile(join(dir, 'hist', 'journal'), '')
    expect(await runCli(['ledger', 'ls', dir])).toMatchObject({ code: 1, err: expect.stringMatching(/no ledgers yet/) })
    await (await acquireNodeLock(dir)).release()
  })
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
