/**
 * The libraries classify a statement's text once, and skip steps that do nothing for a plain statement. Each test
 * first makes a text familiar, and then repeats it where a skipped step or a remembered decision would be wrong.
 */
import { beforeAll, describe, expect, it } from 'vitest'
import { FAILED, startCodeContract } from '../helpers/code-contract.ts'
import { NEEDS_LINUX } from '../helpers/needs.ts'
import { SQLITE_BUILDS } from '../helpers/sqlite-builds.ts'

const TABLE = 'create table t(a)'
const ADD = 'insert into t values (1)'
const COUNT = 'select count(*) from t'
const COUNTERS = 'select last_insert_rowid(), changes(), total_changes()'

/** `attempt` returns the values of each statement's rows, or its error. */
const HEADS = {
  node: `
const attempt = (db, statements) => statements.map((sql) => { try {
  const statement = db.prepare(sql)
  return statement.reader ? statement.all().flatMap(Object.values) : (statement.run(), [])
} catch (error) { return error.message } })`,
  python: `
def attempt(db, statements):
    results = []
    for sql in statements:
        try:
            results.append([value for row in db.execute(sql) for value in row])
        except db.Error as error:
            results.append(str(error))
    return results`
}

const attempt = (...statements: string[]) => `return attempt(db, ${JSON.stringify(statements)})`
const error = (text: string) => expect.stringContaining(text)

for (const { name, language, wanted, install } of SQLITE_BUILDS.filter(({ name }) => !name.includes('conda'))) {
  describe(`familiar statements on ${name}`, { timeout: 120_000, ...wanted, ...NEEDS_LINUX }, () => {
    let interpreter: readonly string[] = []
    beforeAll(async () => {
      interpreter = await install()
    }, 600_000)
    const start = (...migrations: string[]) =>
      startCodeContract({ language, interpreter, head: HEADS[language], migrations })

    it('follow the schema, also after more texts than are kept', async () => {
      const others = Array.from({ length: 300 }, (_, number) => `select ${number}`)
      const all = 'select * from t'
      const contract = start(TABLE)
      await contract.run(attempt(ADD, all))
      const [widened, flooded, last] = await contract.run(
        attempt('savepoint s', 'alter table t add b default 2', all, ADD, 'rollback to s', all),
        attempt(...others),
        attempt(ADD, all)
      )
      expect(widened).toEqual([[], [], [1, 2], error('2 columns'), [], [1]])
      expect(flooded).toEqual(others.map((_, number) => [number]))
      expect(last).toEqual([[], [1, 1]])
    })

    it('are refused after a rule with ROLLBACK that comes too late', async () => {
      const rule = 'create table risky(a unique on conflict rollback)'
      const answers = await start(TABLE).run(attempt(ADD), attempt(ADD, rule, ADD), attempt(COUNT))
      expect(answers).toEqual([[[]], [[], [], error('cannot write on')], [[2]]])
    })

    it("cannot exhaust a new sequence at the cost of an earlier request's change", async () => {
      const serial = 'create table serial(id integer primary key autoincrement)'
      const exhaust = ['9223372036854775807', 'null'].map((id) => `insert into serial values (${id})`)
      const answers = await start(TABLE).run(attempt(ADD), attempt(ADD, serial, ...exhaust), attempt(COUNT))
      expect(answers).toEqual([[[]], [[], [], [], error('full')], [[2]]])
    })

    it('do not run once SQLite has rolled back the transaction', async () => {
      const contract = start(`${TABLE}; create table risky(a unique on conflict rollback)`)
      const lose = JSON.stringify([ADD, COUNT, 'insert into risky values (1), (1)', ADD, COUNT])
      const lost = error('rolled back all changes')
      const answers = await contract.run(`kept["seen"] = attempt(db, ${lose})`, 'return kept["seen"]', attempt(COUNT))
      expect(answers).toEqual([FAILED, [[], [1], error('UNIQUE'), lost, lost], [[0]]])
    })

    it('find the counters at 0, whether the last request has inserted a row or only changed one', async () => {
      const inserts = ['5', '-1', '0', '9223372036854775807'].map((id) => `insert into t(rowid) values (${id})`)
      const changes = [...inserts, 'update t set a = 2', 'delete from t']
      const answers = await start(TABLE).run(...changes.flatMap((sql) => [attempt(sql), attempt(COUNTERS)]))
      expect(answers).toEqual(changes.flatMap(() => [[[]], [[0, 0, 0]]]))
    })

    if (language === 'node') {
      it('leave the count that a view sees as it is in other releases', async () => {
        const view = "()db.exec('create table w(a primary key) without rowid')"
        const contract = start(TABLE, view)
        await contract.run(attempt('create view counted as select total_changes()'))
        const bodies = [attempt('select * from counted'), attempt('update t set a = 2')]
        expect(await contract.run(...bodies, ...bodies)).toEqual([[[2]], [[]], [[3]], [[]]])
      })
      return
    }

    it('have their values checked, and follow the text factory and the authorizer', async () => {
      const select = (values: string) => `db.execute("select ?", ${values}).fetchone()[0]`
      const answers = await start(TABLE).run(
        `return ${select('(1.5,)')}`,
        `return ${select('(float("nan"),)')}`,
        `return ${select('[float("nan")]')}`,
        `return ${select('(type("Float", (float,), {})("nan"),)')}`,
        `db.text_factory = len\nreturn ${select('("abc",)')}`,
        `return ${select('("abc",)')}`,
        `db.set_authorizer(lambda *_: sqlite3.SQLITE_DENY)\nreturn ${select('(1,)')}`
      )
      expect(answers).toEqual([1.5, FAILED, FAILED, FAILED, 3, 'abc', FAILED])
    })

    it('begin a transaction after each commit, unless the connection commits by itself', async () => {
      const add = `db.execute("${ADD}")\n`
      const answers = await start(TABLE).run(
        `${add}db.commit()\n${add}db.rollback()\n${attempt(COUNT)}`,
        `db.isolation_level = None\n${add}db.rollback()\n${attempt(COUNT)}`
      )
      expect(answers).toEqual([[[1]], [[2]]])
    })

    it("do not run on the cursor of an ended request, and keep a pool's transaction apart", async () => {
      const pool = 'space = {"__name__": "sqlalchemy.pool", "db": db}\nimport sys\nsys.modules["sqlalchemy.pool"] = sys'
      const inPool = `${pool}\npooled = eval("db()", space)\npooled.execute("${ADD}")\n`
      const answers = await start(TABLE).run(
        `kept["cursor"] = db.execute("${ADD}")`,
        `kept["cursor"].execute("${ADD}")`,
        inPool,
        `${inPool}db.execute("${ADD}")\npooled.rollback()`,
        `${inPool}pooled.commit()\ndb.execute("${ADD}")`,
        attempt(COUNT)
      )
      expect(answers).toEqual([null, FAILED, FAILED, FAILED, null, [[3]]])
    })

    it("need a commit if a pool runs them on the contract's own connection", async () => {
      const pool = 'import sys\nsys.modules["sqlalchemy"] = sys.modules["sqlalchemy.pool"] = sys\n'
      const asPool = (code: string) => `exec('${code}', {"__name__": "sqlalchemy.pool", "db": db})\n`
      const lend = pool + asPool('db.create_function("one", 0, lambda: 1)')
      const add = `db.execute("${ADD}")`
      const answers = await start(TABLE).run(lend + add, lend + asPool(add), attempt(COUNT))
      expect(answers).toEqual([null, FAILED, [[1]]])
    })
  })
}
