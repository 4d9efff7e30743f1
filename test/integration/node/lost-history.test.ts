/** A directory founds a network once, whatever becomes of its hist/, and keeps its key and its votes. */
import fs from 'node:fs'
import { join } from 'node:path'
import { pino } from 'pino'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { acquireNodeLock } from '../../../src/base/system/directory-lock.ts'
import * as output from '../../../src/cli/terminal/output.ts'
import { contractPaths, createContractDir, loadConfig } from '../../../src/config/index.ts'
import { Lifecycle } from '../../../src/engine/lifecycle/lifecycle.ts'
import { openDisk } from '../../../src/engine/replication/disk.ts'
import { withLedgerStore } from '../../../src/engine/replication/stopped.ts'
// The commands load this on demand, which would count against a test's time.
import '../../../src/node/index.ts'
import { backupDirectory, restoreBackup } from '../../../src/operator/backup/index.ts'
import { settleRestoredMs } from '../../../src/users/webhooks/service/stored-progress.ts'
import { callCli } from '../../helpers/call-cli.ts'
import { runCli } from '../../helpers/cli.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { TRUE } from '../../helpers/needs.ts'

/** Modes do not bind root, so a read-only mount is faked. A final `$` leaves the subfolders writable. */
const readOnly = vi.hoisted(() => new Set<string>())
vi.mock('node:fs/promises', async (original) => {
  const real = await original<typeof import('node:fs/promises')>()
  const refuse = (path: unknown) => {
    if ([...readOnly].some((folder) => `${path}$`.startsWith(folder)))
      throw Object.assign(new Error('read-only file system'), { code: 'EROFS' })
  }
  const access: typeof real.access = async (path, mode) => {
    if (mode === real.constants.W_OK) refuse(path)
    return await real.access(path, mode)
  }
  const open: typeof real.open = async (path, flags, mode) => {
    if (flags === 'w') refuse(path)
    return await real.open(path, flags, mode)
  }
  return { ...real, access, open }
})

const log = pino({ level: 'silent' })
const REFUSAL = /hist has no ledgers, but this directory already belongs to a network.*mount its volume/

/** Opens the stores as a start does, and returns the network's id. */
async function start(dir: string): Promise<string> {
  const lifecycle = new Lifecycle(dir, log)
  try {
    return (await openDisk(await loadConfig(dir), log, lifecycle)).networkId
  } finally {
    await lifecycle.stop()
  }
}

async function found() {
  const paths = contractPaths(join(await makeTempDir(), 'node'))
  await createContractDir(paths.dir, { binary: TRUE, extra: { sandbox: 'off' } })
  return { ...paths, networkId: await start(paths.dir) }
}

function unmount(hist: string): () => void {
  fs.renameSync(hist, `${hist}.volume`)
  fs.mkdirSync(hist, 0o700)
  return () => {
    fs.rmSync(hist, { recursive: true })
    fs.renameSync(`${hist}.volume`, hist)
  }
}

it('refuses an empty hist/ without writing into it, and starts once that is mounted again', async () => {
  const { dir, hist, networkId } = await found()
  const mount = unmount(hist)
  expect(await runCli(['run', dir])).toMatchObject({ code: 1, stderr: expect.stringMatching(REFUSAL) })
  expect(fs.readdirSync(hist)).toEqual([])
  fs.rmSync(join(dir, 'log/last-failure'))
  const { stderr } = await callCli(['status', dir])
  expect(stderr).toMatch(REFUSAL)
  expect(stderr).not.toContain('start it with')
  expect(await callCli(['doctor', dir])).toMatchObject({ code: 1, stdout: expect.stringContaining('[ledgers-lost]') })
  mount()
  expect(await start(dir)).toBe(networkId)
})

it.each([
  ['a command has made an empty store', (dir: string) => withLedgerStore(dir, async () => {})],
  ['a cleanup has emptied the mark', (dir: string) => fs.truncateSync(contractPaths(dir).networkMark)]
])('refuses it also if %s', async (_, change) => {
  const { dir, hist } = await found()
  unmount(hist)
  await change(dir)
  await expect(start(dir)).rejects.toThrow(REFUSAL)
})

it('protects a directory of an earlier release from its next start on', async () => {
  const { dir, hist, networkMark, networkId } = await found()
  fs.rmSync(networkMark)
  expect(await start(dir)).toBe(networkId)
  unmount(hist)
  await expect(start(dir)).rejects.toThrow(REFUSAL)
})

it('protects a directory of 0.12 that has run its contract, even before its next start', async () => {
  const { dir, hist, log, networkMark, networkId } = await found()
  fs.rmSync(networkMark)
  fs.writeFileSync(join(log, 'contract.stdout.log'), '')
  const mount = unmount(hist)
  expect(await callCli(['doctor', dir])).toMatchObject({ code: 1, stdout: expect.stringContaining('[ledgers-lost]') })
  await expect(start(dir)).rejects.toThrow(REFUSAL)
  mount()
  expect(await start(dir)).toBe(networkId)
})

it('protects a restored directory before its first start, and saves no private file for that', async () => {
  const { dir } = await found()
  expect(await backupDirectory(dir, `${dir}.hpb`)).not.toHaveProperty('privateEntries')
  const restored = contractPaths((await restoreBackup(`${dir}.hpb`, `${dir}.restored`)).dir)
  unmount(restored.hist)
  await expect(start(restored.dir)).rejects.toThrow(REFUSAL)
})

it('restores into an empty folder whose parent is read-only, and removes the draft of a killed restore', async () => {
  const { dir, networkId } = await found()
  await backupDirectory(dir, `${dir}.hpb`)
  const parent = await makeTempDir()
  const place = join(parent, 'prepared')
  fs.mkdirSync(join(place, 'restore.0123456789ab.part/cfg'), { recursive: true })
  const { ino } = fs.statSync(place)
  readOnly.add(`${parent}$`)
  onTestFinished(() => readOnly.clear())
  await restoreBackup(`${dir}.hpb`, place)
  expect(fs.statSync(place)).toMatchObject({ ino, mode: 0o40700 })
  expect(fs.readdirSync(place)).toEqual(['bin', 'cfg', 'hist', 'log', 'state'])
  expect(await start(place)).toBe(networkId)
})

it("refuses another network's hist/", async () => {
  const [own, other] = [await found(), await found()]
  fs.rmSync(own.hist, { recursive: true })
  fs.renameSync(other.hist, own.hist)
  await expect(start(own.dir)).rejects.toThrow(`has the ledgers of network ${other.networkId}`)
})

it('stays in its network if only the ledger store is lost, and then holds earlier API calls', async () => {
  const { dir, ledgers, networkId } = await found()
  const readRestoredMs = () => withLedgerStore(dir, (store) => settleRestoredMs(store, 7))
  await start(dir)
  expect(await readRestoredMs()).toBe(0)
  fs.rmSync(ledgers, { recursive: true })
  expect(await start(dir)).toBe(networkId)
  expect(await readRestoredMs()).toBe(7)
})

it('runs with a read-only cfg/ that has no mark, but founds no network there', async () => {
  const { dir, cfg, hist, networkMark, networkId } = await found()
  fs.rmSync(networkMark)
  readOnly.add(cfg)
  onTestFinished(() => readOnly.clear())
  expect([await start(dir), fs.existsSync(networkMark)]).toEqual([networkId, false])
  unmount(hist)
  await expect(start(dir)).rejects.toThrow(/is read-only.*writable for the first start.*mount its volume/)
})

it('gives no new key to a founder whom other founders list, even before its first start', async () => {
  const { dir, config } = contractPaths(join(await makeTempDir(), 'node'))
  const keys = createKeyPair()
  await createContractDir(dir, { binary: TRUE, keys, unl: [keys.publicKey, createKeyPair().publicKey] })
  expect(await callCli(['rekey', dir])).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('may be a validator')
  })
  expect(fs.readFileSync(config, 'utf8')).toContain(Buffer.from(keys.secretKey).toString('hex'))
})

it('forget-votes leaves the journal of a node that releases its directory while it restarts', async () => {
  const { dir, journal } = await found()
  const lock = await acquireNodeLock(dir)
  const notes = vi.spyOn(output, 'printNote').mockImplementation(() => void lock.release())
  onTestFinished(() => notes.mockRestore())
  const result = await callCli(['forget-votes', dir, '--timeout', '1'])
  expect(result).toMatchObject({ code: 1, stderr: expect.stringContaining('nothing is changed') })
  expect([notes.mock.calls.length, fs.existsSync(journal)]).toEqual([1, true])
})
