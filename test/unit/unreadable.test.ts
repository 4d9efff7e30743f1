/** What cannot be read is an error, and never counts as absent. A link to itself stands for any failure of the system. */
import fs from 'node:fs'
import { dirname, join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { writeParts } from '../../src/base/system/file-writes.ts'
import { exists } from '../../src/base/util/files.ts'
import { describeFiles } from '../../src/governance/programs/files.ts'
import { checkReplaceable } from '../../src/governance/programs/folders.ts'
import { PAGE_FOLDER } from '../../src/governance/programs/page.ts'
import { KEYS } from '../../src/storage/ledger/keys.ts'
import { LedgerDb } from '../../src/storage/ledger/leveldb/db.ts'
import { LedgerStore } from '../../src/storage/ledger/store.ts'
import { PageFiles } from '../../src/users/http/service/page-files.ts'
import { GENESIS, log, makeChain, makeDir } from './storage/ledger/chain.ts'

let root: string
let loop: string
beforeEach(async () => {
  const { path, remove } = await makeDir()
  onTestFinished(remove)
  root = dirname(path)
  fs.mkdirSync(root, { recursive: true })
  loop = join(root, 'loop')
  fs.symlinkSync('loop', loop)
})
afterEach(() => {
  vi.restoreAllMocks()
  vi.unstubAllEnvs()
})

describe('a path that cannot be examined', () => {
  it('is not reported as missing', async () => {
    expect([await exists(root), await exists(join(root, 'none'))]).toEqual([true, false])
    await expect(exists(loop)).rejects.toThrow('ELOOP')
  })

  it('is no empty program, and no folder that a deploy may replace', async () => {
    expect(await describeFiles(root)).toEqual([])
    await expect(describeFiles(loop)).rejects.toThrow('ELOOP')
    await expect(checkReplaceable(join(loop, 'bin'))).rejects.toThrow('ELOOP')
  })

  it('is no missing page, unlike a name that no file can have', async () => {
    fs.mkdirSync(join(root, PAGE_FOLDER))
    const page = new PageFiles()
    for (const name of ['none', 'x'.repeat(300), 'a\0b']) expect(await page.find(root, [name])).toBeNull()
    vi.spyOn(fs.realpathSync, 'native').mockImplementation(() => {
      throw Object.assign(new Error('EIO: i/o error, realpath'), { code: 'EIO' })
    })
    await expect(page.find(root, ['index.html'])).rejects.toThrow('EIO')
  })
})

describe('the ledger store', () => {
  it('does not call a ledger unknown whose index entry is damaged', async () => {
    const path = join(root, 'ledgers')
    const chain = makeChain(80)
    const hash = chain[2]?.ledger.hash as string
    const first = await LedgerStore.open(path, { log })
    await first.putGenesis(GENESIS)
    for (const { ledger, certificate } of chain) await first.append(ledger, certificate, { sync: false })
    await first.close()
    const level = new ClassicLevel(path)
    await level.put(KEYS.hash(hash).toString(), 'short')
    await level.close()
    const store = await LedgerStore.open(path, { log })
    onTestFinished(() => store.close())
    await expect(store.getByHash(hash)).rejects.toMatchObject({ code: 'damaged' })
    expect(await store.getByHash('00'.repeat(32))).toBeNull()
  })

  it('does not take a passing failure for damage because of a word in its path', async () => {
    const path = join(root, 'invalid-claims')
    const db = await LedgerDb.open(path, log)
    onTestFinished(() => db.close())
    const failure = new Error(`IO error: ${path}/000005.ldb: Too many open files`)
    vi.spyOn(ClassicLevel.prototype, 'get').mockRejectedValue(Object.assign(failure, { code: 'LEVEL_IO_ERROR' }))
    await expect(db.get(KEYS.tip)).rejects.toMatchObject({ code: 'io' })
  })
})

describe('the portable way', () => {
  it('writes for a program without /proc', async () => {
    vi.stubEnv('HP_P2P_PORTABLE', '1')
    const { openSync } = fs
    vi.spyOn(fs, 'openSync').mockImplementation((path, ...rest) =>
      openSync(String(path).replace(/^\/proc\//, `${root}/no-proc/`), ...rest)
    )
    fs.writeFileSync(join(root, 'db'), 'abc')
    await writeParts(root, { name: 'db', size: 3, parts: [{ offset: 1, bytes: Buffer.from('X') }] })
    expect(fs.readFileSync(join(root, 'db'), 'utf8')).toBe('aXc')
  })
})
