import { createHash } from 'node:crypto'
import fs from 'node:fs'
import { join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, describe, expect, it, vi } from 'vitest'
import { loadOrCreateKeyFile } from '../../../src/client/key-file.ts'
import { contractPaths } from '../../../src/config/index.ts'
import { readHistoryRun } from '../../../src/engine/replication/fetch/history-runs.ts'
import { verifyKept } from '../../../src/storage/ledger/index.ts'
import { proveRun } from '../../../src/storage/ledger/prepend.ts'
import { syncPath } from '../../../src/storage/state/disk/files.ts'
import { hashState, Replica } from '../../../src/storage/state/index.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { runCli } from '../../helpers/cli.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'
import { addressOf } from '../../helpers/join.ts'
import { LoopDisk } from '../../helpers/loop-disk.ts'
import { skipFor } from '../../helpers/needs.ts'
import { onFreePorts } from '../../helpers/node-dir.ts'
import { findFreePort, findFreeRow } from '../../helpers/ports.ts'
import { User } from '../../helpers/user.ts'
import { openAt, recentStore, startAt } from '../../integration/storage/ledger/recent-store.ts'
import { appendAll, makeChangingChain } from '../../unit/storage/ledger/changing-chain.ts'
import { log, makeBytes, Sandbox, uploadPath } from '../../unit/storage/state/helpers.ts'

const PROGRAM = fileURLToPath(new URL('../../fixtures/contracts/release.sh', import.meta.url))

const created = LoopDisk.create()
const lack = typeof created === 'string' ? created : null
const disk = created as LoopDisk
afterAll(() => {
  if (lack === null) disk.remove()
})

/** Returns each entry below a folder with its mode, and each file with the hash of its content. */
function describeTree(folder: string): Record<string, string> {
  const entries = fs.readdirSync(folder, { recursive: true, withFileTypes: true }).map((entry) => {
    const path = join(entry.parentPath, entry.name)
    const hash = entry.isFile() ? createHash('sha256').update(fs.readFileSync(path)).digest('hex') : ''
    return [relative(folder, path), `${fs.lstatSync(path).mode.toString(8)} ${hash}`]
  })
  return Object.fromEntries(entries)
}

async function expectToSurvive(...folders: string[]): Promise<void> {
  const before = folders.map(describeTree)
  disk.cutPower()
  await disk.reboot()
  expect(folders.map(describeTree)).toEqual(before)
}

async function succeed(...args: string[]): Promise<void> {
  const { code, stderr } = await callCli(args)
  expect(code, stderr).toBe(0)
}

async function choosePorts(): Promise<string[]> {
  return ['--pubport', String(await findFreePort()), '--peerport', String(await findFreePort())]
}

describe('a power cut of a real file system', skipFor(lack), () => {
  it('loses a file that nobody has synced', async () => {
    const path = join(disk.dir, 'unsynced')
    fs.writeFileSync(path, 'text')
    disk.cutPower()
    await disk.reboot()
    expect(fs.statSync(path, { throwIfNoEntry: false })?.size ?? 0).toBe(0)
  })

  it('keeps an upload that was patched while a replica linked to it', async () => {
    const box = new Sandbox(disk.dir)
    const state = await box.open()
    box.write(uploadPath(1), makeBytes(200_000, 1))
    box.write(uploadPath(1, 'json'), '{}')
    await state.commit((await state.scan()).root)
    await state.eraseEarlierStates()
    const replica = new Replica(state, { name: '1', isWritable: false, log })
    await replica.update(state.committedTree, new AbortController().signal)
    const linked = join(state.snapshotDir, uploadPath(1))
    expect(fs.statSync(linked).nlink).toBe(2)
    // As on ext4, the copy is not a reflink.
    vi.spyOn(fs, 'copyFileSync').mockImplementationOnce((from, to) => fs.writeFileSync(to, fs.readFileSync(from)))
    fs.appendFileSync(box.path(uploadPath(1)), 'more')
    const { root } = await state.scan()
    await state.commit(root)
    await syncPath(join(linked, '..'))
    disk.cutPower()
    await state.close().catch(() => {})
    await disk.reboot()
    await (await box.open()).close()
    expect((await hashState(state.snapshotDir)).root).toBe(root)
  })

  it('keeps each run of the backfill, and the knowledge that more is to come', async () => {
    const steps = makeChangingChain(100, [20, 45])
    const whole = await recentStore(steps, 0)
    let store = await openAt(join(disk.dir, 'backfill', 'ledgers'))
    await store.startFrom(startAt(steps, 90))
    await appendAll(store, steps.slice(90))
    await store.older.expect('full')
    for (const firstSeq of [61, 31, 1]) {
      await store.prepend((await proveRun(store, await readHistoryRun(whole, store.first() - 1, 30), 'full'))!)
      disk.cutPower()
      await store.close()
      await disk.reboot()
      store = await openAt(store.path)
      expect(await verifyKept(store)).toMatchObject({ ok: true, firstSeq, outputsMissing: 0 })
      expect(store.older.awaited !== null).toBe(firstSeq > 1)
    }
  })

  it('keeps what `init` has written', async () => {
    const dir = join(disk.dir, 'projects', 'counter')
    await succeed('init', dir, '--template', 'python')
    await expectToSurvive(dir)
    await succeed('init', dir, '--libraries')
    await expectToSurvive(dir)
  })

  it('keeps what `new` has written, and a copy after `rekey`', async () => {
    const [dir, copy] = [join(disk.dir, 'nodes', 'new'), join(disk.dir, 'copy')]
    await succeed('new', dir, '--binary', PROGRAM)
    await expectToSurvive(dir)
    fs.cpSync(dir, copy, { recursive: true })
    await succeed('rekey', copy)
    await expectToSurvive(join(copy, 'bin'), join(copy, 'cfg'))
  })

  it('keeps the first state of a HotPocket contract', async () => {
    const [folder, dir] = [await makeTempDir(), join(disk.dir, 'hotpocket')]
    fs.copyFileSync(PROGRAM, join(folder, 'run'))
    fs.writeFileSync(join(folder, 'hp.cfg.override'), JSON.stringify({ contract: { bin_path: 'run', bin_args: '' } }))
    await succeed('new', dir, '--hotpocket', folder)
    await expectToSurvive(dir)
  })

  it('keeps a new key file', async () => {
    const path = join(disk.dir, 'user.key')
    const { publicKey } = await loadOrCreateKeyFile(path)
    disk.cutPower()
    await disk.reboot()
    expect(await loadOrCreateKeyFile(path)).toMatchObject({ publicKey })
  })

  it('keeps the network of `devnet`', async () => {
    const dir = join(disk.dir, 'devnet')
    const ports = ['--base-port', String(await findFreeRow(10))]
    const { code, stderr } = await runCli(['devnet', '--dir', dir, '-n', '1', '--once', '--timeout', '100', ...ports])
    expect(code, stderr).toBe(0)
    const record = fs.readFileSync(join(dir, 'devnet.json'), 'utf8')
    await expectToSurvive(join(dir, 'node1', 'bin'), join(dir, 'node1', 'cfg'))
    expect(fs.readFileSync(join(dir, 'devnet.json'), 'utf8')).toBe(record)
  })

  it('keeps what `join`, `backup`, `restore`, `ledger export` and `ledger import` have written', async () => {
    const cluster = await Cluster.start({ contract: 'release.sh', nodes: 1, config: { roundtime: 300 } })
    const source = cluster.node(0)
    const [joined, restored, files] = ['joined', 'restored', 'files'].map((name) => join(disk.dir, name)) as [
      string,
      string,
      string
    ]
    expect(await (await cluster.connect(0)).ask('a\n')).toBe('1 a\n')
    await cluster.waitUntilSettled()
    await succeed('join', joined, await addressOf(source), '--no-start', '--history', 'full', ...(await choosePorts()))
    await expectToSurvive(joined)

    await source.stop()
    fs.mkdirSync(files)
    await succeed('backup', source.dir, join(files, 'backup'))
    await succeed('ledger', 'export', source.dir, join(files, 'ledgers'))
    await expectToSurvive(files)
    await succeed('restore', join(files, 'backup'), restored)
    await expectToSurvive(restored)

    const importLedgers = () => callJson<{ added: number }>(['ledger', 'import', joined, join(files, 'ledgers')])
    expect((await importLedgers()).added).toBeGreaterThan(0)
    disk.cutPower()
    await disk.reboot()
    expect((await importLedgers()).added).toBe(0)
  })

  it('keeps a program that was put in by hand, a deployed program, and every answered write', async () => {
    const dir = join(disk.dir, 'running')
    const paths = contractPaths(dir)
    await callJson(['new', dir, '--binary', 'bin/release.sh', '--unsignedinputs', 'on'])
    const node = await onFreePorts(dir, { upnp: 'off', roundtime: 300, pubmaxcpm: 0 })
    fs.copyFileSync(PROGRAM, join(paths.bin, 'release.sh'))
    onCleanup(() => node.kill())
    const start = async () => {
      await node.start()
      await node.waitFor('a ledger', ({ sync, seq }) => sync === 'synced' && seq > 0)
    }
    const ask = async (line: string) => {
      const user = await User.connect([node.userUrl], {
        reconnect: false,
        notices: [],
        context: async () => node.tail()
      })
      return await user.ask(line).finally(() => user.close())
    }
    const cutAndStart = async () => {
      process.kill(node.pid, 'SIGSTOP')
      disk.cutPower()
      await node.kill()
      await disk.reboot()
      // The index of the state counts only until the machine boots again.
      fs.rmSync(join(paths.snapshot, 'index'), { force: true })
      await start()
    }

    await start()
    expect(await ask('a\n')).toBe('1 a\n')
    await cutAndStart()
    expect(await ask('b\n')).toBe('1 b\n')

    const next = join(await makeTempDir(), 'release.sh')
    fs.writeFileSync(next, fs.readFileSync(PROGRAM, 'utf8').replace('release=1', 'release=2'), { mode: 0o755 })
    await succeed('deploy', dir, next)
    expect(await ask('c\n')).toBe('2 c\n')
    await cutAndStart()
    expect(await ask('d\n')).toBe('2 d\n')
    await node.stop()
    expect(fs.readFileSync(join(paths.state, 'answers'), 'utf8')).toBe('1 a\n1 b\n2 c\n2 d\n')
  })
})
