import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  unlinkSync,
  utimesSync,
  writeFileSync
} from 'node:fs'
import { open as openFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import * as pb from '../../../../src/base/codec/pb/join.ts'
import { prepareProgram, writeBin } from '../../../../src/cli/project/prepare.ts'
import type { CommandOptions } from '../../../../src/cli/project/start-command.ts'
import { Approvals } from '../../../../src/governance/approvals.ts'
import { selectKept } from '../../../../src/governance/deploy/history.ts'
import { type DeployParts, openPrograms } from '../../../../src/governance/deploy/index.ts'
import { Programs } from '../../../../src/governance/deploy/programs.ts'
import { ProgramStore } from '../../../../src/governance/deploy/store.ts'
import { ProgramFetcher, servePrograms } from '../../../../src/governance/deploy/transfer.ts'
import { manifestHash } from '../../../../src/governance/programs/manifest.ts'
import type { Network, RequestHandler } from '../../../../src/network/index.ts'
import { makeTempDir } from '../../../helpers/cluster.ts'
import { openStore } from '../../engine/replication/execution-rig.ts'
import { GENESIS, log } from '../../storage/ledger/chain.ts'

const HOUR_MS = 3_600_000

const RUN = { binary: 'bin/run', args: [] as string[] }
const { signal } = new AbortController()
type Peer = (request: Uint8Array) => Promise<Uint8Array>

/** Files without an extension are executable. */
async function folderOf(files: Record<string, string>): Promise<string> {
  const folder = await makeTempDir()
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true })
    writeFileSync(join(folder, name), text, { mode: name.includes('.') ? 0o644 : 0o755 })
  }
  return folder
}

const bundle = async (path: string, current = RUN, options: CommandOptions = {}) =>
  prepareProgram(path, { ...options, replaces: current, workDir: await makeTempDir() })

async function addTo(store: ProgramStore, text: string): Promise<string> {
  const program = await bundle(await folderOf({ run: text }))
  await store.add(program.manifest, (root) => writeBin(program, root))
  return manifestHash(program.manifest)
}

async function serve(store: ProgramStore): Promise<Peer> {
  let handler: RequestHandler | undefined
  const handle = async (_name: string, _version: number, _limits: object, given: RequestHandler) => (handler = given)
  await servePrograms({ handle } as unknown as Network, store)
  return handler as Peer
}

function open(dir: string, peers: Peer[] = []): Programs {
  const store = new ProgramStore(dir)
  const network = { request: (peer: string, _: string, body: Uint8Array) => (peers[Number(peer)] as Peer)(body) }
  const fetcher = new ProgramFetcher({ network, store, sources: () => Object.keys(peers) })
  return new Programs({
    store,
    fetcher,
    originalBinary: '',
    findNeeded: async () => ({ hashes: [], agreedMs: 0 }),
    signal,
    log
  })
}

const installedIn = (dir: string) => readFileSync(join(dir, 'bin', 'run'), 'utf8')

describe('the program in bin/', () => {
  it('comes only from a peer whose manifest and files have the agreed hash', async () => {
    const source = new ProgramStore(await makeTempDir())
    const [hash, other, honest] = [await addTo(source, 'good'), await addTo(source, 'evil'), await serve(source)]
    const swap: Peer = (body) =>
      honest(pb.ContractRequest.encode({ ...pb.ContractRequest.decode(body), program: Buffer.from(other, 'hex') }))
    const swapFiles: Peer = (body) => (pb.ContractRequest.decode(body).path === '' ? honest(body) : swap(body))
    const peers = [swap, swapFiles, async () => Buffer.from('nonsense')]
    const dir = await folderOf({ 'bin/run': 'original' })
    const programs = open(dir, peers)
    expect(await programs.prepare(hash)).toBeNull()
    expect(programs.problem).toMatch(/no peer hands over/)
    expect([installedIn(dir), readdirSync(join(dir, 'hist', 'programs'))]).toEqual(['original', []])
    peers.push(honest)
    expect(await programs.prepare(hash)).toEqual({ program: { hash, ...RUN } })
    expect([installedIn(dir), programs.problem]).toEqual(['good', null])
    const outside = pb.ContractRequest.encode({ program: Buffer.from(hash, 'hex'), path: 'bin/../manifest' })
    await expect(honest(outside)).rejects.toThrow(/not a path in bin/)
  })

  it('is made whole after a crash in a switch, in both directions', async () => {
    const dir = await folderOf({ 'bin/run': 'original', 'hist/programs/original/bin/half': 'of an earlier attempt' })
    const hash = await addTo(new ProgramStore(dir), 'new')
    await open(dir).prepare(hash)
    for (const [wanted, text] of [
      [hash, 'new'],
      [undefined, 'original']
    ]) {
      writeFileSync(join(dir, 'bin', 'run'), 'cut')
      writeFileSync(join(dir, 'bin', 'stray'), '')
      await open(dir).prepare(wanted)
      expect([installedIn(dir), readdirSync(join(dir, 'bin'))]).toEqual([text, ['run']])
    }
  })

  it('is switched by replacing only the files that differ', async () => {
    const dir = await folderOf({ 'bin/run': 'original', 'bin/same': 'kept' })
    const programs = open(dir)
    const program = await bundle(await folderOf({ run: 'new', same: 'kept' }))
    await programs.store.add(program.manifest, (root) => writeBin(program, root))
    const before = statSync(join(dir, 'bin/same')).mtimeMs
    await programs.prepare(manifestHash(program.manifest))
    expect([installedIn(dir), statSync(join(dir, 'bin/same')).mtimeMs]).toEqual(['new', before])
  })

  it('leaves the folder alone that a linked bin/ leads to', async () => {
    const [dir, shared] = [await makeTempDir(), await folderOf({ 'bin/run': 'shared' })]
    symlinkSync(join(shared, 'bin'), join(dir, 'bin'))
    await open(dir).prepare(await addTo(new ProgramStore(dir), 'new'))
    expect([installedIn(dir), installedIn(shared)]).toEqual(['new', 'shared'])
  })

  it('stays while a read runs, and later reads wait for the new one', async () => {
    const dir = await folderOf({ 'bin/run': 'original' })
    const programs = open(dir)
    const hash = await addTo(programs.store, 'new')
    const manifest = await programs.fetcher.program(hash, signal)
    vi.spyOn(programs.fetcher, 'program').mockResolvedValue(manifest)
    const install = vi.spyOn(programs.store, 'install')
    const [later] = await programs.use(undefined, async () => {
      void programs.prepare(hash)
      await new Promise(setImmediate)
      expect(install).not.toHaveBeenCalled()
      return [programs.use(undefined, async ({ program }) => [program?.hash, installedIn(dir)])]
    })
    expect(await later).toEqual([hash, 'new'])
    await programs.prepare(hash)
  })

  it('is set aside when it is damaged and added again', async () => {
    const dir = await makeTempDir()
    const store = new ProgramStore(dir, log)
    const hash = await addTo(store, 'sound')
    writeFileSync(join(store.rootOf(hash), 'bin', 'run'), 'damaged')
    await addTo(store, 'sound')
    expect(await store.verified(hash)).not.toBeNull()
    expect(readFileSync(join(dir, 'hist', 'set-aside', 'program-1', 'bin', 'run'), 'utf8')).toBe('damaged')
  })

  it('is kept for the kept ledgers and for going back, and few others are', async () => {
    const deployments = Array.from({ length: 20 }, (_, index) => ({ hash: String(index), seq: index * 10 }))
    expect([1, 39, 40, 500].map((first) => selectKept(deployments, first)[0])).toEqual(['0', '3', '4', '12'])
    const store = new ProgramStore(await makeTempDir())
    const needed = await addTo(store, 'needed')
    for (const text of 'abcdef') await addTo(store, text)
    await store.prune(new Set([needed]), Date.now() + 2 * HOUR_MS)
    expect(existsSync(store.rootOf(needed))).toBe(true)
    expect(readdirSync(dirname(store.rootOf(needed)))).toHaveLength(5)
  })

  it('is kept while a withdrawn approval can count, however many follow before the next ledger', async () => {
    const store = new ProgramStore(await makeTempDir())
    const [withdrawn, unused] = [await addTo(store, 'withdrawn'), await addTo(store, 'unused')]
    const longAgo = new Date(Date.now() - 48 * HOUR_MS)
    for (const hash of [withdrawn, unused]) utimesSync(store.rootOf(hash), longAgo, longAgo)
    const lastLedgerMs = Date.now() - 5 * HOUR_MS
    await store.markUsed(withdrawn)
    for (const text of 'abcdef') await addTo(store, text)
    await store.prune(new Set(), lastLedgerMs)
    expect([withdrawn, unused].map((hash) => existsSync(store.rootOf(hash)))).toEqual([true, false])
  })

  it('has the mark of its last use synced', async () => {
    const store = new ProgramStore(await makeTempDir())
    const hash = await addTo(store, 'withdrawn')
    const folder = await openFile(store.rootOf(hash))
    await folder.close()
    const sync = vi.spyOn(Object.getPrototypeOf(folder), 'sync')
    onTestFinished(() => sync.mockRestore())
    await store.markUsed(hash)
    expect(sync).toHaveBeenCalledOnce()
  })

  it('is kept while its approval is held back', async () => {
    const dir = await makeTempDir()
    const store = new ProgramStore(dir)
    const [held, unused] = [await addTo(store, 'held'), await addTo(store, 'unused')]
    for (const hash of [held, unused]) utimesSync(store.rootOf(hash), new Date(0), new Date(0))
    for (const text of 'abcd') await addTo(store, text)
    const { ledgers, close } = await openStore()
    await close()
    const approvals = await Approvals.load(ledgers, GENESIS.config)
    await approvals.add({ kind: 'program', hash: held }, GENESIS.config)
    approvals.guardWith(() => 'it would damage the present state')
    const config = { dir, contract: { binary: 'sh', args: [] } }
    const parts = {
      config,
      ledgers,
      approvals,
      signal,
      log,
      chain: { agreed: {} },
      network: { handle: async () => {} }
    }
    await (await openPrograms(parts as unknown as DeployParts)).prune()
    expect([held, unused].map((hash) => existsSync(store.rootOf(hash)))).toEqual([true, false])
  })
})

describe('what deploy makes of a path', () => {
  it('keeps the interpreter for a script, and takes the command of a contract.json', async () => {
    const folder = await folderOf({ 'v2.py': '', run: '' })
    const python = { binary: 'python3', args: ['-B', 'bin/v1.py'] }
    const script = join(folder, 'v2.py')
    expect((await bundle(script, python)).manifest).toMatchObject({ binary: 'python3', args: ['-B', 'bin/v2.py'] })
    expect((await bundle(script, RUN, { binary: 'python3' })).manifest.args).toEqual(['bin/v2.py'])
    expect((await bundle(join(folder, 'run'), python)).manifest).toMatchObject(RUN)
    expect((await bundle('examples/counter')).manifest).toMatchObject({ binary: 'bin/counter.sh', args: [] })
  })

  it('refuses what cannot start', async () => {
    const folder = await folderOf({ 'v2.py': '', crlf: '#!/bin/sh\r\n' })
    await expect(bundle(folder)).rejects.toThrow(/needs bin\/run.*--binary/)
    await expect(bundle(folder, RUN, { binary: 'python3' })).rejects.toThrow(/names none of the deployed files/)
    await expect(bundle(join(folder, 'v2.py'))).rejects.toThrow(/not executable/)
    await expect(bundle(join(folder, 'crlf'))).rejects.toThrow(/cannot be started/)
    await expect(bundle('examples/upgrade')).rejects.toThrow(/in the state/)
  })

  it('publishes no hidden file, no node’s key and nothing outside the folder', async () => {
    const folder = await folderOf({ run: '', '.env': '', 'node/cfg/hp.cfg': '' })
    await expect(bundle(folder)).rejects.toThrow(/secret key/)
    rmSync(join(folder, 'node'), { recursive: true })
    for (const target of [await makeTempDir(), '.', 'nowhere']) {
      symlinkSync(target, join(folder, 'link'))
      await expect(bundle(folder)).rejects.toThrow(/the link/)
      unlinkSync(join(folder, 'link'))
    }
    expect((await bundle(folder)).manifest.files.map(({ path }) => path)).toEqual(['bin/run'])
  })
})
