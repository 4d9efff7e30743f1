/** A backup of 24 MB, a node whose disk has 10 MB free, and a TMPDIR of 4 MB. Only the target's disk has room. */
import { type ChildProcess, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { generateIdentity, identityToRecipient } from 'age-encryption'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { readBackupStatus } from '../../../src/operator/backup/record.ts'
import { findFreePort } from '../../helpers/ports.ts'
import { BUILD, giveTo, NEEDS_USERS, STRANGER } from '../../helpers/shared-machine.ts'
import { fillDisk, mountSmallDisk, releaseDisk } from '../../helpers/small-disk.ts'
import { waitUntil } from '../../helpers/wait.ts'
import { finishCli } from '../../unit/cli/run-cli.ts'

const MB = 1024 * 1024
const DISKS = { disk: 64, tmp: 4, small: 64 }

describe('commands that handle backups', { ...NEEDS_USERS, timeout: 300_000 }, () => {
  let base: string
  let node: ChildProcess
  const children = new Set<ChildProcess>()
  const at = (...names: string[]) => join(base, ...names)
  const list = (name: string) => fs.readdirSync(at(name)).sort()

  function start(script: string, uid = STRANGER): ChildProcess {
    const env = { PATH: `${at('bin')}:${process.env.PATH}`, TMPDIR: at('tmp'), HOME: '/nonexistent' }
    const child = spawn('bash', ['-eo', 'pipefail', '-c', script], { cwd: base, env, uid, gid: uid })
    child.stdin.on('error', () => {})
    children.add(child)
    return child.once('close', () => children.delete(child))
  }

  async function run(script: string, uid?: number): Promise<string> {
    const { code, out, err } = await finishCli(start(script, uid))
    expect(code, err).toBe(0)
    return out
  }

  async function kill(child: ChildProcess, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    child.kill(signal)
    await once(child, 'exit')
    child.stdout?.resume()
  }

  /** Resolves once the command has sent its first bytes to a reader that takes no more. */
  async function startStalled(): Promise<ChildProcess> {
    const child = start('exec hp backup disk/node -')
    await once(child.stdout as NodeJS.ReadableStream, 'readable')
    return child
  }

  /** Gives a command half of a backup. */
  function startStarved(command: string): ChildProcess {
    const child = start(`exec hp ${command}`)
    child.stdin?.write(fs.readFileSync(at('out/whole.hpb')).subarray(0, 12 * MB))
    return child
  }

  const countLedgers = () => fs.statSync(at('out/runs')).size
  const hasDraft = (folder: string) => list(folder).some((name) => name.endsWith('.part'))

  beforeAll(async () => {
    base = fs.mkdtempSync(join(tmpdir(), 'hp-room-'))
    fs.chmodSync(base, 0o755)
    for (const [name, mb] of Object.entries(DISKS)) mountSmallDisk(at(name), mb)
    for (const name of ['bin', 'out']) fs.mkdirSync(at(name))
    fs.chmodSync(at('small'), 0o700)
    const write = (name: string, text: string) => fs.writeFileSync(at(name), text, { mode: 0o755 })
    write('bin/hp', `#!/bin/sh\nexec ${process.execPath} ${join(BUILD, 'dist/cli/bin.cjs')} "$@"\n`)
    write('bin/contract', `#!/bin/sh\necho >> ${at('out/runs')}\n`)
    write('out/runs', '')
    write('key.txt', await generateIdentity())
    write('recipient.txt', await identityToRecipient(fs.readFileSync(at('key.txt'), 'utf8')))
    giveTo(STRANGER, at('out'))
    await run(`hp new disk/node --binary ${at('bin/contract')} --pubport 0`)
    const config = JSON.parse(fs.readFileSync(at('disk/node/cfg/hp.cfg'), 'utf8'))
    const local = { ip: '127.0.0.1', peerport: await findFreePort(), upnp: 'off', mdns: false, sandbox: 'off' }
    write('disk/node/cfg/hp.cfg', JSON.stringify({ ...config, ...local, roundtime: 500 }))
    fs.writeFileSync(at('disk/node/state/data'), randomBytes(MB))
    fs.writeFileSync(at('disk/node/private'), randomBytes(23 * MB))
    giveTo(STRANGER, at('disk/node'))
    fillDisk(at('disk'), 12 * MB)
    node = start('exec hp run disk/node > out/log 2>&1')
    await waitUntil('ledgers', () => countLedgers() > 3, { timeoutMs: 180_000 })
    await run('hp backup disk/node out/whole.hpb')
  }, 300_000)

  afterAll(async () => {
    await Promise.all([...children].map((child) => kill(child)))
    for (const name of Object.keys(DISKS)) releaseDisk(at(name))
    fs.rmSync(base, { recursive: true, force: true })
  })

  it('queries a file and a pipe with room for the state alone, also after a kill', async () => {
    const killed = startStarved('query - --paths')
    const unpacked = () => fs.readdirSync(at('tmp'), { recursive: true, encoding: 'utf8' })
    await waitUntil('the state', () => unpacked().some((path) => path.endsWith('state/data')), { timeoutMs: 180_000 })
    await kill(killed)
    expect(unpacked().filter((path) => /^hp-query/.test(path) && fs.statSync(at('tmp', path)).isFile())).toHaveLength(1)
    expect(await run('cat out/whole.hpb | hp query - --paths')).toContain('data')
    expect(await run('hp query out/whole.hpb --paths')).toContain('data')
    expect(list('tmp').filter((name) => name.startsWith('hp-query'))).toEqual([])
  })

  it('leaves no key behind after a killed restore and its repeat', async () => {
    const killed = startStarved('restore - out/repeated')
    const hasKey = (name: string) => fs.existsSync(at('out', name, 'cfg/hp.cfg'))
    await waitUntil('the key', () => list('out').some(hasKey), { timeoutMs: 180_000 })
    await kill(killed)
    await run('cat out/whole.hpb | hp restore - out/repeated')
    expect(list('out').filter(hasKey)).toEqual(['repeated'])
  })

  it('leaves no copy behind after a killed import', async () => {
    const killed = startStarved('ledger import out/repeated -')
    await once(killed.stdin as NodeJS.WritableStream, 'drain')
    await kill(killed)
    expect(list('out/repeated/hist').join()).not.toMatch(/import|copy/)
    expect(await run('cat out/whole.hpb | hp ledger import out/repeated -')).toContain('new here')
  })

  it('closes ledgers while a reader stalls, and fails when that reader leaves', async () => {
    const [stalled, before] = [await startStalled(), countLedgers()]
    await waitUntil('more ledgers', () => countLedgers() > before + 3, { timeoutMs: 180_000 })
    stalled.stdout?.destroy()
    expect((await once(stalled, 'exit'))[0]).toBe(1)
    await waitUntil('the node to give up', () => fs.readFileSync(at('out/log'), 'utf8').includes('not completed'))
    expect(readBackupStatus(at('disk/node')).last?.path).toBe(at('out/whole.hpb'))
  })

  describe.each(['running', 'stopped'])('of a %s node', (state) => {
    if (state === 'stopped')
      it('fails if the node stops meanwhile, and nothing restores what it has sent', async () => {
        const stalled = await startStalled()
        await kill(node, 'SIGTERM')
        const refused = start('hp restore - out/cut')
        stalled.stdout?.pipe(refused.stdin as NodeJS.WritableStream)
        const [[code], { err }] = await Promise.all([once(stalled, 'exit'), finishCli(refused)])
        expect([code, err]).toEqual([1, expect.stringContaining('its end is missing')])
        expect(list('out').join()).not.toContain('cut')
      })

    it('pipes an encrypted backup and an export, also after an interruption', async () => {
      const before = list('disk/node/hist')
      await kill(await startStalled(), 'SIGTERM')
      await run(`hp backup disk/node - --recipients-file recipient.txt | hp restore - out/${state} --identity key.txt`)
      await run(`cmp disk/node/private out/${state}/private`)
      expect(readBackupStatus(at('disk/node')).last?.path).toBe('-')
      expect(await run('hp ledger export disk/node - | hp ledger verify -')).toContain('ledgers are sound')
      expect(list('disk/node/hist')).toEqual(before)
    })

    it('writes into root’s folder, and removes what a killed command has left there', async () => {
      for (const command of ['small/one.hpb', 'small --keep 1']) {
        const killed = start(`exec hp backup disk/node ${command}`, 0)
        const watcher = fs.watch(at('small'), () => killed.kill('SIGKILL'))
        await once(killed, 'exit').finally(() => watcher.close())
        expect(list('small')).toEqual([expect.stringMatching(/\.part$/)])
        await run(`hp backup disk/node ${command}`, 0)
        expect([list('small').length, hasDraft('small')]).toEqual([1, false])
        const file = at('small', list('small')[0] as string)
        expect(fs.statSync(file)).toMatchObject({ uid: 0, mode: 0o100600 })
        await run(`hp restore ${file} out/of-root; rm -r out/of-root ${file}`, 0)
      }
    })
  })

  it('deletes an old backup in root’s folder for the room of a new one, and names that folder if none fits', async () => {
    await run('hp backup disk/node small --keep 9', 0)
    const [first] = list('small')
    fs.copyFileSync(at('small', first as string), at('small', first?.replace(/^\d{4}/, '2000') as string))
    await run('hp backup disk/node small --keep 9', 0)
    expect(list('small')).toEqual([expect.not.stringContaining(first as string)])
    fillDisk(at('small'), 10 * MB)
    const { code, err } = await finishCli(start('hp backup disk/node small/more.hpb', 0))
    expect([code, err]).toEqual([1, expect.stringContaining(`does not fit on the disk of ${at('small')}: it needs 25`)])
    expect(list('small')).toHaveLength(2)
  })
})
