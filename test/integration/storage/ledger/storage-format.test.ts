import fs from 'node:fs'
import { dirname, join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { blake3Hex } from '../../../../src/base/crypto/index.ts'
import { STORAGE_FORMAT } from '../../../../src/base/util/storage-format.ts'
import { LedgerStore } from '../../../../src/storage/ledger/store.ts'
import { callCli } from '../../../helpers/call-cli.ts'
import { makeTempDir } from '../../../helpers/cluster.ts'
import { unpackRelease } from '../../../helpers/release.ts'
import { certify, GENESIS, log, makeDir, nextOf } from '../../../unit/storage/ledger/chain.ts'

const NEWER = STORAGE_FORMAT + 1
const REFUSAL = new RegExp(`has storage format ${NEWER}, .*install the newer hp-p2p again, or restore a backup`)

async function withLevel<T>(path: string, use: (level: ClassicLevel) => Promise<T>): Promise<T> {
  const level = new ClassicLevel(path)
  return await use(level).finally(() => level.close())
}
const readMark = (path: string) => withLevel(path, (level) => level.get('/layout'))
const writeMark = (path: string, mark: number) => withLevel(path, (level) => level.put('/layout', String(mark)))

function readTree(dir: string): Record<string, string> {
  const names = fs.readdirSync(dir, { recursive: true, encoding: 'utf8' })
  const read = (path: string) => (fs.statSync(path).isFile() ? blake3Hex(fs.readFileSync(path)) : 'folder')
  return Object.fromEntries(names.map((name) => [name, read(join(dir, name))]))
}

describe('the mark of a ledger store', () => {
  async function makeOldStore(): Promise<string> {
    const path = join(await makeTempDir(), 'hist', 'ledgers')
    const store = await LedgerStore.open(path, { log })
    await store.putGenesis(GENESIS)
    await store.close()
    expect(await readMark(path)).toBe('6')
    await writeMark(path, 1)
    return path
  }

  it('is written in one synced batch with the first change', async () => {
    const path = await makeOldStore()
    const store = await LedgerStore.open(path, { log })
    const batch = vi.spyOn(ClassicLevel.prototype, 'batch')
    const next = await nextOf(store)
    await store.append(next, certify(next), { sync: false })
    const keys = ['/layout', '/tip'].map((key) => expect.objectContaining({ key }))
    expect(batch.mock.calls).toEqual([[expect.arrayContaining(keys), expect.objectContaining({ sync: true })]])
    batch.mockRestore()
    await store.close()
    expect(await readMark(path)).toBe('6')
  })

  it('comes before the file, and the next start finishes an interrupted marking', async () => {
    const path = await makeOldStore()
    const file = join(dirname(path), 'format')
    const mark = async () => {
      const store = await LedgerStore.open(path, { log })
      await store.markFormat().finally(() => store.close())
    }
    fs.symlinkSync('no/such/folder', `${file}.tmp`)
    await expect(mark()).rejects.toThrow('ENOENT')
    expect([await readMark(path), fs.existsSync(file)]).toEqual(['6', false])
    await mark()
    expect(fs.readFileSync(file, 'utf8')).toBe('6\n')
    fs.writeFileSync(file, '\0\0')
    await mark()
    expect(fs.readFileSync(file, 'utf8')).toBe('6\n')
  })

  it('is not looked for in a database whose directory is of a newer format', async () => {
    const path = await makeOldStore()
    fs.writeFileSync(join(dirname(path), 'format'), `${NEWER}\nmore to come\n`)
    fs.writeFileSync(join(path, 'CURRENT'), 'of another database')
    const before = readTree(path)
    await expect(LedgerStore.open(path, { log })).rejects.toThrow(REFUSAL)
    expect(readTree(path)).toEqual(before)
  })
})

describe('commands', () => {
  let sample: Awaited<ReturnType<typeof makeDir>>
  beforeAll(async () => {
    sample = await makeDir()
    await unpackRelease('1', sample.path)
  })
  afterAll(() => sample.remove())

  async function copySample(): Promise<{ base: string; node: string; ledgers: string }> {
    const base = await makeTempDir()
    fs.cpSync(sample.path, base, { recursive: true })
    const node = join(base, 'network', 'node1')
    return { base, node, ledgers: join(node, 'hist', 'ledgers') }
  }

  const reading = (node: string, base: string) => [
    ['ledger', 'ls', node],
    ['ledger', 'show', node, 'latest'],
    ['ledger', 'verify', node],
    ['ledger', 'export', node, join(base, 'new.hpl')],
    ['backup', node, join(base, 'new.hpb')]
  ]
  const opening = (node: string, base: string) => [
    ...reading(node, base),
    ['ledger', 'import', node, join(base, 'ledgers.hpl')],
    ['forget-votes', node],
    ['rekey', node],
    ['replay', node],
    ['doctor', node]
  ]

  async function expectRefusal(words: string[], refusal = REFUSAL): Promise<void> {
    const { code, stdout, stderr } = await callCli(words)
    expect(`${stdout}${stderr}`.replace(/\s+/g, ' '), words.join(' ')).toMatch(refusal)
    expect(code, words.join(' ')).toBe(1)
  }

  it('that only read leave an older release’s mark, and one that writes sets the new', async () => {
    const { base, node, ledgers } = await copySample()
    for (const words of reading(node, base)) expect(await callCli(words)).toMatchObject({ code: 0 })
    await callCli(['doctor', node])
    expect([await readMark(ledgers), fs.existsSync(join(node, 'hist', 'format'))]).toEqual(['1', false])
    expect(await callCli(['forget-votes', node])).toMatchObject({ code: 0 })
    expect(await readMark(ledgers)).toBe('6')
  })

  it('refuse a directory of a newer format, and change no byte of it', async () => {
    const { base, node } = await copySample()
    fs.writeFileSync(join(node, 'hist', 'format'), `${NEWER}\n`)
    fs.renameSync(join(node, 'hist', 'ledgers', 'CURRENT'), join(node, 'hist', 'ledgers', 'NEWER'))
    const before = readTree(base)
    for (const words of opening(node, base)) await expectRefusal(words)
    await expectRefusal(['devnet', '--dir', join(base, 'network'), '--base-port', '21000'])
    expect(readTree(base)).toEqual(before)
    // A newer format may keep its ledgers elsewhere.
    fs.rmSync(join(node, 'hist', 'ledgers'), { recursive: true })
    await expectRefusal(['rekey', node])
  })

  it('refuse a ledger store of a newer format, and change no value in it', async () => {
    const { base, node, ledgers } = await copySample()
    await writeMark(ledgers, NEWER)
    const readAll = () => withLevel(ledgers, (level) => level.iterator({ valueEncoding: 'hex' }).all())
    const before = await readAll()
    for (const words of opening(node, base)) await expectRefusal(words)
    expect(await readAll()).toEqual(before)
  })

  it('refuse a backup and an export of a newer format', async () => {
    const { base, node } = await copySample()
    const [backup, exported] = ['node2.hpb', 'ledgers.hpl'].map((name) => {
      const file = join(base, name)
      fs.writeFileSync(file, fs.readFileSync(file, 'latin1').replace(' 1\n', ' 9\n'), 'latin1')
      return file
    }) as [string, string]
    const refusal = /has version 9, this program reads \d: use the newer hp-p2p that wrote it/
    await expectRefusal(['restore', backup, join(base, 'restored')], refusal)
    await expectRefusal(['ledger', 'verify', exported], refusal)
    await expectRefusal(['ledger', 'import', node, exported], refusal)
    expect(fs.existsSync(join(base, 'restored'))).toBe(false)
  })
})
