/** Each store loses a file while it is open. A copy of its folder then stands for what a kill would leave. */

import fs from 'node:fs'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { Key } from 'interface-datastore'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { RememberedFile } from '../../../src/base/system/remembered-file.ts'
import { SetAside } from '../../../src/base/util/set-aside.ts'
import { Lifecycle } from '../../../src/engine/lifecycle/lifecycle.ts'
import { openJournalFile } from '../../../src/engine/replication/driver/journal-file.ts'
import { DeliveredMark } from '../../../src/engine/replication/execution/delivered.ts'
import { FileWatch } from '../../../src/engine/replication/file-watch.ts'
import { LedgerDb } from '../../../src/storage/ledger/leveldb/db.ts'
import { canMountDisks, fillDisk, mountSmallDisk, releaseDisk } from '../../helpers/small-disk.ts'
import { log, makeBytes, quickDir, Sandbox } from '../../unit/storage/state/helpers.ts'

const HARMS: Record<string, (path: string) => void> = {
  deleted: (path) => fs.rmSync(path),
  emptied: (path) => fs.truncateSync(path),
  halved: (path) => fs.truncateSync(path, fs.statSync(path).size >> 1),
  rotated(path) {
    fs.renameSync(path, `${path}.1`)
    fs.writeFileSync(path, '')
  }
}

function makeBox(): Sandbox {
  const box = new Sandbox(quickDir(2 ** 27))
  onTestFinished(() => box.destroy())
  return box
}

const find = (dir: string, pattern: RegExp) =>
  fs.readdirSync(dir).flatMap((name) => (pattern.test(name) ? [join(dir, name)] : []))

async function openDb(dir = makeBox().dir) {
  const path = join(dir, 'ledgers')
  const db = await LedgerDb.open(path, log)
  onTestFinished(() => db.close())
  const values: Buffer[] = []
  return {
    db,
    path,
    write: (value = makeBytes(300, values.length + 1)) =>
      db.write([{ type: 'put', key: new Key(`/${values.push(value) - 1}`), value }], { sync: true }),
    /** Counts the values that a start after a kill lacks. */
    async countLost(meanwhile = (_copy: string) => {}, logger = log): Promise<number> {
      const copy = join(makeBox().dir, 'ledgers')
      const list = () => fs.readdirSync(path).join()
      // LevelDB may be compacting.
      await vi.waitFor(() => {
        const before = list()
        fs.rmSync(copy, { recursive: true, force: true })
        fs.mkdirSync(copy)
        for (const name of before.split(',').reverse()) fs.copyFileSync(join(path, name), join(copy, name))
        expect(list()).toBe(before)
      }, 30_000)
      meanwhile(copy)
      const started = await LedgerDb.open(copy, logger)
      const found = await started.getMany(values.map((_, index) => new Key(`/${index}`)))
      await started.close()
      return values.filter((value, index) => !value.equals(found[index] ?? Buffer.alloc(0))).length
    }
  }
}

describe.each(Object.entries(HARMS))('a file that is %s', (_, harm) => {
  it.each([/\.log$/, /^MANIFEST-\d+$/, /^CURRENT$/])('costs the ledger store nothing: %s', async (pattern) => {
    const { db, path, write, countLost } = await openDb()
    await write()
    await db.compact('/', '/~')
    await write(Buffer.alloc(100))
    await write()
    const [file = ''] = find(path, pattern)
    harm(file)
    await write()
    expect(await countLost()).toBe(0)
    await db.compact('/9', '/9')
    expect(await countLost()).toBe(0)
    expect(await db.files.rescue()).toMatchObject([{ path: file }])
    await write()
    expect(await countLost()).toBe(0)
    expect(await db.files.rescue()).toEqual([])
  })

  it('is whole again before a vote counts as synced, and also without a vote', async () => {
    const path = join(makeBox().dir, 'journal')
    const file = await openJournalFile(path)
    await file.replace(Buffer.from('owner '))
    await file.append(Buffer.from('first '))
    harm(path)
    await file.append(Buffer.from('a longer second vote'))
    await file.sync()
    expect(fs.readFileSync(path, 'utf8')).toBe('owner first a longer second vote')
    harm(path)
    expect(await file.rescue()).toHaveLength(2)
    expect(fs.readFileSync(path, 'utf8')).toBe('owner first a longer second vote')
    await file.close()
  })

  it.each([
    ['before', 100],
    ['after', 100],
    ['after', 9 * 2 ** 20]
  ])('costs the state nothing %s a result of %i bytes', async (when, bytes) => {
    const box = makeBox()
    const store = await box.open()
    box.write('agreed', 'yes')
    const agreed = (await store.scan()).root
    await store.preserve()
    await store.commit(agreed)
    box.write('result', Buffer.alloc(bytes, 1))
    const { root } = await store.scan()
    if (when === 'after') await store.preserve()
    harm(join(box.metaDir, 'journal'))
    if (when === 'after') expect(await store.rescue()).toHaveLength(1)
    else await store.preserve()
    const copy = makeBox()
    fs.cpSync(box.metaDir, copy.metaDir, { recursive: true })
    const started = await copy.open()
    expect([started.committedRoot, started.preservedRoot]).toEqual([agreed, root])
    expect(await started.recover(root)).toBe('restored')
    await store.commit(root)
    expect(await store.recover(root, { reread: true })).toBe('clean')
  })

  it('keeps the mark of the answers', async () => {
    const path = join(makeBox().dir, 'delivered')
    const open = () => DeliveredMark.open(path, 'a'.repeat(64), new SetAside(path, log))
    const mark = await open()
    mark.take(7)
    expect(await mark.rescue()).toEqual([])
    harm(path)
    expect(await mark.rescue()).toHaveLength(1)
    const again = await open()
    expect(again.timeMs).toBe(7)
    await Promise.all([mark.close(), again.close()])
  })

  it('gets its last content back, with its mode', async () => {
    const path = join(makeBox().dir, 'CURRENT')
    fs.writeFileSync(path, 'MANIFEST-000002\n', { mode: 0o600 })
    const file = new RememberedFile(path)
    fs.writeFileSync(path, 'MANIFEST-10\n')
    expect(await file.rescue()).toEqual([])
    harm(path)
    for (const count of [1, 0]) expect(await file.rescue()).toHaveLength(count)
    expect([fs.readFileSync(path, 'utf8'), fs.statSync(path).mode & 0o777]).toEqual(['MANIFEST-10\n', 0o600])
  })
})

describe('the ledger store', () => {
  const remove = (pattern: RegExp) => (dir: string) => {
    for (const file of find(dir, pattern)) fs.rmSync(file)
  }

  it('keeps every write through drawn cleanups', async () => {
    const cleanup = fc.tuple(
      fc.constantFrom(...Object.keys(HARMS)),
      fc.constantFrom(/\.log$/, /^MANIFEST-\d+$/, /^spare-m?\d+$/)
    )
    const step = fc.oneof(cleanup, fc.constantFrom('write', 'compact', 'poll'))
    const property = fc.property(fc.array(step, { minLength: 4, maxLength: 12 }), async (steps) => {
      const { db, path, write, countLost } = await openDb()
      for (const each of ['write', ...steps, 'write']) {
        if (each === 'write') await write()
        else if (each === 'compact') await db.compact('/', '/~')
        else if (each === 'poll') await db.files.rescue()
        else for (const file of find(path, each[1] as RegExp)) HARMS[each[0] as string]?.(file)
      }
      expect(await countLost()).toBe(0)
      await db.close()
    })
    await fc.assert(property, { numRuns: 40 })
  })

  it("takes LevelDB's own new logs for no loss, and frees the old ones", async () => {
    const { db, path, write } = await openDb()
    for (let count = 0; count < 12; count++) await write(Buffer.alloc(2 ** 20, 1))
    for (let count = 0; count < 20; count++) await Promise.all([db.compact('/a', '/b'), write(), write()])
    await db.compact('/a', '/b')
    expect(await db.files.rescue()).toEqual([])
    expect(await db.files.findLostTables()).toEqual([])
    expect(find(path, /^spare-\d/)).toHaveLength(1)
  })

  it('gets back a log that is deleted after a kill, or else names the loss', async () => {
    const { db, write, countLost } = await openDb()
    await write()
    expect(await countLost(remove(/\.log$/))).toBe(0)
    const warn = vi.fn()
    expect(await countLost(remove(/\.log$|^spare/), Object.assign(log.child({}), { warn }))).toBe(1)
    expect(warn).toHaveBeenCalledWith(expect.stringMatching(/log .* was deleted.*"Deleted files"/))
    await db.files.emptyLog()
    expect(await countLost(remove(/\.log$|^spare/))).toBe(0)
  })

  it('gets back a log that is rotated after a kill', async () => {
    const { write, countLost } = await openDb()
    await write()
    expect(await countLost((copy) => find(copy, /\.log$/).forEach(HARMS.rotated!))).toBe(0)
  })

  it.runIf(canMountDisks()).each(['before', 'after'])(
    'keeps a log that is deleted %s a flush fails on a full disk',
    async (when) => {
      const disk = join(makeBox().dir, 'disk')
      mountSmallDisk(disk, 1)
      onTestFinished(() => releaseDisk(disk))
      const { db, path, write, countLost } = await openDb(disk)
      await write()
      fillDisk(disk)
      if (when === 'after') await db.compact('/', '/~')
      remove(/\.log$/)(path)
      for (let polls = 0; polls < 3; polls++)
        expect.soft(await db.files.rescue().then(String, String)).toMatch(/No space/)
      await db.close()
      expect(await countLost()).toBe(0)
    }
  )

  it('names a deleted table', async () => {
    const { db, path, write } = await openDb()
    await write()
    await db.files.emptyLog()
    const tables = find(path, /\.ldb$/)
    remove(/\.ldb$/)(path)
    expect(await db.files.findLostTables()).toEqual([tables[0]])
  })

  it('takes no write once its folder is gone', async () => {
    const { path, write } = await openDb()
    fs.rmSync(path, { recursive: true })
    await expect(write()).rejects.toThrow(/was deleted while the node ran/)
  })
})

describe('what an operator does on purpose', () => {
  /** Returns the node's directory after a stop. */
  async function runNode(
    config: string,
    meanwhile: (at: (name: string) => string) => void,
    lostTables: string[] = []
  ): Promise<string> {
    const dir = join(makeBox().dir, 'node')
    const at = (name: string) => join(dir, name)
    for (const name of ['cfg', 'hist']) fs.mkdirSync(at(name), { recursive: true })
    for (const name of ['cfg/hp.cfg', 'hist/ledgers.genesis', 'cfg/key', 'cfg/integrations.json'])
      fs.writeFileSync(at(name), config)
    const files = { rescue: () => [], findLostTables: () => lostTables, emptyLog() {} }
    const stores = {
      disk: { ledgers: { files }, state: files, journalFile: files },
      delivered: files,
      network: { files }
    }
    const lifecycle = new Lifecycle(dir, log)
    new FileWatch({
      ...stores,
      config: { dir, keyFile: at('cfg/key') },
      lifecycle,
      log
    } as never)
    meanwhile(at)
    await lifecycle.stop()
    return dir
  }

  it('a deleted table is logged, because `status` ends with the node', async () => {
    const error = vi.spyOn(log, 'error')
    onTestFinished(() => error.mockRestore())
    await runNode('{}', () => {}, ['000005.ldb'])
    expect(error.mock.calls).toEqual([[expect.stringContaining('000005.ldb was deleted')]])
  })

  it('a wiped directory stays empty', async () => {
    const dir = await runNode('{}', (at) => {
      for (const name of ['cfg', 'hist']) fs.rmSync(at(name), { recursive: true })
    })
    expect(fs.readdirSync(dir)).toEqual([])
  })

  it('no secret is written back, while the genesis is', async () => {
    const dir = await runNode('{}', (at) => {
      for (const name of ['cfg/hp.cfg', 'cfg/key', 'hist/ledgers.genesis']) fs.rmSync(at(name))
      fs.truncateSync(at('cfg/integrations.json'))
    })
    expect(fs.readdirSync(join(dir, 'cfg'))).toEqual(['integrations.json'])
    expect(fs.readFileSync(join(dir, 'cfg/integrations.json'), 'utf8')).toBe('')
    expect(fs.readFileSync(join(dir, 'hist/ledgers.genesis'), 'utf8')).toBe('{}')
  })
})
