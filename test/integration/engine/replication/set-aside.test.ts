import fs from 'node:fs'
import { dirname, join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { LevelDatastore } from 'datastore-level'
import { pino } from 'pino'
import * as v from 'valibot'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { BYTES_MAX, ENTRIES_MAX } from '../../../../src/base/util/set-aside.ts'
import { Journal, openJournalFile } from '../../../../src/engine/replication/driver/journal.ts'
import { Approvals } from '../../../../src/governance/approvals.ts'
import { openPeerStore } from '../../../../src/network/peers/database.ts'
import { examineSetAside } from '../../../../src/operator/diagnosis/files.ts'
import { KEYS } from '../../../../src/storage/ledger/keys.ts'
import { LedgerStore } from '../../../../src/storage/ledger/store.ts'
import { readStored } from '../../../../src/storage/ledger/stored-json.ts'
import { useCachedVerification } from '../../../helpers/cached-verification.ts'
import { asideIn, entryOf, listSetAside, readValues } from '../../../helpers/set-aside.ts'
import { type Closed, certify, GENESIS, makeChain, makeDir, nextOf } from '../../../unit/storage/ledger/chain.ts'
import { Sandbox } from '../../../unit/storage/state/helpers.ts'

useCachedVerification()

const GARBAGE = Buffer.from('written by a release to come')
const chain = makeChain(11)

let dir: Awaited<ReturnType<typeof makeDir>>
let hist: string
let warnings: string[]
const log = pino({ level: 'warn' }, { write: (line) => void warnings.push(JSON.parse(line).msg) })

beforeEach(async () => {
  dir = await makeDir()
  hist = dirname(dir.path)
  fs.mkdirSync(hist)
  warnings = []
})
afterEach(async () => {
  vi.restoreAllMocks()
  await dir.remove()
})

describe('the folder', () => {
  it('keeps the first and the newest entries of each kind, and doctor names it', async () => {
    const aside = asideIn(hist)
    expect(await examineSetAside(dirname(hist))).toEqual([])
    await aside.copy('dropped-ledgers', [GARBAGE], 'why')
    for (let count = 0; count < ENTRIES_MAX + 2; count++) await aside.copy('journal', [GARBAGE], 'why')
    const newest = Array.from({ length: ENTRIES_MAX - 1 }, (_, index) => `journal-${index + 4}`)
    expect(listSetAside(hist)).toEqual(['dropped-ledgers-1', 'journal-1', ...newest])
    expect(JSON.stringify(await examineSetAside(dirname(hist)))).toContain(join(hist, 'set-aside'))
  })

  it('bounds the bytes between the first entry and the newest', async () => {
    for (let count = 0; count < 5; count++) {
      fs.mkdirSync(join(hist, 'peers'))
      fs.writeFileSync(join(hist, 'peers', 'sparse'), '')
      fs.truncateSync(join(hist, 'peers', 'sparse'), BYTES_MAX * 0.75)
      await asideIn(hist).move('peers', join(hist, 'peers'), 'why')
    }
    expect(listSetAside(hist)).toEqual(['peers-1', 'peers-4', 'peers-5'])
  })
})

describe('a repair of the ledger store', () => {
  async function open(): Promise<LedgerStore> {
    const store = await LedgerStore.open(dir.path, { log })
    onTestFinished(() => store.close())
    return store
  }

  async function withLevel<T>(use: (level: ClassicLevel<string, Buffer>) => Promise<T>): Promise<T> {
    const level = new ClassicLevel<string, Buffer>(dir.path, { valueEncoding: 'buffer' })
    return await use(level).finally(() => level.close())
  }
  const spoil = (key: object) => withLevel((level) => level.put(key.toString(), GARBAGE))
  const readAll = () => withLevel(async (level) => new Map(await level.iterator().all()))
  const fileEndingIn = (end: string) => fs.readdirSync(dir.path).find((name) => name.endsWith(end)) as string

  function flipByte(name: string, at: number): Buffer {
    const bytes = fs.readFileSync(join(dir.path, name))
    bytes.writeUInt8(bytes.readUInt8(at) ^ 255, at)
    fs.writeFileSync(join(dir.path, name), bytes)
    return bytes
  }

  function expectReplaced(key: object): void {
    expect(listSetAside(hist)).toEqual(['replaced-values-1'])
    expect(readValues(hist, 'replaced-values-1')).toEqual(new Map([[key.toString(), GARBAGE]]))
  }

  beforeEach(async () => {
    const store = await open()
    await store.putGenesis(GENESIS)
    for (const { ledger, certificate, outputs } of chain) {
      await store.append(ledger, certificate, { sync: false })
      await store.putOutputs(ledger.header.seq, outputs)
    }
    await store.close()
  })

  it('sets nothing aside where nothing is damaged', async () => {
    const store = await open()
    const { ledger, certificate, outputs } = chain[4] as Closed
    await store.replace(ledger, certificate, GENESIS.config)
    await store.putOutputs(5, outputs)
    await store.executions.begin(ledger)
    await store.putMeta('claim', Buffer.from('null'))
    expect(await readStored(store, 'claim', v.string())).toBeNull()
    expect([listSetAside(hist), warnings]).toEqual([[], []])
  })

  it('keeps every value of the ledgers that it drops, and says where', async () => {
    await spoil(KEYS.ledger(8))
    const before = await readAll()
    const store = await open()
    expect(store.tip().seq).toBe(7)
    await store.close()
    const after = await readAll()
    const dropped = [...before].filter(([key]) => !after.has(key))
    expect(dropped.map(([key]) => key)).toContain(KEYS.ledger(11).toString())
    expect([...readValues(hist, 'dropped-ledgers-1')]).toEqual(expect.arrayContaining(dropped))
    expect(warnings.join()).toContain(entryOf(hist, 'dropped-ledgers-1'))
  })

  it('drops nothing if it cannot keep it', async () => {
    await spoil(KEYS.ledger(8))
    const before = await readAll()
    fs.writeFileSync(join(hist, 'set-aside'), 'no folder')
    await expect(open()).rejects.toMatchObject({ code: 'io', message: expect.stringContaining('cannot be set aside') })
    expect(await readAll()).toEqual(before)
  })

  it('keeps the part of a ledger that a peer’s copy replaces', async () => {
    await spoil(KEYS.inputs(5))
    const { ledger, certificate } = chain[4] as Closed
    await (await open()).replace(ledger, certificate, GENESIS.config)
    expectReplaced(KEYS.inputs(5))
  })

  it.each([
    ['a peer', 5, (store: LedgerStore, { outputs }: Closed) => store.putOutputs(5, outputs)],
    ['a replay', 5, finish],
    ['an execution of the tip', 11, finish],
    ['the next ledger', 11, (store: LedgerStore) => nextOf(store).then((next) => store.append(next, certify(next)))]
  ])('keeps damaged outputs that %s replaces', async (_, seq, replace) => {
    await spoil(KEYS.outputs(seq))
    await replace(await open(), chain[seq - 1] as Closed)
    expectReplaced(KEYS.outputs(seq))
  })

  function finish(store: LedgerStore, { ledger, outputs }: Closed): Promise<void> {
    const { stateRoot, outputsRoot } = (chain[ledger.header.seq]?.ledger ?? ledger).header.result
    return store.executions.finish(ledger, { status: 'ok', stateRoot, outputsRoot }, outputs)
  }

  it('keeps a damaged execution record', async () => {
    await spoil(KEYS.execution(11))
    await (await open()).executions.begin((chain[10] as Closed).ledger)
    expectReplaced(KEYS.execution(11))
  })

  it.each([
    ['wishes', (store: LedgerStore) => Approvals.load(store, GENESIS.config)],
    ['invitations', (store: LedgerStore) => readStored(store, 'invitations', v.array(v.string()))]
  ])('keeps unreadable %s, once', async (name, read) => {
    await spoil(KEYS.meta(name))
    const store = await open()
    await read(store)
    await read(store)
    expectReplaced(KEYS.meta(name))
  })

  it('keeps a damaged copy of the genesis', async () => {
    fs.writeFileSync(`${dir.path}.genesis`, GARBAGE)
    await open()
    expect(fs.readFileSync(entryOf(hist, 'genesis-1'))).toEqual(GARBAGE)
  })

  it('keeps a log of which LevelDB skips a part', async () => {
    const name = fileEndingIn('.log')
    const bytes = flipByte(name, 4000)
    expect((await open()).tip().seq).toBeLessThan(11)
    expect(fs.readFileSync(join(entryOf(hist, 'ledger-files-1'), name))).toEqual(bytes)
    expect(warnings.join()).toContain(entryOf(hist, 'ledger-files-1'))
  })

  it.each([1, 20])('keeps a log that lacks its last %d bytes, and does not blame the disk', async (missing) => {
    const log = join(dir.path, fileEndingIn('.log'))
    fs.truncateSync(log, fs.statSync(log).size - missing)
    await open()
    expect(listSetAside(hist)).toContain('ledger-files-1')
    expect(warnings.join()).toContain('cut short')
    expect(warnings.join()).not.toMatch(/damaged|faults/)
  })

  it('blames the disk for a flipped length that makes a record reach beyond its log', async () => {
    await open().then((store) => store.putMeta('note', GARBAGE).then(() => store.close()))
    const log = join(dir.path, fileEndingIn('.log'))
    const bytes = fs.readFileSync(log)
    bytes.writeUInt16LE(bytes.readUInt16LE(4) ^ 0x4000, 4)
    fs.writeFileSync(log, bytes)
    await open()
    expect(warnings.join()).toContain('check the disk for faults')
  })

  it('does not take a failure of its own system calls for damage', async () => {
    flipByte(fileEndingIn('.log'), 4000)
    fs.symlinkSync('nowhere', join(dir.path, 'lost'))
    await expect(open()).rejects.toMatchObject({ code: 'io', message: expect.stringContaining('ENOENT') })
  })

  it('keeps a damaged table as it was', async () => {
    await readAll()
    const name = fileEndingIn('.ldb')
    const bytes = flipByte(name, 10)
    fs.writeFileSync(join(dir.path, 'unmerged'), '')
    await open().catch(() => {})
    expect(fs.readFileSync(join(entryOf(hist, 'ledger-files-1'), `${name}.original`))).toEqual(bytes)
    expect(fs.readdirSync(dir.path)).not.toContain('lost')
  })
})

it('the vote journal is kept before its unreadable end is dropped', async () => {
  const path = join(hist, 'journal')
  const reopen = async () => {
    const opened = await Journal.open(await openJournalFile(path), '01'.repeat(32), '02'.repeat(32), asideIn(hist))
    await opened.journal.close()
  }
  await reopen()
  fs.appendFileSync(path, GARBAGE)
  const bytes = fs.readFileSync(path)
  await reopen()
  await reopen()
  expect(listSetAside(hist)).toEqual(['journal-1'])
  expect(fs.readFileSync(entryOf(hist, 'journal-1'))).toEqual(bytes)
})

it('a damaged peer store is kept', async () => {
  const store = new LevelDatastore(join(hist, 'peers'))
  await openPeerStore(store, log)
  await store.close()
  fs.writeFileSync(join(hist, 'peers', 'CURRENT'), GARBAGE)
  await openPeerStore(store, log)
  await store.close()
  expect(fs.readFileSync(join(entryOf(hist, 'peers-1'), 'CURRENT'))).toEqual(GARBAGE)
  expect(warnings).toEqual([expect.stringContaining(entryOf(hist, 'peers-1'))])
})

describe('a repair of the state', () => {
  let box: Sandbox
  let root: string
  const kept = (name: string) => entryOf(dirname(box.metaDir), name)

  beforeEach(async () => {
    box = new Sandbox()
    const store = await box.open()
    box.write('a', 'content')
    root = (await store.scan()).root
    await store.commit(root)
    await store.close()
  })
  afterEach(() => box.destroy())

  it.each([
    ['a journal', fs.writeFileSync],
    ['the end of a journal', fs.appendFileSync]
  ])('keeps %s that it cannot read', async (_, write) => {
    write(join(box.metaDir, 'journal'), GARBAGE)
    expect(await (await box.open()).recover(root)).not.toBe('unknown')
    expect(fs.readFileSync(kept('state-journal-1'))).toEqual(GARBAGE)
  })

  it.each(['state directory', 'snapshot'])('keeps an unreadable file of the %s until it replaces it', async (place) => {
    const { ino } = fs.statSync(join(place === 'snapshot' ? join(box.metaDir, 'snapshot') : box.stateDir, 'a'))
    fs.rmSync(join(box.metaDir, 'index'))
    const read = fs.readSync
    vi.spyOn(fs, 'readSync').mockImplementation(((fd: number, ...rest: [Buffer, number, number, number]) => {
      if (fs.fstatSync(fd).ino === ino) throw Object.assign(new Error('EIO: i/o error, read'), { code: 'EIO' })
      return read(fd, ...rest)
    }) as typeof read)
    const store = await box.open()
    await store.examine()
    expect(fs.existsSync(kept('state-file-1'))).toBe(false)
    expect(await store.recover(root)).toBe('restored')
    expect(fs.statSync(kept('state-file-1')).ino).toBe(ino)
    expect(box.read('a')).toBe('content')
  })
})
