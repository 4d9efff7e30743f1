import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import {
  chmod,
  lstat,
  mkdir,
  mkdtemp,
  readdir,
  readFile,
  readlink,
  rename,
  rm,
  stat,
  symlink,
  writeFile
} from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import * as fc from 'fast-check'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { genesisLedger, outputsRootOf } from '../../../../src/base/codec/index.ts'
import { blake3, createKeyPair } from '../../../../src/base/crypto/index.ts'
import type { Genesis, Hash } from '../../../../src/base/model/index.ts'
import { WEBHOOKS_META } from '../../../../src/base/model/webhook.ts'
import { inDraftFolder } from '../../../../src/base/system/drafts.ts'
import {
  contractPaths,
  createContractDir,
  loadConfig,
  parseConfigText,
  readConfigText,
  writeConfig
} from '../../../../src/config/index.ts'
import { readDefaultName, saveDefaultName } from '../../../../src/config/names.ts'
import { withLedgerStore } from '../../../../src/engine/replication/stopped.ts'
import { Approvals } from '../../../../src/governance/approvals.ts'
import { isProgramWhole } from '../../../../src/governance/deploy/store.ts'
import { GuestLists } from '../../../../src/governance/join/guest-lists.ts'
import { HeldGuests } from '../../../../src/governance/join/held-guests.ts'
import { restorePeers, saveStoppedPeers } from '../../../../src/network/peers/saved-peers.ts'
import { describeHolds } from '../../../../src/operator/admin-api/hold-words.ts'
import { ArchiveWriter, writeArchive } from '../../../../src/operator/backup/archive.ts'
import { backUp } from '../../../../src/operator/backup/back-up.ts'
import { BACKUP_FRAMES, PIECE_BYTES_MAX } from '../../../../src/operator/backup/entries.ts'
import {
  ArchiveError,
  type BackupParts,
  backupDirectory,
  exportLedgers,
  importDirectory,
  readBackupStatus,
  restoreBackup,
  verifyExport,
  writeBackup
} from '../../../../src/operator/backup/index.ts'
import { examineBackups } from '../../../../src/operator/diagnosis/backups.ts'
import { encodeLinkRecord, type LedgerLink, verifyChain, verifyKept } from '../../../../src/storage/ledger/index.ts'
import { RESTORED_META } from '../../../../src/storage/ledger/restored.ts'
import { LedgerStore } from '../../../../src/storage/ledger/store.ts'
import { StateStore } from '../../../../src/storage/state/store.ts'
import { createSelfSigned } from '../../../../src/users/hotpocket/self-signed.ts'
import { IntegrationStore } from '../../../../src/users/integrations/store.ts'
import { callJson } from '../../../helpers/call-cli.ts'
import { needs } from '../../../helpers/needs.ts'
import { waitUntil } from '../../../helpers/wait.ts'
import { callCli, finishCli, startCli } from '../../../unit/cli/run-cli.ts'
import { outputsOf } from '../../../unit/engine/replication/execution-rig.ts'
import { certify, input, log, makeConfig, makeLedger, USERS } from '../../../unit/storage/ledger/chain.ts'

vi.setConfig({ testTimeout: 120_000, hookTimeout: 60_000 })

/** One that every Linux has. */
const MOUNT_POINT = '/proc'
const isMounted = existsSync(join(MOUNT_POINT, 'self'))

let root: string
let node: Node
const closers: (() => Promise<void>)[] = []

interface Node extends BackupParts {
  ledgers: LedgerStore
  state: StateStore
  last: LedgerLink
}

/** A node directory with state and ledgers, open as in a running node. */
async function makeNode(): Promise<Node> {
  const dir = join(root, 'node')
  const keys = createKeyPair(Buffer.alloc(32, 1))
  const unl = makeConfig().unl
  await createContractDir(dir, { binary: 'bin/contract', keys, unl, pubport: 8081 })
  const paths = contractPaths(dir)
  await writeFile(join(paths.bin, 'contract'), '#!/bin/sh\n')
  await chmod(join(paths.bin, 'contract'), 0o755)
  await mkdir(join(paths.bin, 'lib'))
  await writeFile(join(paths.bin, 'lib', 'data'), 'data')
  await symlink('lib/data', join(paths.bin, 'link'))
  await symlink('/etc/passwd', join(paths.bin, 'outside'))
  await writeFile(join(paths.state, 'first'), 'at the beginning')
  const state = await StateStore.open({ stateDir: paths.state, metaDir: paths.snapshot, log })
  closers.push(() => state.close())
  const stateRoot = await commit(state)
  const genesis: Genesis = { contractId: (await loadConfig(dir)).contractId, config: makeConfig(), stateRoot }
  const ledgers = await LedgerStore.open(paths.ledgers, { log })
  closers.push(() => ledgers.close())
  await ledgers.putGenesis(genesis)
  return { dir, state, ledgers, last: genesisLedger(genesis) }
}

async function commit(state: StateStore): Promise<Hash> {
  const { root: found } = await state.scan()
  await state.commit(found)
  return found
}

/** Closes `count` ledgers that agree on `stateRoot`. */
async function close(count: number, stateRoot = node.state.committedRoot): Promise<void> {
  for (let index = 0; index < count; index++) {
    const users = USERS.slice(0, node.last.header.seq % 4)
    const inputs = users.map((user) => input(user, `input of ${node.last.header.seq}`))
    const ledger = makeLedger(node.last, { users, inputs, result: { stateRoot } })
    await node.ledgers.append(ledger, certify(ledger), { sync: false })
    node.last = ledger
  }
}

/** A state with all that a state can have. */
async function changeState(seed: string): Promise<void> {
  const { state } = contractPaths(node.dir)
  await mkdir(join(state, 'dir', 'deep', 'empty'), { recursive: true })
  await writeFile(join(state, 'dir', 'big'), Buffer.alloc(3_000_000, seed))
  await writeFile(join(state, 'dir', 'odd \n "name" \u{1f642}'), seed)
  await writeFile(join(state, 'run'), seed)
  await chmod(join(state, 'run'), 0o755)
  await rm(join(state, 'dir', 'deep', 'up'), { force: true })
  await symlink('../big', join(state, 'dir', 'deep', 'up'))
  await writeFile(join(state, 'none'), '')
}

const fileOf = (name: string) => join(root, name)

/** Every entry below a directory with what it is. */
async function listTree(dir: string, prefix = ''): Promise<Record<string, string>> {
  const found: Record<string, string> = {}
  for (const name of await readdir(dir)) {
    const info = await lstat(join(dir, name))
    const path = `${prefix}${name}`
    if (info.isSymbolicLink()) found[path] = `-> ${await readlink(join(dir, name))}`
    else if (info.isDirectory()) Object.assign(found, { [path]: 'dir' }, await listTree(join(dir, name), `${path}/`))
    else {
      const content = blake3(await readFile(join(dir, name))).toString('hex')
      found[path] = `${(info.mode & 0o111) !== 0} ${content}`
    }
  }
  return found
}

beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'hp-backup-'))
  node = await makeNode()
})

afterEach(async () => {
  vi.restoreAllMocks()
  for (const stop of closers.splice(0).reverse()) await stop()
  await rm(root, { recursive: true, force: true })
})

async function closeNode(): Promise<void> {
  for (const stop of closers.splice(0).reverse()) await stop()
}

it('restores quickly, keeps the complete backup meanwhile, and imports the rest from it', async () => {
  for (const roundtimeMs of [2000, 3000, 4000]) {
    await close(9)
    const ledger = makeLedger(node.last, { config: { ...makeConfig(), roundtimeMs } })
    await node.ledgers.append(ledger, certify(ledger))
    node.last = ledger
  }
  await close(256)
  // The old and the new base are milestones, and another lies between them.
  await node.ledgers.prune(11)
  const [folder, dir] = [fileOf('backups'), fileOf('restored')]
  const { path } = await backUp(node, folder, { keep: 1 })
  expect(await restoreBackup(path, dir, { quick: true })).toMatchObject({ first: 31, tip: 286 })
  expect(await withLedgerStore(dir, verifyKept)).toMatchObject({ ok: true, milestones: 3, awaitedBefore: 31 })
  await backupDirectory(dir, folder, { keep: 1 })
  const partial = await backupDirectory(dir, folder, { keep: 1 })
  expect(partial.notes).toContainEqual(expect.stringContaining('lacks the ledgers before 31'))
  expect((await readdir(folder)).map((name) => join(folder, name))).toEqual([path, partial.path])
  await restoreBackup(partial.path, fileOf('again'))
  expect(await withLedgerStore(fileOf('again'), async ({ older }) => older.backupFrom)).toBe(11)
  expect(await importDirectory(dir, path)).toMatchObject({ added: 20 })
  expect(await withLedgerStore(dir, verifyKept)).toMatchObject({ ok: true, firstSeq: 11 })
  expect(await importDirectory(dir, path)).toMatchObject({ added: 0 })
  expect((await backupDirectory(dir, folder, { keep: 1 })).awaitedBefore).toBeUndefined()
})

it('keeps an incomplete backup after its quick restore, while outputs are missing that it may have', async () => {
  await close(270)
  await node.ledgers.older.expect('full', { lacksOutputs: true })
  const [folder, dir] = [fileOf('backups'), fileOf('restored')]
  const { path } = await backUp(node, folder, { keep: 1 })
  await restoreBackup(path, dir, { quick: true })
  await importDirectory(dir, (await exportLedgers(node.ledgers, fileOf('peer.hpl'))).path)
  const later = await backupDirectory(dir, folder, { keep: 1 })
  expect(later.notes).toContainEqual(expect.stringContaining('lacks some old answers'))
  expect((await readdir(folder)).map((name) => join(folder, name)).sort()).toEqual([path, later.path].sort())
  await withLedgerStore(dir, ({ older }) => older.noteOutputs(false))
  await backupDirectory(dir, folder, { keep: 1 })
  expect(await readdir(folder)).toHaveLength(1)
})

it('accepts missing outputs after a quick restore only from the restored backup', async () => {
  const outputs = outputsOf('answer')
  await close(5)
  const ledger = makeLedger(node.last, { result: { outputsRoot: outputsRootOf(outputs) } })
  await node.ledgers.append(ledger, certify(ledger))
  node.last = ledger
  await close(270)
  const lacking = await backUp(node, fileOf('other'), { keep: 1 })
  await node.ledgers.putOutputs(5, outputs)
  const [folder, dir, same] = [fileOf('backups'), fileOf('restored'), fileOf('same')]
  const { path } = await backUp(node, folder, { keep: 1 })
  await restoreBackup(path, dir, { quick: true })
  await importDirectory(dir, lacking.path)
  expect((await backupDirectory(dir, folder, { keep: 1 })).awaitedBefore).toBe(1)
  expect(await importDirectory(dir, path)).toMatchObject({ filled: 1 })
  await restoreBackup(lacking.path, same, { quick: true })
  await importDirectory(same, lacking.path)
  expect(await withLedgerStore(same, async ({ older }) => older.incompleteBefore)).toBeUndefined()
})

it('refuses a quick restore that would drop ledgers which are kept beyond the history', async () => {
  await close(270)
  const restoreWith = async (history: string | number) => {
    const file = contractPaths(node.dir).config
    await writeFile(file, JSON.stringify({ ...JSON.parse(await readFile(file, 'utf8')), history }))
    const { path } = await writeBackup(node, fileOf(`${history}.hpb`))
    return await restoreBackup(path, fileOf(`${history}`), { quick: true })
  }
  await node.ledgers.putMeta(WEBHOOKS_META, Buffer.from(JSON.stringify({ any: { cursor: '5' } })))
  await expect(restoreWith('6m')).rejects.toThrow('ambiguous')
  await expect(restoreWith(260)).rejects.toThrow('a webhook may need')
  expect((await restoreWith(268)).first).toBe(15)
})

it('removes what a killed backup or restore has left, but not the draft of one that still runs', async () => {
  const [dead, live, other] = ['restored.0123456789ab.part', 'restored.ba9876543210.part', 'z.0123456789ab.part']
  await mkdir(fileOf(live))
  await inDraftFolder(fileOf(live), async () => {
    for (const name of [dead, other]) await mkdir(fileOf(`${name}/cfg`), { recursive: true })
    await writeFile(fileOf('a.hpb.0123456789ab.part'), 'seckey')
    await restoreBackup((await writeBackup(node, fileOf('a.hpb'))).path, fileOf('restored'))
  })
  expect(await readdir(root)).toEqual(['a.hpb', 'node', 'restored', live, other])
})

it('holds the ledgers before a gap, which can also be exported', async () => {
  await close(5)
  const skipped = makeLedger(makeLedger(node.last))
  const base = encodeLinkRecord(skipped, certify(skipped), makeConfig().unl)
  await node.ledgers.skipTo({ milestones: [], base })
  node.last = skipped
  await close(3)
  const early = await node.ledgers.rangeOf(3).then((range) => range.get(3))
  expect(early?.ledger.inputs).not.toEqual([])

  await writeBackup(node, fileOf('backup'))
  await restoreBackup(fileOf('backup'), fileOf('restored'))
  const restored = await LedgerStore.open(contractPaths(fileOf('restored')).ledgers, { log })
  closers.push(() => restored.close())
  const before = { first: 1, last: 5 }
  expect(await verifyKept(restored)).toMatchObject({ ok: true, firstSeq: 8, lastSeq: 10, earlier: [before] })
  expect(await (await restored.rangeOf(3)).get(3)).toEqual(early)

  expect(await exportLedgers(restored, fileOf('new'))).toMatchObject({ first: 8, last: 10, apart: [before] })
  await exportLedgers(restored, fileOf('old'), { from: 1 })
  expect(await verifyExport(fileOf('old'))).toMatchObject(before)
  await expect(exportLedgers(restored, fileOf('all'), { from: 1, to: 10 })).rejects.toThrow(
    '1 to 5 and 8 to 10 are kept'
  )
})

/** Makes a backup wait for `work` after each full piece of a large file. */
function afterEachPiece(work: () => Promise<void>): void {
  const { write } = ArchiveWriter.prototype
  vi.spyOn(ArchiveWriter.prototype, 'write').mockImplementation(async function (this: ArchiveWriter, type, payload) {
    await write.call(this, type, payload)
    if (type === BACKUP_FRAMES.piece && payload.length === PIECE_BYTES_MAX) await work()
  })
}

describe('a backup', () => {
  it('ends in the middle of a large file when it is not wanted any more, and leaves nothing', async () => {
    await changeState('a')
    await close(1, await commit(node.state))
    const stop = new AbortController()
    let pieces = 0
    afterEachPiece(async () => {
      pieces += 1
      stop.abort(new Error('stopped'))
    })
    await expect(writeBackup(node, fileOf('backup'), { signal: stop.signal })).rejects.toThrow('stopped')
    expect(pieces).toBe(1)
    expect(await readdir(root)).toEqual(['node'])
  })

  it('of a running node, restored, is that node: config, contract, ledgers, state', async () => {
    await close(20)
    await changeState('a')
    await close(50, await commit(node.state))
    const { seq, tip, notes, bytes, stateRoot } = await writeBackup(node, fileOf('backup'))
    expect({ seq, tip, bytes }).toEqual({ seq: 70, tip: 70, bytes: (await stat(fileOf('backup'))).size })
    expect((await stat(fileOf('backup'))).mode & 0o777).toBe(0o600)
    expect(notes).toEqual([expect.stringContaining('bin/outside')])
    const dir = fileOf('restored')
    const report = await restoreBackup(fileOf('backup'), dir)
    expect(report).toMatchObject({
      dir,
      seq: 70,
      stateRoot,
      first: 1,
      tip: 70,
      isNewKey: false,
      isValidator: true,
      validators: 4,
      notes: []
    })
    expect(await listTree(contractPaths(dir).state)).toEqual(await listTree(contractPaths(node.dir).state))
    const bin = await listTree(contractPaths(node.dir).bin)
    delete bin.outside
    expect(await listTree(contractPaths(dir).bin)).toEqual(bin)
    expect(await readFile(contractPaths(dir).config)).toEqual(await readFile(contractPaths(node.dir).config))
    expect((await stat(contractPaths(dir).config)).mode & 0o777).toBe(0o600)
    const store = await LedgerStore.open(contractPaths(dir).ledgers, { log })
    expect(store.tip()).toEqual(node.ledgers.tip())
    expect(await verifyChain(store)).toMatchObject({ ok: true, checked: 70 })
    await store.close()
    const state = await StateStore.open({
      stateDir: contractPaths(dir).state,
      metaDir: contractPaths(dir).snapshot,
      log
    })
    expect(await state.recover(stateRoot)).toBe('clean')
    await state.close()
    expect((await readdir(root)).sort()).toEqual(['backup', 'node', 'restored'])
    // The journal is not in it: the node must know that it is missing.
    expect(await readdir(contractPaths(dir).hist)).not.toContain('journal')
  })

  it('holds one agreed state, whatever the node does meanwhile', async () => {
    await changeState('a')
    await close(10, await commit(node.state))
    const before = node.state.committedRoot
    let commits = 0
    const work = async () => {
      for (const seed of ['b', 'c', 'd']) {
        await changeState(seed)
        await close(3, await commit(node.state))
        commits += 1
      }
    }
    let working: Promise<void> | null = null
    afterEachPiece(async () => {
      working ??= work()
      await working
    })
    const { stateRoot, seq, tip } = await writeBackup(node, fileOf('backup'))
    expect({ stateRoot, seq, tip, commits }).toEqual({ stateRoot: before, seq: 10, tip: 10, commits: 3 })
    expect(await restoreBackup(fileOf('backup'), fileOf('restored'))).toMatchObject({ stateRoot: before, tip: 10 })
  })

  it('succeeds at the first attempt, although the whole state is rewritten after each piece that it reads', async () => {
    const { state, snapshot } = contractPaths(node.dir)
    const rewrite = async () => {
      await writeFile(join(state, 'db'), randomBytes(3 * PIECE_BYTES_MAX))
      const { root: next } = await node.state.scan()
      await node.state.preserve()
      await close(1, next)
      await node.state.commit(next)
      await node.state.writeBack()
    }
    await rewrite()
    const [stateRoot, files] = [node.state.committedRoot, await listTree(state)]
    let nowMs = performance.now()
    vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
    afterEachPiece(async () => {
      // The disk of the backup is so slow that a peer's hold on the state would end.
      nowMs += 3_600_000
      await rewrite()
    })
    expect(await writeBackup(node, fileOf('backup'))).toMatchObject({ stateRoot, seq: 1, tip: 1 })
    expect(await readdir(join(snapshot, 'pinned'))).toEqual([])
    expect(await restoreBackup(fileOf('backup'), fileOf('restored'))).toMatchObject({ stateRoot, tip: 1 })
    expect(await listTree(contractPaths(fileOf('restored')).state)).toEqual(files)
  })

  it('is restored up to the last ledger that builds on its state, and further only on request', async () => {
    await close(6)
    await close(3, 'ab'.repeat(32))
    const { stateRoot, ...made } = await writeBackup(node, fileOf('backup'))
    expect(made).toMatchObject({ seq: 6, tip: 9, hasOpenInputs: true })
    expect(made.notes).toContainEqual(expect.stringContaining('has only reached ledger 6'))
    expect(await restoreBackup(fileOf('backup'), fileOf('restored'))).toMatchObject({
      ...{ seq: 6, tip: 6, stateRoot, hasOpenInputs: true },
      notes: [expect.stringMatching(/ledgers 7 to 9 beyond its state: that is left out.*--replay/)]
    })
    expect(await restoreBackup(fileOf('backup'), fileOf('whole'), { replay: true })).toMatchObject({ seq: 6, tip: 9 })
    // Release 0.5 restores every ledger of a file, so going back to it relies on this.
    expect(await backupDirectory(fileOf('restored'), fileOf('again'))).toMatchObject({ seq: 6, tip: 6, stateRoot })
  })

  it('waits for the commit of what was answered before it began', async () => {
    await close(2)
    await changeState('answered')
    const { root: answered } = await node.state.scan()
    const header = vi.spyOn(node.ledgers, 'header')
    const tip = vi.spyOn(node.ledgers, 'tip')
    const writing = writeBackup(node, fileOf('backup'), { patienceMs: 100_000 })
    await waitUntil('a look at the ledgers', () => header.mock.calls.length + tip.mock.calls.length > 0)
    await close(1, answered)
    await node.state.commit(answered)
    expect(await writing).toMatchObject({ seq: 3, tip: 3, stateRoot: answered })
  })

  it('is made all the same if the network has halted, and says that inputs will run again', async () => {
    await close(2)
    expect(await writeBackup(node, fileOf('backup'), { patienceMs: 50 })).toMatchObject({ seq: 2, hasOpenInputs: true })
  })

  it('says that it lacks the program in force, and so does its restore, but a running node fails', async () => {
    const program = 'cd'.repeat(32)
    const config = { ...makeConfig(), program }
    const ledger = makeLedger(node.last, { config, result: { stateRoot: node.state.committedRoot } })
    await node.ledgers.append(ledger, certify(ledger))
    const lacks = expect.stringContaining(`program ${program} is missing or damaged`)
    const running = { config: await loadConfig(node.dir, { checkFiles: false }), integrations: null, absentAtStart: [] }
    const parts = { dir: node.dir, ledgers: node.ledgers, state: node.state, running }
    await expect(writeBackup(parts, fileOf('backup'), { isProgramWhole })).rejects.toMatchObject({ message: lacks })
    expect((await writeBackup(node, fileOf('stopped'), { isProgramWhole })).notes).toContainEqual(lacks)
    const options = { isProgramWhole, allowMissingProgram: true }
    expect((await writeBackup(parts, fileOf('backup'), options)).notes).toContainEqual(lacks)
    expect((await restoreBackup(fileOf('backup'), fileOf('restored'), { isProgramWhole })).notes).toEqual([lacks])
  })

  it.each([true, false])('with restrict: %s is restored closed to other accounts', async (restrict) => {
    await close(1)
    const { config } = contractPaths(node.dir)
    await writeFile(config, JSON.stringify({ ...JSON.parse(await readFile(config, 'utf8')), restrict }))
    await writeBackup(node, fileOf('backup'))
    await restoreBackup(fileOf('backup'), fileOf('restored'))
    const modeOf = async (dir: string) => (await stat(dir)).mode & 0o777
    expect(await modeOf(fileOf('restored'))).toBe(0o700)
  })

  it('names a damaged file of the state, and leaves nothing', async () => {
    await close(1)
    await writeFile(join(node.state.snapshotDir, 'first'), 'AT the beginning')
    await expect(writeBackup(node, fileOf('backup'))).rejects.toMatchObject({
      code: 'missing',
      message: expect.stringMatching(/^first of the agreed state is damaged/)
    })
    expect(node.state.isIntact).toBe(false)
    expect(await readdir(root)).toEqual(['node'])
  })

  it('holds its state from the start, so that commits before the first file is read do no harm', async () => {
    await changeState('a')
    await close(10, await commit(node.state))
    const before = node.state.committedRoot
    const configAt = node.ledgers.configAt.bind(node.ledgers)
    vi.spyOn(node.ledgers, 'configAt').mockImplementationOnce(async (seq) => {
      await changeState('b')
      await close(3, await commit(node.state))
      return await configAt(seq)
    })
    expect(await writeBackup(node, fileOf('backup'))).toMatchObject({ stateRoot: before, seq: 10, tip: 10 })
  })

  it('of a stopped node works, without its keys gives new ones', async () => {
    await close(5)
    await closeNode()
    await backupDirectory(node.dir, fileOf('backup'), { keys: false })
    const config = await loadConfig(node.dir)
    const secret = Buffer.from(config.keys.secretKey)
    const bytes = await readFile(fileOf('backup'))
    expect(bytes.includes(secret.toString('hex')) || bytes.includes(secret)).toBe(false)
    await mkdir(fileOf('restored'))
    const report = await restoreBackup(fileOf('backup'), fileOf('restored'))
    expect(report).toMatchObject({ isNewKey: true, isValidator: false, tip: 5 })
    const restored = await loadConfig(fileOf('restored'))
    expect(restored.keys.publicKey).toBe(report.publicKey)
    expect(restored.keys.publicKey).not.toBe(config.keys.publicKey)
    expect(restored.consensus).toEqual(config.consensus)
  })

  it.each([true, false])('of a crashed node has the result in its journal, if that is agreed: %s', async (isAgreed) => {
    await changeState('a')
    const [before, { root: result }] = [node.state.committedRoot, await node.state.scan()]
    await node.state.preserve()
    await close(1, isAgreed ? result : before)
    await closeNode()
    await rm(join(contractPaths(node.dir).state, 'dir'), { recursive: true })
    await backupDirectory(node.dir, fileOf('backup'))
    const report = await restoreBackup(fileOf('backup'), fileOf('restored'))
    expect(report.stateRoot).toBe(isAgreed ? result : before)
  })

  it('of a pruned node is restored with what it kept', async () => {
    await close(200)
    await node.ledgers.prune(120)
    await writeBackup(node, fileOf('backup'))
    const report = await restoreBackup(fileOf('backup'), fileOf('restored'))
    expect(report).toMatchObject({ first: 120, tip: 200 })
  })

  it('leaves out of bin/ what no restore would take, and says so', async () => {
    await close(1)
    const bin = join(node.dir, 'bin')
    await writeFile(Buffer.concat([Buffer.from(`${bin}/caf`), Buffer.from([0xe9])]), '')
    const deep = Array.from({ length: 12 }, () => 'd'.repeat(180)).join('/')
    await mkdir(join(bin, deep), { recursive: true })
    const { notes } = await writeBackup(node, fileOf('backup'))
    expect(notes).toEqual([
      'bin/caf\uFFFD is not in it, because of its name: it is not UTF-8',
      `bin/${deep} is not in it, because of its name: it is too long`,
      'bin/outside is not in it: only directories, files and links within bin/ are'
    ])
    await restoreBackup(fileOf('backup'), fileOf('restored'))
  })

  it('says that the executable is not in it, also where that lies in the directory', async () => {
    await close(1)
    const { text } = await readConfigText(node.dir)
    await writeConfig(node.dir, { ...parseConfigText(text), binary: 'tools/contract' })
    const { notes } = await writeBackup(node, fileOf('backup'))
    expect(notes[0]).toBe(`the contract's executable, ${join(node.dir, 'tools/contract')}, is not in it`)
  })

  it('says which file of bin/ cannot be read', async () => {
    await close(1)
    // Gone between the list and the look at it, as when a new program is put in the place of the old one.
    const bin = join(node.dir, 'bin')
    await mkdir(join(bin, 'a'))
    const write = vi.spyOn(ArchiveWriter.prototype, 'write')
    write.mockImplementation(async (_, payload) => {
      if (Buffer.from(payload).includes('"bin/a"')) await rm(join(bin, 'contract'))
    })
    await expect(writeBackup(node, fileOf('backup'))).rejects.toMatchObject({
      name: 'ArchiveError',
      message: expect.stringMatching(/^bin\/ cannot be read: ENOENT.*bin\/contract'/)
    })
    write.mockRestore()
  })

  it('is not made when there is no agreed state, or something is in its place', async () => {
    await changeState('x')
    await commit(node.state)
    await expect(writeBackup(node, fileOf('backup'))).rejects.toMatchObject({ code: 'missing' })
    expect(await readdir(root)).toEqual(['node'])
    await close(1)
    await writeFile(fileOf('backup'), 'precious')
    await expect(writeBackup(node, fileOf('backup'))).rejects.toMatchObject({ code: 'exists' })
    await expect(restoreBackup(fileOf('backup'), fileOf('restored'))).rejects.toMatchObject({ code: 'no-archive' })
  })

  it('is restored through a link, into the empty directory that it leads to', async () => {
    await close(1)
    await writeBackup(node, fileOf('backup'))
    await mkdir(fileOf('disk'))
    await symlink('disk', fileOf('link'))
    await restoreBackup(fileOf('backup'), fileOf('link'))
    expect(await readlink(fileOf('link'))).toBe('disk')
    expect((await loadConfig(fileOf('disk'))).keys).toEqual((await loadConfig(node.dir)).keys)
    await symlink('nowhere', fileOf('dangling'))
    await expect(restoreBackup(fileOf('backup'), fileOf('dangling'))).rejects.toThrow(/is a dangling link/)
  })

  it(
    'is not restored into the place of a mount point, which is said before anything is done',
    needs('root, to mount a file system', isMounted),
    async () => {
      await expect(restoreBackup(fileOf('none'), MOUNT_POINT)).rejects.toMatchObject({
        code: 'exists',
        message: `${MOUNT_POINT} is a mount point: name a directory in it`
      })
    }
  )

  it('leaves nothing of a restore whose terminal is closed', async () => {
    await writeFile(join(contractPaths(node.dir).state, 'large'), Buffer.alloc(32_000_000, 'x'))
    await close(20, await commit(node.state))
    await writeBackup(node, fileOf('backup'))
    const command = startCli(['restore', fileOf('backup'), fileOf('restored')])
    const ended = finishCli(command)
    await waitUntil('the work to begin', async () => (await readdir(root)).some((name) => name.endsWith('.part')), {
      everyMs: 2
    })
    command.kill('SIGHUP')
    await ended
    expect((await readdir(root)).filter((name) => name.endsWith('.part'))).toEqual([])
  })

  it('is no further read once nobody wants it', async () => {
    await close(1)
    await writeBackup(node, fileOf('backup'))
    const signal = AbortSignal.abort(new Error('stopped'))
    // What is damaged in its middle would be found by reading on.
    const bytes = await readFile(fileOf('backup'))
    await writeFile(fileOf('backup'), bytes.fill(0, 100, 200))
    await expect(restoreBackup(fileOf('backup'), fileOf('restored'), { signal })).rejects.toThrow('stopped')
  })

  it('is restored into nothing that is there', async () => {
    await close(1)
    await writeBackup(node, fileOf('backup'))
    await expect(restoreBackup(fileOf('backup'), node.dir)).rejects.toMatchObject({ code: 'exists' })
    await expect(restoreBackup(fileOf('backup'), fileOf('backup'))).rejects.toMatchObject({ code: 'exists' })
    expect((await readdir(root)).sort()).toEqual(['backup', 'node'])
  })
})

it('a restored node renews no approval, and the command lists them', async () => {
  await close(1)
  const [config, hash] = [makeConfig(), 'ab'.repeat(32)]
  const approvals = await Approvals.load(node.ledgers, config)
  await approvals.add({ kind: 'program', hash }, config)
  await approvals.add({ kind: 'set', name: 'threshold', value: 90 }, config)
  await approvals.add({ kind: 'remove-validator', key: config.unl[1] as string }, config, true)
  await writeBackup(node, fileOf('backup'))
  const dir = fileOf('restored')
  const { err } = await callCli(['restore', fileOf('backup'), dir])
  for (const words of [`deploy ${dir} ${hash}`, `config set ${dir} threshold 90`, `unl remove ${dir} ${config.unl[1]}`])
    expect(err).toContain(`  hp-p2p ${words}\n`)
  expect(await withLedgerStore(dir, async (store) => (await Approvals.load(store, config)).own)).toEqual([])
})

describe('the private files', () => {
  const at = (path: string) => join(node.dir, path)
  const listPrivate = async (dir: string) =>
    Object.entries(await listTree(dir)).filter(([path]) => !/^(bin|hist|log|state|cfg\/network-id)(\/|$)/.test(path))
  const restore = async (name = 'backup') => (await restoreBackup(fileOf(name), fileOf('restored'))).dir
  /** Acts as the contract at the moment when a frame with this text is written. */
  function meanwhile(text: string, act: () => Promise<void>): void {
    const { write } = ArchiveWriter.prototype
    vi.spyOn(ArchiveWriter.prototype, 'write').mockImplementation(async function (this: ArchiveWriter, type, payload) {
      if (type === BACKUP_FRAMES.private && Buffer.from(payload).includes(text)) await act()
      await write.call(this, type, payload)
    })
  }

  beforeEach(async () => {
    await close(1)
    await rm(at('bin/outside'))
    await mkdir(at('own/empty'), { recursive: true })
    await writeFile(at('own/key.pem'), 'the signing key')
  })

  it('are restored for their owner alone, and left out with the keys', async () => {
    await writeFile(at('own/large'), randomBytes(2.5 * PIECE_BYTES_MAX))
    await writeFile(at('.tool \n'), '', { mode: 0o755 })
    await writeFile(at('cfg/tlskey.pem'), 'what clients have pinned')
    await symlink('../state/first', at('own/link'))
    expect((await writeBackup(node, fileOf('backup'))).notes).toEqual([expect.stringContaining('mostly own/large (')])
    const dir = await restore()
    expect(await listPrivate(dir)).toEqual(await listPrivate(node.dir))
    expect((await stat(join(dir, 'own/key.pem'))).mode & 0o777).toBe(0o600)
    const { notes } = await writeBackup(node, fileOf('bare'), { keys: false })
    expect(notes).toEqual([expect.stringContaining('lacks .tool ?, cfg/tlskey.pem, own/key.pem, own/large')])
    const bare = await readFile(fileOf('bare'), 'latin1')
    expect([bare.slice(0, 16), /the signing key|have pinned/.test(bare)]).toEqual(['hp-p2p backup 1\n', false])
  })

  it('include no earlier backup, other node, outer link or excess, and a note names each', async () => {
    await writeBackup(node, at('own/monday'))
    await writeFile(at('packed'), gzipSync(await readFile(at('own/monday'))))
    await restoreBackup(at('own/monday'), at('spare'))
    await symlink('/etc', at('outer'))
    await writeFile(at('huge'), Buffer.alloc(2 << 20))
    await writeConfig(node.dir, {
      ...parseConfigText((await readConfigText(node.dir)).text),
      contractstatebytes: 1 << 20
    })
    const { notes } = await writeBackup(node, at('tuesday'))
    expect(notes.shift()).toContain('the contract can read this backup')
    expect(notes.map((note) => /lacks (.*?):/.exec(note)?.[1]).sort()).toEqual([
      'huge',
      'outer',
      'own/monday, packed',
      'spare'
    ])
    const paths = (await listPrivate(await restore('node/tuesday'))).map(([path]) => path)
    expect(paths).toEqual(['cfg', 'cfg/hp.cfg', 'own', 'own/empty', 'own/key.pem'])
  })

  it('may shrink or vanish during the backup, which says so', async () => {
    await writeFile(at('cache'), Buffer.alloc(2 * PIECE_BYTES_MAX))
    await writeFile(at('later'), Buffer.alloc(3 * PIECE_BYTES_MAX))
    meanwhile('"cache"', () => writeFile(at('cache'), 'short').then(() => rm(at('later'))))
    expect((await writeBackup(node, fileOf('backup'))).notes).toEqual([
      expect.stringMatching(/^cache changed during/),
      expect.stringMatching(/mostly cache \([^,]*\): /)
    ])
    expect(await readFile(join(await restore(), 'own/key.pem'), 'utf8')).toBe('the signing key')
  })

  it('are not read through a link that replaces their folder meanwhile', async () => {
    await mkdir(fileOf('hidden'))
    await writeFile(fileOf('hidden/key.pem'), 'not for the contract')
    meanwhile('"own/empty"', () => rename(at('own'), at('old')).then(() => symlink(fileOf('hidden'), at('own'))))
    expect((await writeBackup(node, fileOf('backup'))).notes).toEqual([expect.stringContaining('lacks own/key.pem')])
    expect((await readFile(fileOf('backup'))).includes('not for the contract')).toBe(false)
  })
})

it('a backup with the key is not written where peers would fetch it', async () => {
  await close(1)
  await symlink(join(node.dir, 'state'), fileOf('way'))
  for (const path of ['node/state/backup', 'node/bin/lib/backup', 'way/backup'])
    await expect(writeBackup(node, fileOf(path))).rejects.toThrow('peers can fetch')
  await expect(backUp(node, fileOf('way/nightly/node'), { keep: 3 })).rejects.toThrow('peers can fetch')
  expect(await readdir(join(node.dir, 'state'))).not.toContain('nightly')
  expect((await writeBackup(node, fileOf('node/hist/backup'))).notes.join()).not.toContain('contract can read')
})

describe('a file that is no good backup', () => {
  const refused = async (path: string, code?: string): Promise<string> => {
    const error = await restoreBackup(path, fileOf('restored')).then(
      () => null,
      (failure: unknown) => failure
    )
    expect(error).toBeInstanceOf(ArchiveError)
    if (code !== undefined) expect((error as ArchiveError).code).toBe(code)
    expect((await readdir(root)).filter((name) => name.startsWith('restored'))).toEqual([])
    return (error as ArchiveError).message
  }

  interface Part {
    type: number
    payload: Buffer
  }

  /** The parts of a good backup, to be changed. */
  async function goodParts(): Promise<Part[]> {
    await changeState('a')
    await close(5, await commit(node.state))
    await writeBackup(node, fileOf('backup'))
    const bytes = await readFile(fileOf('backup'))
    const parts: Part[] = []
    for (let spot = bytes.indexOf('\n') + 1; spot < bytes.length - 37;) {
      const length = bytes.readUInt32BE(spot + 1)
      parts.push({ type: bytes.readUInt8(spot), payload: bytes.subarray(spot + 5, spot + 5 + length) })
      spot += 5 + length
    }
    return parts
  }

  async function put(parts: Part[]): Promise<string> {
    await rm(fileOf('altered'), { force: true })
    await writeArchive(fileOf('altered'), 'backup', async (archive) => {
      for (const { type, payload } of parts) await archive.write(type, payload)
    })
    return fileOf('altered')
  }

  const entry = (value: unknown): Part => ({ type: BACKUP_FRAMES.entry, payload: Buffer.from(JSON.stringify(value)) })

  it('because it was cut or altered is refused', async () => {
    await goodParts()
    const good = await readFile(fileOf('backup'))
    for (let cut = 1; cut < good.length; cut += Math.ceil(good.length / 15)) {
      await writeFile(fileOf('altered'), good.subarray(0, good.length - cut))
      await refused(fileOf('altered'), cut >= good.length - 20 ? undefined : 'damaged')
    }
    for (let spot = 20; spot < good.length; spot += Math.ceil(good.length / 15)) {
      const altered = Buffer.from(good)
      altered[spot] = (altered[spot] as number) ^ 0x10
      await writeFile(fileOf('altered'), altered)
      await refused(fileOf('altered'), 'damaged')
    }
  })

  it.each([
    ['../outside', '../outside'],
    ['state/../../outside', 'state/../../outside'],
    ['/tmp/outside', '/tmp/outside'],
    ['state//x', 'state//x'],
    ['state/./x', 'state/./x'],
    ['hist/journal', 'hist/journal'],
    ['cfg/other', 'cfg/other'],
    ['cfg/hp.cfg/x', 'cfg/hp.cfg/x'],
    ['bin', 'bin'],
    ['', ''],
    ['a zero byte', 'state/x\0y'],
    ['a name too long', `state/${'n'.repeat(300)}`],
    ['a path too long', `state/${'n/'.repeat(3000)}n`]
  ])('because of a path as %j is refused', async (_name, path) => {
    const parts = await goodParts()
    for (const value of [
      { kind: 'dir', path },
      { kind: 'file', path, bytes: 0, executable: true },
      { kind: 'link', path, target: 'x' }
    ]) {
      expect(await refused(await put(parts.toSpliced(5, 0, entry(value))), 'damaged')).toContain('the path')
    }
    expect((await readdir(root)).sort()).toEqual(['altered', 'backup', 'node'])
  })

  it.each([
    ['/etc', 'absolute'],
    ['../../../x', 'leaves'],
    ['x/../../y', '..'],
    ['', 'empty']
  ])('because of a link to %j is refused', async (target, what) => {
    const parts = await goodParts()
    for (const path of ['state/link', 'bin/link2']) {
      expect(await refused(await put(parts.toSpliced(5, 0, entry({ kind: 'link', path, target }))))).toContain(what)
    }
  })

  it('because a private file would replace a part of the node, or leave it, is refused', async () => {
    const parts = await goodParts()
    const index = parts.findIndex(({ type }) => type < BACKUP_FRAMES.manifest)
    const file = (path: string) => ({ kind: 'file', path })
    for (const entries of [
      ...['../outside', '/outside', 'hist/journal', 'state/more', 'bin', 'cfg', 'cfg/hp.cfg'].map((path) => [
        file(path)
      ]),
      [{ kind: 'link', path: 'way', target: '..' }],
      [{ kind: 'link', path: 'way', target: 'hist' }, file('way/journal')],
      [{ kind: 'link', path: 'way', target: 'hist/journal' }, file('way')]
    ]) {
      const added = entries.map((value) => ({ ...entry(value), type: BACKUP_FRAMES.private }))
      expect(await refused(await put(parts.toSpliced(index, 0, ...added)), 'damaged')).toContain('the private file')
    }
  })

  it('writes nothing through a link', async () => {
    const parts = await goodParts()
    const through = [
      entry({ kind: 'link', path: 'state/way', target: 'dir' }),
      entry({ kind: 'file', path: 'state/way/x', bytes: 0, executable: false })
    ]
    const index = parts.findIndex(({ payload }) => payload.includes('"state/'))
    expect(await refused(await put(parts.toSpliced(index, 0, ...through)), 'damaged')).toContain('in no directory')
    const twice = [
      entry({ kind: 'link', path: 'state/way', target: 'first' }),
      entry({ kind: 'file', path: 'state/way', bytes: 0, executable: false })
    ]
    expect(await refused(await put(parts.toSpliced(index, 0, ...twice)), 'damaged')).toContain('twice')
  })

  it('because its parts do not fit each other is refused', async () => {
    const parts = await goodParts()
    const [manifest] = parts as [Part]
    const told = JSON.parse(manifest.payload.toString()) as Record<string, unknown>
    const claim = (change: Record<string, unknown>): Part => ({
      type: BACKUP_FRAMES.manifest,
      payload: Buffer.from(JSON.stringify({ ...told, ...change }))
    })
    const first = parts.findIndex(({ payload }) => payload.includes('"state/first"'))
    const config = parts.findIndex(({ payload }) => payload.includes('"cfg/hp.cfg"'))
    const cases: [Part[], string][] = [
      [parts.slice(1), 'its description is missing'],
      [[{ ...manifest, payload: Buffer.from('[') }, ...parts.slice(1)], 'JSON'],
      [[claim({ seq: 99 }), ...parts.slice(1)], 'did not agree'],
      [[claim({ stateRoot: '11'.repeat(32) }), ...parts.slice(1)], 'did not agree'],
      [[claim({ networkId: '11'.repeat(32) }), ...parts.slice(1)], 'another network'],
      [[claim({ seq: -1 }), ...parts.slice(1)], 'its description is invalid'],
      [parts.toSpliced(first, 2), 'its state has root'],
      [parts.toSpliced(first + 1, 1), 'bytes long'],
      [parts.toSpliced(config, 2), 'no hp.cfg'],
      [[...parts, entry({ kind: 'dir', path: 'state/late' })], 'out of order'],
      [[...parts, { type: 200, payload: Buffer.alloc(0) }], 'type 200'],
      [parts.toSpliced(first + 1, 1, { type: BACKUP_FRAMES.piece, payload: Buffer.alloc(2_000_000) }), 'at most'],
      [[...parts, { type: BACKUP_FRAMES.meta, payload: Buffer.from('{"name":"x","value":""}') }], 'no node keeps']
    ]
    for (const [altered, what] of cases) {
      expect(await refused(await put(altered))).toContain(what)
    }
    // Of the ledgers the last may be missing; not the one that agreed on the state.
    expect(await refused(await put(parts.slice(0, -1)), 'damaged')).toContain('did not agree')
  })

  it('whatever its bytes are', async () => {
    await goodParts()
    const good = await readFile(fileOf('backup'))
    await fc.assert(
      fc.property(
        fc.array(fc.tuple(fc.nat(good.length - 38), fc.integer({ min: 0, max: 255 })), { minLength: 1, maxLength: 4 }),
        async (changes) => {
          const altered = Buffer.from(good)
          for (const [spot, byte] of changes) altered[spot] = byte
          if (altered.equals(good)) return
          // With a hash that fits, as an attacker would make it.
          await writeFile(
            fileOf('altered'),
            Buffer.concat([altered.subarray(0, -32), blake3(altered.subarray(0, -37))])
          )
          const error = await restoreBackup(fileOf('altered'), fileOf('restored')).catch((failure: unknown) => failure)
          if (error instanceof Error) expect(['ArchiveError', 'ConfigError']).toContain(error.name)
          await rm(fileOf('restored'), { recursive: true, force: true })
          expect((await readdir(root)).sort()).toEqual(['altered', 'backup', 'node'])
        }
      ),
      { numRuns: 40 }
    )
  })
})

it('holds the guests of all validators, also in the next backup, and names the connected observers', async () => {
  const agreed = makeConfig()
  const [self, host] = agreed.unl as [string, string]
  const [own, hosted, observer] = USERS as [string, string, string]
  const chain = {
    agreed,
    isValidator: (key: string) => agreed.unl.includes(key),
    dates: { validatorsSince: 0, removedAt: () => 0 }
  }
  const lists = await GuestLists.open({ self, chain, ledgers: node.ledgers })
  await lists.setObserver(own, true)
  await lists.take(host, { guests: [{ key: hosted, untilMs: 0 }], seq: 0, since: 0 })
  await writeBackup(node, fileOf('guests'), { observers: [observer] })
  await restoreBackup(fileOf('guests'), fileOf('restored'))
  await withLedgerStore(fileOf('restored'), async (ledgers) => {
    expect((await GuestLists.open({ self, chain, ledgers })).permanent()).toEqual([])
    const held = await HeldGuests.open({ chain, ledgers, observers: [] })
    expect([held.own, held.has(own), held.has(hosted)]).toEqual([[own], true, true])
    expect(Buffer.from((await ledgers.getMeta(RESTORED_META)) ?? []).toString()).toContain(observer)
  })
  await backupDirectory(fileOf('restored'), fileOf('next'))
  expect((await restoreBackup(fileOf('next'), fileOf('again'))).holds.guests).toEqual([own])
})

it("holds the observers of an open node's hp.cfg, for when it is closed", async () => {
  const observers = USERS.slice(0, 1)
  await editSettings({ observers, restrict: false })
  await writeBackup(node, fileOf('backup'))
  const { dir, holds } = await restoreBackup(fileOf('backup'), fileOf('restored'))
  expect(holds.guests).toEqual([])
  const chain = { isValidator: () => false, dates: { removedAt: () => 0 } }
  const held = await withLedgerStore(dir, (ledgers) => HeldGuests.open({ chain, ledgers, observers }))
  expect(held.own).toEqual(observers)
})

it('holds the integrations until each is confirmed or renewed', async () => {
  const before = await IntegrationStore.open(node.dir)
  for (const name of ['erp', 'crm', 'old']) await before.add(name, undefined, 0)
  await writeBackup(node, fileOf('backup'))
  const { dir, holds } = await restoreBackup(fileOf('backup'), fileOf('restored'))
  expect(holds.integrations).toEqual(['erp', 'crm', 'old'])
  // Release 0.13 reads only this field.
  expect(await readFile(join(dir, 'cfg/integrations.json'), 'utf8')).not.toContain(
    `"tokenHash": "${before.get('erp').tokenHash}"`
  )
  expect.soft(describeHolds(dir, holds)[0]?.remedy).toMatch(/integration renew.*--confirm.*replaced/)
  const confirmed = await callCli(['integration', 'edit', dir, 'erp', '--confirm'])
  expect(confirmed).toMatchObject({ code: 0, err: expect.stringMatching(/token.*works again.*integration renew/) })
  expect((await callCli(['integration', 'edit', dir, 'erp', '--confirm'])).err).toBe('')
  await callJson(['integration', 'renew', dir, 'crm'])
  const after = await IntegrationStore.open(dir)
  expect(after.list().map(({ isHeld }) => isHeld)).toEqual([undefined, undefined, true])
  expect(after.get('erp')).toEqual(before.get('erp'))
  expect(after.get('crm').tokenHash).not.toBe(before.get('crm').tokenHash)
})

it("has the peers' addresses, the bans and the node's name", async () => {
  const [known, banned] = USERS as [string, string]
  const peers = {
    [`/hp/addresses/${known}`]: [{ transport: '/ip4/127.0.0.1/tcp/22960/ws', workedMs: 5 }],
    [`/hp/bans/${banned}`]: { reason: 'floods', untilMs: 9e12, durationMs: 9e12 }
  }
  await closeNode()
  await restorePeers(contractPaths(node.dir).hist, peers)
  await saveDefaultName(node.dir, 'north')
  await backupDirectory(node.dir, fileOf('backup'))
  const { dir } = await restoreBackup(fileOf('backup'), fileOf('restored'))
  expect(await saveStoppedPeers(contractPaths(dir).hist, [], log)).toEqual(peers)
  expect(await readDefaultName(dir)).toBe('north')
  await backupDirectory(node.dir, fileOf('keyless'), { keys: false })
  const auditor = await restoreBackup(fileOf('keyless'), fileOf('auditor'))
  expect(await saveStoppedPeers(contractPaths(auditor.dir).hist, [], log)).toEqual({})
})

it("counts no backup without the key or the program, and none of the console's", async () => {
  const health = () => examineBackups(readBackupStatus(node.dir))
  await backUp(node, fileOf('keyless'), { keys: false })
  await backUp(node, contractPaths(node.dir).backups, { keep: 1 })
  expect(JSON.stringify(health())).toMatch(/no backup is recorded; the console's backups do not count/)
  await backUp(node, fileOf('whole'), {})
  expect(health().state).toBe('ok')
  await rm(join(node.dir, 'bin/contract'))
  await backUp(node, fileOf('lacking'), { isProgramWhole })
  await backUp(node, fileOf('auditor'), { keys: false, isProgramWhole })
  expect(readBackupStatus(node.dir)).toMatchObject({
    last: { path: fileOf('whole') },
    failure: { reason: expect.stringContaining('lacking may lack the program') }
  })
})

async function editSettings(keys: object): Promise<void> {
  await writeConfig(node.dir, { ...parseConfigText((await readConfigText(node.dir)).text), ...keys })
}

it('brings a node back on a machine that lacks its TLS files and the volume of a linked key', async () => {
  const [{ cert, key }, vault] = [createSelfSigned(), fileOf('vault')]
  const tls = { certPath: join(vault, 'cert.pem'), keyPath: join(vault, 'key.pem') }
  await mkdir(vault)
  await writeFile(tls.certPath, cert)
  await writeFile(tls.keyPath, key)
  await writeFile(join(vault, 'secret'), 'linked')
  await symlink(join(vault, 'secret'), join(node.dir, 'cfg/secret'))
  await editSettings({ pubcert: tls.certPath, pubkeyfile: tls.keyPath })
  await backUp(node, fileOf('backup'), {})
  expect(examineBackups(readBackupStatus(node.dir)).state).toBe('ok')
  // The originals are the ones that get renewed.
  const beside = await restoreBackup(fileOf('backup'), fileOf('beside'))
  expect((await loadConfig(beside.dir)).users.tls).toEqual(tls)
  expect((await readdir(join(beside.dir, 'cfg'))).sort()).toEqual(['hp.cfg', 'network-id', 'secret'])

  await rm(vault, { recursive: true })
  const elsewhere = await restoreBackup(fileOf('backup'), fileOf('elsewhere'))
  expect(elsewhere.notes).toEqual([expect.stringContaining('which nothing renews')])
  await backupDirectory(elsewhere.dir, fileOf('next'))
  const { dir } = await restoreBackup(fileOf('next'), fileOf('again'))
  expect(await readFile((await loadConfig(dir)).users.tls?.keyPath ?? '', 'utf8')).toBe(String(key))
  expect(await readFile(join(dir, 'cfg/secret'), 'utf8')).toBe('linked')
})

it.each([
  ['the files', { 'cfg/cert.pem': 'cert.pem', 'cfg/key.pem': 'key.pem' }, 'cfg'],
  ['their folder', { 'cfg/tls': '' }, 'cfg/tls']
])("restores links to certbot's certificate, or says that nothing renews it: %s", async (_, links, folder) => {
  const [{ cert, key }, live] = [createSelfSigned(), fileOf('live')]
  await mkdir(live)
  await writeFile(join(live, 'cert.pem'), cert)
  await writeFile(join(live, 'key.pem'), key)
  for (const [path, name] of Object.entries(links)) await symlink(join(live, name), join(node.dir, path))
  await editSettings({ pubcert: `${folder}/cert.pem`, pubkeyfile: `${folder}/key.pem` })
  expect((await backUp(node, fileOf('backup'), {})).lacksFiles).toBeUndefined()
  const beside = await restoreBackup(fileOf('backup'), fileOf('beside'))
  await writeFile(join(live, 'cert.pem'), 'renewed')
  expect([beside.notes, await readFile(join(beside.dir, folder, 'cert.pem'), 'utf8')]).toEqual([[], 'renewed'])

  await rm(join(live, 'cert.pem'))
  const elsewhere = await restoreBackup(fileOf('backup'), fileOf('elsewhere'))
  expect(elsewhere.notes).toEqual([expect.stringContaining('which nothing renews')])
  expect((await backupDirectory(elsewhere.dir, fileOf('next'))).lacksFiles).toBeUndefined()
})

it('counts a backup without lost+found and the links to installed programs', async () => {
  await mkdir(join(node.dir, 'cfg/lost+found'))
  await symlink('/nowhere', join(node.dir, 'cfg/lost+found/#12'))
  await symlink(process.execPath, join(node.dir, 'python'))
  await backUp(node, fileOf('backup'), {})
  expect(examineBackups(readBackupStatus(node.dir)).state).toBe('ok')
})

it.each([
  ['lost.pem', () => editSettings({ pubcert: '../lost.pem', pubkeyfile: '../lost.pem' })],
  ['cfg/unmounted', () => symlink(fileOf('vault/key'), join(node.dir, 'cfg/unmounted'))],
  [
    'own.db',
    async () => {
      await editSettings({ contractstatebytes: 2 ** 20 })
      await writeFile(join(node.dir, 'own.db'), Buffer.alloc(2 ** 20 + 1))
    }
  ]
])('counts no backup that lacks %s, and spares only the last complete one', async (name, prepare) => {
  const whole = await backUp(node, fileOf('backups'), { keep: 1 })
  await prepare()
  await backUp(node, fileOf('backups'), { keep: 1 })
  const last = await backUp(node, fileOf('backups'), { keep: 1 })
  const left = (await readdir(fileOf('backups'))).map((each) => join(fileOf('backups'), each))
  expect(left.sort()).toEqual([whole.path, last.path].sort())
  expect(readBackupStatus(node.dir).last?.path).toBe(whole.path)
  expect(examineBackups(readBackupStatus(node.dir))).toMatchObject({
    code: 'backup-failed',
    found: expect.stringContaining(name)
  })
})
