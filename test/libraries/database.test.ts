import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { BLOCK_BYTES, hashState } from '../../src/storage/state/index.ts'
import { ContractDriver, installLibrarySuite, LIBRARIES } from '../helpers/library-suite.ts'
import { NEEDS_LINUX, NEEDS_PYTHON } from '../helpers/needs.ts'
import { needsLanguage } from '../helpers/projects.ts'
import { makeExecution, makeRunner } from '../unit/contract/helpers.ts'
import { DISK_DIR, Sandbox } from '../unit/storage/state/helpers.ts'

const programs = await installLibrarySuite()
const FAILED = '! the contract failed on this request'

const sql = (...statements: string[]) => statements.map((statement) => ['sql', statement])
const addRows = (count: number) =>
  `insert into big(note) with recursive n(i) as (select 1 union all select i + 1 from n where i < ${count}) select printf('%1000d', i) from n`
const LARGE = sql('create table big(id integer primary key, note)', addRows(3000))

for (const { language, interpreter, program } of LIBRARIES.filter(({ language }) => language !== 'go')) {
  describe(`ledger.db of the library for ${language}`, needsLanguage(language), () => {
    const argv = [...interpreter, join(programs, program)]
    function makeBox() {
      const box = new Sandbox(DISK_DIR)
      onTestFinished(() => box.destroy())
      fs.mkdirSync(box.stateDir)
      return box
    }

    it('costs the pages that changed, and ends with the bytes that SQLite itself writes', NEEDS_LINUX, async () => {
      const [box, twinBox] = [makeBox(), makeBox()]
      const store = await box.open()
      const [binary = '', ...args] = argv
      const env = { PATH: process.env.PATH ?? '' }
      const runner = makeRunner(binary, { dir: box.dir, args, env, settings: ['resident=true'] })
      const twin = new ContractDriver(twinBox.dir, argv, true)
      const run = async (requests: unknown[]): Promise<number> => {
        const inputs = requests.map((request) => `\x1ea request ${JSON.stringify(request)}\n`)
        const { reason, written, sqliteVersion } = await runner.execute({ ...makeExecution([inputs]), continues: true })
        expect([reason, sqliteVersion]).toEqual([null, expect.stringMatching(/^3\.\d+\.\d+$/)])
        const { root, hashedBytes } = await store.scan(written)
        expect(await twin.run(requests)).not.toContain(FAILED)
        expect(fs.readdirSync(box.stateDir)).toEqual(['db.sqlite'])
        expect([(await hashState(box.stateDir)).root, (await hashState(twinBox.stateDir)).root]).toEqual([root, root])
        return hashedBytes
      }
      const header = () => fs.readFileSync(box.path('db.sqlite')).subarray(0, 100)
      await run(LARGE)
      await run(sql("update big set note = 'first' where id = 1"))
      const counter = header().readUInt32BE(24)
      expect(await run(sql("update big set note = 'x' where id = 2000"))).toBe(2 * BLOCK_BYTES)
      expect([header()[18], header().readUInt32BE(24)]).toEqual([1, counter + 1])
      // This request outgrows SQLite's cache, so its pages reach the log before it is undone.
      await run([['sql', 'update big set note = upper(note) || 1', 'refuse']])
      expect(await run(sql('select count(*) from big'))).toBe(0)
      // This one spills pages twice. SQLite before 3.50.2 then commits the next request in frames without a salt.
      const twice = ['update big set note = lower(note) || 1', 'update big set note = upper(note) || 2 where id > 100']
      await run([['each', twice, 'refuse'], ...sql("update big set note = 'kept' where id = 7")])
      // SQLite's rollback journal would not name the free pages that the second ledger uses again.
      await run(sql('delete from big where id between 1000 and 1200'))
      expect(await run(sql(addRows(300)))).toBeLessThan(12 * BLOCK_BYTES)
      // With such a schema, the undone pages stay in the log after its last commit.
      await run(sql('create table risky(id primary key on conflict rollback)'))
      await run([...sql('insert into risky values (1)'), ['sql', "update big set note = note || 'undone'", 'refuse']])
      expect(header().readUInt32BE(96)).toBe(3_000_000)
      expect(await twin.run(sql('select * from pragma_integrity_check', 'select count(*) from big'))).toEqual([
        [['ok']],
        [[3099]]
      ])
    })

    it.each(['small', 'large'])('lets a rollback or a deferred key of a %s database cost one request', async (size) => {
      const contract = new ContractDriver(makeBox().dir, argv, true)
      await contract.run([
        ...(size === 'large' ? LARGE : []),
        ...sql(
          'create table t(id integer primary key on conflict rollback, parent references t deferrable initially deferred)',
          "create trigger guard before insert on t when new.id = 13 begin select raise(rollback, 'no'); end"
        )
      ])
      const add = (id: number, parent = 'null') => `insert into t values (${id}, ${parent})`
      const answers = await contract.run([
        ...sql(add(1), add(1), add(2), add(13), add(3, '99')),
        ['each', [add(5, '4'), add(4)]],
        ['each', [add(6), add(13)]],
        ['sql', add(7), 'refuse']
      ])
      expect(answers).toEqual([null, FAILED, null, FAILED, FAILED, null, FAILED, '! no'])
      expect(await contract.run(sql('select id from t order by id'))).toEqual([[[1], [2], [4], [5]]])
      // Half of this request would stay, so all of it fails.
      expect(await contract.run([...sql(add(10)), ['each', [add(8), add(13), add(9)]]])).toEqual([null, FAILED])
      expect(await contract.run(sql('select id from t where id > 5'))).toEqual([[[10]]])
    })

    it('ends a half-read query with its request, and loses no later change', async () => {
      const contract = new ContractDriver(makeBox().dir, argv, true)
      await contract.run(LARGE)
      const mark = (id: number) => `update big set note = 'marked' where id in (${id}, ${id + 1}) returning id`
      const halfRead = [
        ['keep', mark(1)],
        ['keep', mark(3), 'refuse'],
        ['keep', 'select id from big']
      ]
      expect(await contract.run(halfRead)).toEqual([null, '! no', null])
      await contract.run(sql(mark(2000)))
      expect(await contract.run(sql("select id from big where note = 'marked'"))).toEqual([[[1], [2], [2000], [2001]]])
    })

    it('fails a ledger that leaves a connection of its own open, instead of losing later changes', async () => {
      const contract = new ContractDriver(makeBox().dir, argv, true)
      await contract.run(LARGE)
      const remove = (id: number) => sql(`delete from big where id = ${id}`)
      for (const id of [1, 2000]) await contract.run([...remove(id), ['connect', 'drop']])
      expect(await contract.run(sql('select count(*) from big'))).toEqual([[[2998]]])
      await expect(contract.run([...remove(2), ['connect', 'keep']])).rejects.toThrow('is still open: close it')
    })

    it('reads an initial database in WAL mode without a trace, and writes it', NEEDS_PYTHON, async () => {
      const box = makeBox()
      const script = 'pragma journal_mode = wal; create table t(a); insert into t values (zeroblob(2000000))'
      const create = `import sqlite3; db = sqlite3.connect('db.sqlite'); db.executescript('${script}'); db.close()`
      execFileSync('/usr/bin/python3', ['-c', create], { cwd: box.stateDir })
      const { root } = await hashState(box.stateDir)
      const count = sql('select count(*) from t')
      const reader = new ContractDriver(box.dir, argv, true)
      expect(await reader.run(count, true)).toEqual([[[1]]])
      expect((await hashState(box.stateDir)).root).toBe(root)
      const writer = new ContractDriver(box.dir, argv, true)
      for (const value of [2, 3]) await writer.run(sql(`insert into t values (${value})`))
      expect(await reader.run(count, true)).toEqual([[[3]]])
      expect(fs.readdirSync(box.stateDir)).toEqual(['db.sqlite'])
    })
  })
}
