import { execFileSync, spawnSync } from 'node:child_process'
import fs from 'node:fs'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { beforeAll, describe, expect, it } from 'vitest'
import { FAILED, startCodeContract } from '../helpers/code-contract.ts'
import { NEEDS_LINUX, needs } from '../helpers/needs.ts'
import { SQLITE_BUILDS } from '../helpers/sqlite-builds.ts'

const NEEDS_SHELL = needs('sqlite3', spawnSync('sqlite3', ['--version']).status === 0)
const TABLE = 'create table t(a unique)'
const LARGE = 'create table padding(a); insert into padding values (zeroblob(2000000))'
const add = (value: unknown) => `insert into t values (${value})`
const SERIAL = '(id integer primary key autoincrement)'
const exhaust = (table: string) => ['9223372036854775807', 'null'].map((id) => `insert into ${table} values (${id})`)
const ALL = 'select a from t order by a'

/** `attempt` runs statements on `db`, or on a database of the same driver that the library does not touch. */
const HEADS = {
  node: `
const column = (db, sql) => db.prepare(sql).all().flatMap(Object.values)
function attempt(db, statements) {
  return statements.map((sql) => { try { return column(db, sql) } catch (error) {
    if (!/does not return data/.test(error.message)) return error.message
    try { db.prepare(sql).run(); return [] } catch (error) { return error.message }
  } })
}
const plain = (db) => new db.constructor(':memory:')`,
  python: `
def column(db, sql):
    return [value for row in db.execute(sql) for value in row]
def attempt(db, statements):
    db.isolation_level, results = None, []
    for sql in statements:
        try:
            results.append(column(db, sql))
        except db.Error as error:
            results.append(str(error))
    return results
def plain(db):
    return sqlite3.connect(":memory:")`
}

const statement = fc.oneof(
  fc.constantFrom('begin', 'BEGIN IMMEDIATE TRANSACTION', 'commit', '/* ; */ End;', 'rollback', 'rollback transaction'),
  fc
    .tuple(
      fc.constantFrom('savepoint', 'release', 'rollback to savepoint'),
      fc.constantFrom('a', '"A"', 'hp_0', '[b c]')
    )
    .map((words) => words.join(' ')),
  fc
    .tuple(fc.constantFrom('', 'or rollback', 'or fail'), fc.nat(20), fc.nat(20))
    .map(([clause, first, second]) => `insert ${clause} into t values (${first}), (${second})`),
  fc.constant(ALL)
)

for (const { name, language, wanted, install } of SQLITE_BUILDS.filter(({ name }) => !name.includes('conda'))) {
  describe(`requests on ${name}`, { timeout: 120_000, ...wanted, ...NEEDS_LINUX }, () => {
    let interpreter: readonly string[] = []
    beforeAll(async () => {
      interpreter = await install()
    }, 600_000)
    const start = (...migrations: string[]) =>
      startCodeContract({ language, interpreter, head: HEADS[language], migrations })
    const script = (sql: string) => `db.${language === 'node' ? 'exec' : 'executescript'}(${JSON.stringify(sql)})\n`
    const column = (sql: string) => `return column(db, ${JSON.stringify(sql)})`
    const attempt = (...statements: string[]) => `return attempt(db, ${JSON.stringify(statements)})`
    const refuse = language === 'node' ? 'throw new Refusal("no")' : 'raise Refusal("no")'

    it('runs random transactions as a database of its own does', async () => {
      const scripts = await fc.sample(fc.array(statement, { minLength: 15, maxLength: 30 }), { seed: 1, numRuns: 100 })
      const both = (statements: string[]) => {
        const list = JSON.stringify([...statements, 'commit', ALL])
        return `${script('delete from t')}return [attempt(db, ${list}), attempt(plain(db), ["${TABLE}", ...${list}])]`
      }
      const bodies = scripts.map(both).map((body) => (language === 'python' ? body.replace('...', '*') : body))
      for (const answer of await start(TABLE).run(...bodies)) {
        const [ours, [, ...theirs]] = answer as [unknown[], unknown[]]
        expect(JSON.stringify(ours).toLowerCase()).toBe(JSON.stringify(theirs).toLowerCase())
      }
    })

    it('undoes what a failed request has committed, and fails one that leaves its transaction open', async () => {
      const contract = start(TABLE)
      const answers = await contract.run(
        script(`begin; ${add(1)}; commit`),
        script(`begin; ${add(2)}; commit`) + refuse,
        script(`begin; ${add(3)}`),
        script(`savepoint s; ${add(4)}`),
        column(ALL)
      )
      expect(answers).toEqual([null, '! no', FAILED, null, [1, 4]])
      expect(contract.log()).toContain('inside a transaction of its own')
      expect(await contract.read(script('begin; commit') + column(ALL))).toEqual([1, 4])
      expect(await contract.read(script(`pragma query_only = off; ${add(5)}`))).toBe('! a read cannot change the state')
    })

    it.each(['small', 'large'])("lets no statement cost another request's change in a %s database", async (size) => {
      const contract = start(
        `${TABLE}; create table parent(id integer primary key); create table child(id references parent);
         create table serial(id integer primary key autoincrement)`,
        size === 'large' ? LARGE : ''
      )
      const troubles = [
        ['commit', 'rollback', 'end', 'release hp_0', 'rollback to hp_0', 'vacuum'],
        ['insert or rollback into t values (0)'],
        ['pragma defer_foreign_keys = on', 'insert into child values (7)'],
        ['pragma foreign_keys = off', 'insert into child values (7)'],
        ['insert into serial values (9223372036854775807)', 'insert into serial values (null)'],
        [`create table fresh${SERIAL}`, ...exhaust('fresh')],
        [add(-1), `create temp table fresh${SERIAL}`, ...exhaust('temp.fresh'), 'delete from t where a = -1'],
        ['delete from child', "attach 'serial.db' as other", ...exhaust('other.serial')],
        ['delete from child', "attach 'rule.db' as other", 'insert into other.rule values (1), (1)'],
        ['pragma max_page_count = 1', 'insert into parent values (length(zeroblob(9)))', 'create table more(a)'],
        ['pragma query_only = on'],
        ['pragma journal_mode = off', 'pragma locking_mode = exclusive', 'pragma wal_checkpoint(truncate)'],
        ['pragma writable_schema = on', "update sqlite_master set sql = 'x'"],
        ["attach 'state/db.sqlite' as twin", 'select * from twin.t'],
        ['drop table temp.hp_counters', 'create temp table t(a)'],
        ['delete from child', 'create table late(a unique on conflict rollback)', 'insert into late values (1), (1)'],
        ['insert into late values (1), (1)', add(99)]
      ]
      await contract.run(
        script(`attach 'serial.db' as a; create table a.serial${SERIAL}`),
        script("attach 'rule.db' as b; create table b.rule(a unique on conflict rollback)")
      )
      const answers = await contract.run(...troubles.flatMap((each, at) => [script(add(at)), attempt(...each)]))
      expect(answers.filter((_, at) => at % 2 === 0)).toEqual(troubles.map(() => null))
      expect(await contract.run(column(ALL), column('select * from child'), column('pragma integrity_check'))).toEqual([
        troubles.map((_, at) => at),
        [],
        ['ok']
      ])
      expect(fs.readdirSync(join(contract.dir, 'state'))).toEqual([
        'db.sqlite',
        'migrations.count',
        'migrations.sums',
        'migrations.tokens'
      ])
    })

    it('hands nothing of a request to the next', async () => {
      const define =
        language === 'node' ? 'db.function("abs", (x) => 7)\n' : 'db.create_function("abs", 1, lambda x: 7)\n'
      const leftovers = [
        script('create temp table scratch(a)'),
        script(`create temp trigger spy after insert on t begin select raise(abort, 'spy'); end`),
        script('pragma case_sensitive_like = on; pragma recursive_triggers = on'),
        script('pragma foreign_keys = off'),
        script("attach ':memory:' as other"),
        script('insert into t values (null)'),
        define
      ]
      const probe = attempt(
        'select last_insert_rowid(), changes(), total_changes()',
        'select * from scratch',
        "select 'a' like 'A', abs(-1)",
        "select name from pragma_database_list where name = 'other'",
        'pragma recursive_triggers',
        'pragma foreign_keys',
        'insert into t values (null)',
        'select total_changes()'
      )
      const contract = start(TABLE)
      const [alone] = await contract.run(probe)
      expect(alone).toEqual([[0, 0, 0], 'no such table: scratch', [1, 1], [], [0], [1], [], [1]])
      for (const end of ['', refuse]) {
        const answers = await contract.run(...leftovers.flatMap((each) => [each + end, probe]))
        expect(answers).toEqual(leftovers.flatMap(() => [end === '' ? null : '! no', alone]))
      }
    })

    it('keeps the choice of auto_vacuum that a migration has made', async () => {
      const contract = start(`pragma auto_vacuum = full; ${TABLE}`)
      const answers = await contract.run(script('create temp table a(a)'), column('pragma auto_vacuum'))
      expect(answers).toEqual([null, [1]])
    })

    it('loads the output of .dump, in a migration and in a request', NEEDS_SHELL, async () => {
      const source = `create table child(id references parent, note); create table parent(id integer primary key autoincrement);
        insert into parent values (1), (9007199254740993); insert into child values (1, 'a; ''commit'';' || char(10)), (1, x'00ff');
        create trigger keep before delete on parent begin select case when 1 then raise(abort, 'no; end;') end; end;
        create view notes as select note from child; create index by_note on child(note); analyze;`
      const search = "create virtual table words using fts5(text); insert into words values ('hello world');"
      const dumpOf = (file: string, sql = '') =>
        execFileSync('sqlite3', [file], { input: `${sql}\n.dump`, encoding: 'utf8' })
      const lines = (dump: string) => dump.split('\n').sort()
      const [plain, withSearch] = [dumpOf(':memory:', source), dumpOf(':memory:', source + search)]
      const [migrated, requested] = [
        start(`\ufeff${withSearch}`, "insert into words(words) values ('integrity-check')"),
        start()
      ]
      expect(await migrated.run(column("select text from words where words match 'hello'"))).toEqual([['hello world']])
      expect(await requested.run(script('pragma user_version = 1'), script(plain))).toEqual([null, null])
      const dumps = [migrated, requested].map(({ dir }) => lines(dumpOf(join(dir, 'state/db.sqlite'))))
      // Only some builds of SQLite have this table.
      const common = dumps.map((each) => each.filter((line) => !line.includes('ANALYZE')))
      expect(common).toEqual([withSearch, plain].map((dump) => lines(dump).filter((line) => !line.includes('ANALYZE'))))
    })

    it('fails a read of a database that is there but cannot be opened', async () => {
      const contract = start()
      fs.symlinkSync('db.sqlite', join(contract.dir, 'state/db.sqlite'))
      expect(await contract.read(column('select count(*) from sqlite_master'))).toBe(FAILED)
    })

    if (language === 'node') {
      it('gives a value back as it was stored, or refuses it', async () => {
        const exact = `5, -0.5, 2 ** 53 - 1, 2n ** 53n, 2n ** 53n + 1n, -(2n ** 63n), 1e300, Infinity, '\\ufeffä😀', null`
        const store = (value: string) => `db.prepare('insert into t values (?)').run(${value})`
        const refused = ['NaN', "'\\ud800'", '2n ** 63n', 'new Date(0)', 'new ArrayBuffer(1)', 'new Map()', '[NaN]']
        refused.push('Temporal.Instant.fromEpochMilliseconds(0)')
        refused.push('true', '[false]', ...(name === 'node:sqlite' ? ['undefined', '[undefined]'] : []))
        const answers = await start(TABLE).run(
          `const values = [${exact}]
           for (const value of values) ${store('value')}
           db.function('same', (value) => value)
           const select = db.prepare('select same(a) as a from t order by rowid')
           return [select.all(), [...select.iterate()]].map((rows) => rows.every(({ a }, at) => a === values[at]))`,
          `const { lastInsertRowid, changes } = db.prepare('insert into t(rowid) values (?)').run(2n ** 60n + 1n)
           return [String(lastInsertRowid), typeof changes, typeof db.prepare('select 5 as a').get().a]`,
          `return db.prepare('select typeof(:a) as a').get({ a: new TextEncoder().encode('') }).a`,
          `return db.prepare('select ? as a').get('a\\0b').a === 'a\\0b'`,
          ...refused.map(store)
        )
        const whole = [[true, true], ['1152921504606846977', 'number', 'number'], 'blob', true]
        expect(answers).toEqual([...whole, ...refused.map(() => FAILED)])
      })

      it('lets no array or object among the values shift the others, and checks text inside the SQL', async () => {
        const select = (values: string) => `return Object.values(db.prepare("select ?, ? + 0, '?'").get(${values}))`
        const answers = await start().run(
          ...['1, 2', '[1, 2]', '1, []', '[], 2', '{}, 2', '[1]', '[1, [2]]', '1, [2]', '[], [1, 2]'].map(select),
          `return db.prepare('select ?1 + ?1 as a').get(${name === 'node:sqlite' ? '[2]' : '{ 1: 2 }'}).a`,
          `db.prepare("select '\\ud800'").get()`
        )
        expect(answers).toEqual([[1, 2, '?'], [1, 2, '?'], ...Array(7).fill(FAILED), 4, FAILED])
      })

      it('refuses SQL of which the driver would run only the start', async () => {
        const answers = await start(TABLE).run(
          `db.prepare('${add(1)}; ${add(2)}').run()`,
          `db.prepare('delete from t\\0 where 0').run()`,
          `db.exec('${add(3)}; -- \\0')`,
          `db.prepare('${add(4)}; -- ;').run(); return column(db, '${ALL}')`
        )
        expect(answers).toEqual([FAILED, FAILED, FAILED, [4]])
      })

      it('closes a statement, also by `using`, and leaves others with the same SQL open', async () => {
        const answers = await start(TABLE, add(1), add(2)).run(
          `{ using first = db.prepare('${ALL}'); first.get() }
           db.prepare('${ALL}').close()
           return column(db, '${ALL}')`,
          `const closed = db.prepare('${ALL}'); closed.close(); closed[Symbol.dispose]()
           try { closed.get() } catch (error) { return error.message }`,
          `db.prepare('${ALL}').stat('run')`,
          `{ using half = db.prepare('${ALL}'); half.iterate().next() }
           db.exec('drop table t')`
        )
        expect(answers).toEqual([[1, 2], 'statement has been finalized', FAILED, null])
      })

      if (name === 'node:sqlite')
        it('has every member of a database and a statement of the driver', async () => {
          const missing = `const namesOf = (object) => [object, Object.getPrototypeOf(object)].flatMap(Object.getOwnPropertyNames)
            const lacks = (ours, theirs) => namesOf(theirs).filter((name) => !namesOf(ours).includes(name))
            return [lacks(db, plain(db)), lacks(db.prepare('select 1'), plain(db).prepare('select 1')), db.limits.attach]`
          expect(await start().run(missing)).toEqual([[[], [], 10]])
        })

      it("has the driver's own calls, and serves later ledgers through what the program keeps", async () => {
        const contract = start(TABLE)
        const first = await contract.run(
          `db.function('twice', (a) => 2 * a); kept.db = db; kept.add = db.prepare('insert into t values (twice(?))')
           db.transaction(() => {
             kept.add.run(1)
             try { db.transaction(() => { kept.add.run(2); kept.add.run(1) })() } catch {}
           })()
           db.exec('pragma case_sensitive_like = on'); db.close()`,
          `db.aggregate('product', { start: 1, step: (total, a) => total * a }); ${column('select product(a) from t')}`
        )
        expect(first).toEqual([null, [2]])
        const later = `kept.add.run(3); return column(kept.db, "select a from t where 'a' like 'A' order by a")`
        expect(await contract.run(later)).toEqual([[2, 6]])
      })
      return
    }

    it('gives a value back as it was stored, or refuses it', async () => {
      const refused = ['float("nan")', '"\\ud800"', '2**63']
      const answers = await start(TABLE).run(
        `values = [5, 2**53 + 1, -(2**63), float("inf"), "a\\0b", b"", None]
db.executemany("insert into t values (?)", zip(values))
return column(db, "select a from t order by rowid") == values`,
        ...refused.map((value) => `db.execute("insert into t values (:a)", {"a": ${value}})`),
        'db.executemany("insert into t values (?)", [[float("nan")]])',
        'import array; db.execute("insert into t values (?)", array.array("d", [float("nan")]))'
      )
      expect(answers).toEqual([true, FAILED, FAILED, FAILED, FAILED, FAILED])
    })

    it('copies the database for a request that has not changed it', async () => {
      const copy = `other = plain(db); db.backup(other); return column(other, "${ALL}")`
      const answers = await start(TABLE).run(script(add(1)), copy, script(add(2)) + copy, script(add(3)), copy)
      expect(answers).toEqual([null, [1], FAILED, null, [1, 3]])
    })

    it('compiles the code of the database only at its first use, with the line numbers of the file', async () => {
      const head = 'import hp_contract; at_start = hasattr(hp_contract, "_Session")'
      const [answer] = await startCodeContract({ language, interpreter, head }).run(
        'import inspect; return [at_start, inspect.getsourcelines(db.commit)[0][0].strip()]'
      )
      expect(answer).toEqual([false, 'def commit(self) -> None:'])
    })

    it('commits and rolls back as sqlite3 does, and keeps changes without a commit', async () => {
      const put = (value: number) => `db.execute("${add(value)}")`
      const answers = await start(TABLE).run(
        `${put(1)}; db.commit(); ${put(-1)}; db.rollback(); db.rollback(); ${put(2)}; db.close()`,
        `${put(-2)}; db.rollback()`,
        `rows = db.execute("${add(0)} returning a"); db.commit(); db.rollback(); assert rows.fetchall() == [(0,)]`,
        `db.isolation_level = None; ${put(3)}; db.rollback()`,
        `db.cursor().executescript("${add(4)}; ${add(5)}")`,
        `with db: ${put(6)}\ndb.rollback()`,
        `${put(7)}\ntry:\n with db: ${put(-3)}; ${put(7)}\nexcept db.IntegrityError: pass`,
        `with db: db.execute("begin"); ${put(8)}`,
        `db.execute("begin"); ${put(-4)}; db.close()`,
        `${put(-5)}; db.commit(); ${refuse}`,
        column(ALL)
      )
      expect(answers).toEqual([...Array(9).fill(null), '! no', [0, 1, 2, 3, 4, 5, 6, 7, 8]])
    })

    it("keeps a connection's hooks and factories to their request", async () => {
      const habits = [
        'db.row_factory = sqlite3.Row; assert db.execute("select 1 as a").fetchone()["a"] == 1',
        'db.text_factory = bytes; assert column(db, "select \'a\'") == [b"a"]',
        'db.set_authorizer(lambda *_: sqlite3.SQLITE_DENY)',
        `db.isolation_level = None; db.set_progress_handler(lambda: kept.pop("stop", 0), 1); db.execute("${add(-1)}"); kept["stop"] = 1\nattempt(db, ["${add(-2)}"]); ${refuse}`,
        'db.setlimit(sqlite3.SQLITE_LIMIT_SQL_LENGTH, 1)',
        'db.set_trace_callback(lambda sql: kept.update(seen=sql))',
        'class Own(sqlite3.Cursor): pass\ncursor = db.cursor(Own); cursor.executescript("begin; commit"); cursor.connection.commit()',
        'assert isinstance(db, sqlite3.Connection) and "CREATE TABLE" in "".join(db.iterdump())',
        'try: sqlite3.Cursor(db).execute("commit")\nexcept TypeError: pass',
        'kept["db"] = db'
      ]
      const probe = (at: number) =>
        `kept.pop("seen", 0); db.execute("${add(at)}")
if "db" in kept: kept["db"].rollback()
return [db.execute("select count(*), 'a' from t").fetchone(), "seen" in kept]`
      const answers = await start(TABLE).run(...habits.flatMap((habit, at) => [habit, probe(at)]))
      expect(answers).toEqual(
        habits.flatMap((habit, at) => [habit.includes(refuse) ? '! no' : null, [[at + 1, 'a'], false]])
      )
    })
  })
}
