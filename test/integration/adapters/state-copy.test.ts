import { execFileSync } from 'node:child_process'
import { hash } from 'node:crypto'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { nextFileTime } from '../../../src/adapters/changes.ts'
import { BLOCK_BYTES } from '../../../src/adapters/file-blocks.ts'
import { listEntries } from '../../../src/adapters/files.ts'
import { StateCopy } from '../../../src/adapters/http/state-copy.ts'
import { BLOCK_BYTES as BLOCK_BYTES_OF_NODE } from '../../../src/storage/state/index.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { NEEDS_LINUX, NEEDS_PYTHON } from '../../helpers/needs.ts'
import { writeTree } from '../../helpers/trees.ts'
import { Random } from '../../sim/random.ts'

async function open(fill: (state: string) => unknown, place?: string) {
  const dir = await makeTempDir()
  const state = writeTree(join(dir, 'state'), { other: '' })
  fill(state)
  const copy = new StateCopy(state, [join(place ?? dir, 'copy')])
  onTestFinished(() => copy.watch.close())
  copy.look()
  await copy.rebuild(Number.POSITIVE_INFINITY)
  const findChanges = async () =>
    [...new Set((await copy.scan()).map(({ path }) => copy.databaseOf(path) ?? path))].flatMap((path) =>
      copy.compare(path)
    )
  return { state, copy, findChanges }
}

const dump = (root: string) =>
  [...listEntries(root)].map(([path, stats]) => [
    path,
    stats.isFile() && hash('md5', fs.readFileSync(join(root, path)))
  ])

describe("a read server's copy", () => {
  it('has changed by any other content, whatever its name, and not by the same', async () => {
    const { copy, findChanges } = await open((state) => writeTree(state, { lock: 'a', seen: '2030-01-01 00:00:00' }))
    writeTree(copy.dir, { lock: 'a', seen: '2030-01-01 00:00:01.5', 'ann-wal': '', sess_1: '' })
    fs.mkdirSync(join(copy.dir, 'seat'))
    expect((await findChanges()).map(({ path }) => path).sort()).toEqual(['ann-wal', 'seat/', 'seen', 'sess_1'])
  })

  it.each([0, 1100])('has changed by a write that keeps the size and the time, beside %i files', async (count) => {
    const others = Object.fromEntries(Array.from({ length: count }, (_, at) => [`items/${at}`, '']))
    const { copy, findChanges } = await open((state) => writeTree(state, { ...others, 'items/synced': 'old' }))
    const store = async (text: string) => {
      await nextFileTime()
      fs.writeFileSync(join(copy.dir, 'items/synced'), text)
      fs.utimesSync(join(copy.dir, 'items/synced'), 2_100_000_000, 2_100_000_000)
      return await findChanges()
    }
    expect([await store('old'), await store('old')]).toEqual([[], []])
    expect(await store('new')).toEqual([{ path: 'items/synced' }])
  })

  it(
    'finds a write among thousands of files without listing them, also after a flood of events',
    NEEDS_LINUX,
    async () => {
      const files = Object.fromEntries(Array.from({ length: 1100 }, (_, at) => [`items/${at}`, '']))
      const { copy, findChanges } = await open((state) => writeTree(state, files))
      const { entries } = copy.watch
      writeTree(copy.dir, { 'items/999': 'a' })
      expect([await findChanges(), copy.watch.entries === entries]).toEqual([[{ path: 'items/999' }], true])
      for (let count = 0; count < 17_000; count++) fs.utimesSync(join(copy.dir, `items/${count % 2}`), 1, 1)
      writeTree(copy.dir, { 'items/998': 'a' })
      expect(await findChanges()).toEqual([{ path: 'items/998' }])
      writeTree(copy.dir, { 'items/new/a': '' })
      expect(await findChanges()).toEqual([{ path: 'items/new/' }, { path: 'items/new/a' }])
    }
  )

  it('equals the state after a rebuild, whatever both have gone through', async () => {
    const random = new Random(1)
    const { state, copy } = await open(() => {})
    for (let step = 1; step <= 60; step++) {
      for (const root of [state, copy.dir]) {
        const top = join(root, random.pick(['a', 'b']))
        if (random.chance(0.2)) fs.rmSync(top, { recursive: true, force: true })
        if (!fs.existsSync(top) && random.chance(0.5)) fs.mkdirSync(top)
        const file = fs.existsSync(top) && fs.statSync(top).isDirectory() ? join(top, random.pick(['c', 'd'])) : top
        fs.appendFileSync(file, root + step)
        fs.truncateSync(file, random.between(0, 2_000_000))
      }
      copy.look()
      while (!(await copy.rebuild(0.2))) copy.look()
      expect(dump(copy.dir)).toEqual(dump(state))
    }
  })

  // The difference shows as root, for whom SQLite sets the owner of these files whenever it opens them.
  it.each(['persist', 'wal'])('is not written by a query in the mode %s', NEEDS_PYTHON, async (mode) => {
    const script = 'import os, sqlite3, sys; d = sqlite3.connect("db"); d.executescript(sys.argv[1]); os._exit(0)'
    const run = (cwd: string, sql: string) => execFileSync('/usr/bin/python3', ['-c', script, sql], { cwd })
    const { copy } = await open((dir) => run(dir, `pragma journal_mode=${mode}; create table item as select 1`))
    await nextFileTime()
    run(copy.dir, 'select * from item')
    expect(await copy.scan()).toEqual([])
  })

  it.each(['delete', 'wal'])(
    'names the changed tables in the mode %s, and takes them back',
    NEEDS_PYTHON,
    async (mode) => {
      const script = 'import os, sqlite3, sys; d = sqlite3.connect("db"); d.executescript(sys.argv[1]); '
      const run = (cwd: string, sql: string, end = 'os._exit(0)') =>
        execFileSync('/usr/bin/python3', ['-c', script + end, sql], { cwd })
      const schema = `pragma journal_mode=${mode}; create table filler as select zeroblob(300000); create table room_temp(a);
      create table ticket(id integer primary key autoincrement); create table user as select 1800000000 seen`
      const { state, copy, findChanges } = await open((dir) => run(dir, schema, 'd.close()'))
      const cases: [string, (string | undefined)[]][] = [
        ['insert into room_temp values (zeroblob(200000))', ['room_temp']],
        ['update user set seen = seen + 1', ['user']],
        ['insert into ticket default values; delete from ticket', ['ticket']],
        ['insert into room_temp values (1); delete from room_temp', []],
        ['pragma user_version = 7', [undefined]]
      ]
      const pagesIn = (dir: string) => hash('md5', fs.readFileSync(join(dir, 'db')).subarray(100))
      for (const [sql, tables] of cases) {
        run(copy.dir, sql)
        expect(
          (await findChanges()).map(({ table }) => table),
          sql
        ).toEqual(tables)
        expect([copy.refresh('db', []), pagesIn(copy.dir)]).toEqual([true, pagesIn(state)])
      }
    }
  )

  it('numbers blocks as the node does', () => expect(BLOCK_BYTES).toBe(BLOCK_BYTES_OF_NODE))
})
