/**
 * The same ledgers run in a program that stays, with its open database, and in one that restarts before random ledgers.
 * Their answers and files must be equal after each ledger. HP_SQLITE_SEEDS=100 adds ledgers.
 */
import fs from 'node:fs'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { beforeAll, describe, expect, it } from 'vitest'
import { installLibrarySuite } from '../../helpers/library-suite.ts'
import { IS_LONG } from '../../helpers/long.ts'
import { NEEDS_LINUX } from '../../helpers/needs.ts'
import { SQLITE_BUILDS } from '../../helpers/sqlite-builds.ts'
import { keyOf, makeDir, makeExecution, makeRunner, textOf } from '../../unit/contract/helpers.ts'

const programs = await installLibrarySuite()
const SEEDS = Array.from({ length: Number(process.env.HP_SQLITE_SEEDS ?? 1) }, (_, index) => index + 1)

/** A request is a list of steps: SQL, or one of the words that the programs name. The answer has a result for each. */
const PROGRAMS = {
  python: `
import os, shutil, sqlite3
from hp_contract import Refusal, serve
kept, second = [], []
def step(word, ledger):
    if word == "open?":
        return any(os.path.realpath("/proc/self/fd/" + fd).endswith("db.sqlite") for fd in os.listdir("/proc/self/fd"))
    if word == "replace":
        shutil.copy("state/db.sqlite", "state/copy")
        return os.rename("state/copy", "state/db.sqlite")
    if word.startswith("aside "):
        other = sqlite3.connect("state/db.sqlite")
        other.executescript(word[6:])
        return other.close()
    if word.startswith("second "):
        second[:] = second or [sqlite3.connect("state/db.sqlite")]
        return second[0].execute(word[7:]).fetchall()
    if word == "refuse":
        raise Refusal("no")
    if word == "function":
        return ledger.db.create_function("abs", 1, lambda _: 7)
    if word == "half":
        kept.append(ledger.db.execute("select id from t"))
        return kept[-1].fetchone()
    try:
        if word.startswith("compile "):
            return ledger.db.executemany(word[8:], []).fetchall()
        return ledger.db.execute(word).fetchall()
    except sqlite3.Error as error:
        return str(error)
serve(lambda request, ledger: [step(word, ledger) for word in request.json()])
`,
  node: `
import fs from 'node:fs'
import { createRequire } from 'node:module'
import { Refusal, serve } from './hp-contract.mjs'
const require = createRequire(import.meta.url)
const kept = []
const connect = () => new (process.env.NODE_PATH ? require('better-sqlite3') : require('node:sqlite').DatabaseSync)('state/db.sqlite')
let second
const leadsToFile = (fd) => fs.existsSync(fd) && fs.readlinkSync(fd).endsWith('db.sqlite')
function step(word, ledger) {
  if (word === 'open?') return fs.readdirSync('/proc/self/fd').some((fd) => leadsToFile('/proc/self/fd/' + fd))
  if (word === 'replace') {
    fs.copyFileSync('state/db.sqlite', 'state/copy')
    return fs.renameSync('state/copy', 'state/db.sqlite')
  }
  if (word.startsWith('aside ')) {
    const other = connect()
    other.exec(word.slice(6))
    return void other.close()
  }
  if (word.startsWith('second ')) return (second ??= connect()).prepare(word.slice(7)).all().map(Object.values)
  if (word === 'refuse') throw new Refusal('no')
  if (word === 'function') return void ledger.db.function('abs', (_) => 7)
  if (word === 'half') return kept[kept.push(ledger.db.prepare('select id from t').iterate()) - 1].next().value?.id
  let statement
  try {
    statement = ledger.db.prepare(word.replace(/^compile /, ''))
    if (word.startsWith('compile ')) return []
    return statement.reader ? statement.all().map(Object.values) : statement.run()
  } catch (error) {
    return (statement === undefined ? 'prepare: ' : '') + error.message
  }
}
serve((request, ledger) => request.json().map((word) => step(word, ledger) ?? null))
`
}

type Ledger = string[][]

const numbers = (count: number) => `with recursive n(i) as (select 1 union all select i + 1 from n where i < ${count})`
const addRows = (count: number, bytes: number) =>
  `${numbers(count)} insert into t(a, b, note) select i % 3, (i * 7919) % 1000, printf('%${bytes}d', i) from n`
const SCHEMA = [
  'create table t(id integer primary key autoincrement, a, b, note)',
  'create index by_a on t(a)',
  'create index by_b on t(b)'
]
const BY_PLAN = 'explain query plan select note from t where a = 1 and b = 1'
/** All that a connection could remember shows in these answers, and in the row that the last step stores. */
const PROBE = [
  'select last_insert_rowid(), changes(), total_changes(), current_timestamp',
  "select abs(-1), 'a' like 'A', (select count(*) from temp.sqlite_master)",
  'select * from other.sqlite_master',
  'pragma data_version',
  'pragma journal_mode',
  'pragma foreign_keys',
  'select * from extra',
  BY_PLAN,
  'insert into t(note) values (last_insert_rowid() || changes() || current_timestamp)'
]

/** Each of these ledgers leaves something behind, or takes it away. */
const TRAPS: Ledger[] = [
  [['create temp table extra(a)', 'pragma case_sensitive_like = on', 'function', "attach ':memory:' as other"]],
  [['half'], ['create table extra(a)', 'select * from extra', 'refuse'], ['select * from extra']],
  [['aside create table extra(a); insert into extra values (1)']],
  [['drop table extra']],
  [['replace']],
  [['select count(*) from t where b = 7'], ['select count(*) from t where a = 1']],
  [['pragma optimize']],
  [['analyze']],
  [["update sqlite_stat1 set stat = iif(idx = 'by_a', '1000 1', '1000 500')"]],
  [["update sqlite_stat1 set stat = iif(idx = 'by_b', '1000 1', '1000 500')"]],
  [['drop table sqlite_stat1', 'drop table sqlite_stat4', 'create table tiny(a primary key) without rowid']],
  [["insert into tiny values ('a longer key')"]],
  [['insert into tiny values (1)']],
  [['drop table tiny']]
]

/** A ledger that could leave something, and a request that would see it in the next ledger. */
const LOOKS: [Ledger, string[]][] = [
  [[['select count(*) from t where b = 7']], ['select * from pragma_optimize', 'select name from sqlite_master']],
  [[PROBE], ['select count(*) from sqlite_stmt', "select count(*) from t, main.'SQLITE_STMT'"]],
  [[PROBE], ['select * from pragma_data_version']],
  [
    [PROBE, PROBE],
    ['select hp_earlier_changes()', 'select "total_changes"()']
  ],
  [[PROBE], ['create temp view v as select total_changes()', 'select * from v']],
  [[PROBE, PROBE], ['select count(*) from hp_counters']],
  [[['insert into hp_counters values (1)']], ['select * from hp_counters']],
  [[['pragma temp.user_version = 7']], ['pragma temp.user_version']],
  [[["select * from pragma_table_info('t')"]], ['pragma module_list']],
  [[["compile update t set a = (select 1 from pragma_index_list('t'))"]], ['pragma module_list']],
  [[['create table if not exists extra(a)', 'compile delete from extra', 'refuse']], ['compile delete from extra']],
  [
    [["select fts3_tokenizer('mine', fts3_tokenizer('porter')) is null"]],
    ['create virtual table temp.words using fts4(tokenize=mine)']
  ]
]

const upTo = (max: number) => fc.noBias(fc.integer({ min: 1, max }))
const requestOf = (rows: number) => {
  const step = fc.oneof(
    fc.tuple(upTo(rows), upTo(5000)).map(([count, bytes]) => addRows(count, bytes)),
    upTo(5).map((every) => `delete from t where id % ${every + 1} = 0`),
    upTo(2000).map((bytes) => `update t set note = printf('%${bytes}d', id) where id % 7 = ${bytes % 7}`),
    fc.constantFrom('half', 'savepoint s', 'rollback to s', 'create table if not exists t(a)', ...PROBE)
  )
  return fc
    .tuple(fc.array(step, { minLength: 1, maxLength: 4 }), fc.constantFrom([], ['refuse']))
    .map((both) => both.flat())
}

for (const { name, language, wanted, install } of SQLITE_BUILDS) {
  describe(`an open database on ${name}`, { timeout: 600_000, ...wanted, ...NEEDS_LINUX }, () => {
    const program = join(programs, language === 'node' ? 'steps.mjs' : 'steps.py')
    let interpreter: readonly string[] = []
    beforeAll(async () => {
      fs.writeFileSync(program, PROGRAMS[language])
      interpreter = await install()
    }, 600_000)

    function start(more: object = {}) {
      const dir = makeDir()
      fs.mkdirSync(join(dir, 'state'))
      const [binary = '', ...args] = [...interpreter, program]
      const limits = { execTimeoutMs: 300_000 }
      const runner = makeRunner(binary, { dir, args, limits, settings: ['resident=true'], ...more })
      let timeMs = 0
      async function run(requests: Ledger, continues = true): Promise<string> {
        const inputs = requests.map((request) => `${JSON.stringify(request)}\n`)
        timeMs += 1000
        const outcome = await runner.execute({ ...makeExecution([inputs]), timeMs, continues })
        expect(outcome.reason).toBeNull()
        expect(fs.readdirSync(join(dir, 'state'))).toEqual(['db.sqlite'])
        return textOf(outcome)
      }
      return { runner, run, file: join(dir, 'state/db.sqlite') }
    }

    async function startPair(isLarge: boolean) {
      const [staying, restarted] = [start(), start()]
      async function compare(requests: Ledger, restarts: boolean): Promise<string> {
        const [ours, theirs] = await Promise.all([staying.run(requests), restarted.run(requests, !restarts)])
        expect.soft(ours, JSON.stringify(requests)).toBe(theirs)
        expect(ours).not.toContain('the contract failed')
        const isEqual = fs.readFileSync(staying.file).equals(fs.readFileSync(restarted.file))
        expect(isEqual, `the files are equal after ${JSON.stringify(requests)}`).toBe(true)
        return ours
      }
      await compare([[...SCHEMA, addRows(isLarge ? 2000 : 100, 1000)]], false)
      return {
        compare,
        isOpen: async () => (await Promise.all([staying.run([['open?']]), restarted.run([['open?']])]))[0]
      }
    }

    it('passes nothing that a request has left to a later ledger', async () => {
      const { compare, isOpen } = await startPair(true)
      await compare([PROBE], false)
      for (const trap of TRAPS) await compare([...trap, PROBE], true)
      await compare([PROBE], true)
      expect(await isOpen()).toBe('[true]\n')
    })

    it('lets no statement see what the connection has done in earlier ledgers', async () => {
      const { compare, isOpen } = await startPair(false)
      for (const [ledger, look] of LOOKS) {
        await compare(ledger, false)
        await compare([look], true)
      }
      expect(await compare([['select * from sqlite_stmt']], false)).toContain('cannot use sqlite_stmt here')
      const routine = ['create table if not exists t(a)', "insert into t(a, b) values (1, 'sqlite_stmt')"]
      expect(await compare([routine, PROBE], false)).not.toContain('cannot use')
      expect(await isOpen()).toBe('[true]\n')
    })

    it('closes the database after each ledger while its schema could reach the past', async () => {
      const { compare, isOpen } = await startPair(false)
      for (const [define, drop] of [
        ['aside create virtual table words using fts5(a)', 'drop table words'],
        ['aside create view age as select * from pragma_data_version', 'drop view age']
      ] as const) {
        await compare([[define]], false)
        await compare([PROBE], false)
        expect(await isOpen(), define).toBe('[false]\n')
        await compare([[drop]], false)
      }
    })

    it("leaves no stale pages in the contract's own connection, however often a ledger commits", async () => {
      const { compare } = await startPair(false)
      const set = (value: number) => `update t set note = ${value} where id = 1`
      const look = 'second select note from t where id = 1'
      // A request that adds a function is committed by itself.
      await compare(
        [
          [set(1), 'function'],
          [set(2), 'function'],
          ['select 1', look]
        ],
        false
      )
      await compare([[set(3)]], false)
      expect(await compare([[look]], true)).toBe('[[[3]]]\n')
    })

    it('leaves no stale pages of an undone ledger, although the change counter repeats', async () => {
      const { run, file } = start()
      await run([[...SCHEMA, addRows(1, 1)]])
      const before = fs.readFileSync(file)
      const looks = [['select note from t', 'second select note from t']]
      await run([['update t set note = 1']])
      expect(await run(looks)).toBe('[[[1]],[[1]]]\n')
      // The node restores the files, and tells the runner that the next execution does not continue the last one.
      fs.writeFileSync(file, before)
      await run([['update t set note = 2']], false)
      expect(await run(looks)).toBe('[[[2]],[[2]]]\n')
    })

    const sizes = IS_LONG ? ['small', 'large'] : ['large']
    const cases = SEEDS.flatMap((seed) => sizes.map((size) => [size, seed] as const))
    it.each(cases)('gives a %s database the bytes of a program that restarts: seed %i', async (size, seed) => {
      const { compare, isOpen } = await startPair(size === 'large')
      const requests = fc.array(requestOf(size === 'large' ? 1500 : 30), { minLength: 1, maxLength: 4 })
      for (const [ledger, luck] of await fc.sample(fc.tuple(requests, upTo(3)), { seed, numRuns: 10 }))
        await compare(ledger, luck === 1)
      expect(await isOpen()).toBe('[true]\n')
    })

    it('serves reads until their state changes, and passes nothing from one to the next', async () => {
      const writer = start()
      await writer.run([[...SCHEMA, addRows(1, 1)]])
      const stateDir = join(makeDir(), 'state')
      fs.mkdirSync(stateDir)
      const { runner } = start({ readOnly: { stateDir } })
      async function read(root: number, ...requests: Ledger): Promise<string[]> {
        const users = requests.map((request) => ({ key: keyOf(1), inputs: [Buffer.from(JSON.stringify(request))] }))
        const execution = { ...makeExecution([]), users: users.slice(0, 1), following: users.slice(1) }
        const { outputs, following = [] } = await runner.execute({
          ...execution,
          continues: true,
          stateRoot: keyOf(root)
        })
        return [outputs, ...following].map(([output]) => String(output?.content).replace(/^.- json |\n$/g, ''))
      }
      const look = ["select count(*), abs(-1), 'a' like 'A' from t"]
      fs.copyFileSync(writer.file, join(stateDir, 'db.sqlite'))
      const traces = ['function', 'pragma case_sensitive_like = on', ...look]
      expect(await read(1, traces, look, ['delete from t', 'half'], ['open?'], look)).toEqual([
        expect.stringContaining('[[1,7,0]]'),
        '[[[1,1,1]]]',
        expect.stringContaining('readonly'),
        '[true]',
        '[[[1,1,1]]]'
      ])
      const past = ['pragma database_list', 'pragma module_list', 'pragma optimize', 'select sql from sqlite_stmt']
      const busy = ['select * from temp.sqlite_master', 'select count(*) from t where a = 1']
      const [first, , second, , third] = await read(3, past, busy, past, ['select * from pragma_page_size'], past)
      expect([second, third]).toEqual([first, first])
      await writer.run([[addRows(1, 1)]])
      fs.copyFileSync(writer.file, join(stateDir, 'db.sqlite'))
      expect(await read(2, look)).toEqual(['[[[2,1,1]]]'])
    })
  })
}
