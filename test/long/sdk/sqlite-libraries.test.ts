import fs from 'node:fs'
import { join } from 'node:path'
import { beforeAll, describe, expect, it } from 'vitest'
import { type CodeOptions, FAILED, startCodeContract } from '../../helpers/code-contract.ts'
import { NEEDS_LINUX, NEEDS_PYTHON } from '../../helpers/needs.ts'
import { findPython } from '../../helpers/python.ts'
import {
  installNodeDatabaseLibraries,
  installPythonDatabaseLibraries,
  SQLITE_BUILDS
} from '../../helpers/sqlite-builds.ts'

/** Each request with its answer. */
type Ledger = [body: string, answer: unknown][]

/** A node whose process has just started must agree with one whose library has kept its connection. */
async function runOnTwoNodes(options: CodeOptions, ledgers: Ledger[], read: [string, unknown], files = {}) {
  const [resident, restarted] = [startCodeContract(options), startCodeContract({ ...options, isResident: false })]
  for (const node of [resident, restarted]) {
    for (const [path, text] of Object.entries<string>(files)) {
      fs.mkdirSync(join(node.dir, path, '..'), { recursive: true })
      fs.writeFileSync(join(node.dir, path), text)
    }
    for (const ledger of ledgers) {
      expect(await node.run(...ledger.map(([body]) => body)), node.log()).toEqual(ledger.map(([, answer]) => answer))
    }
  }
  expect(await resident.read(read[0]), resident.log()).toEqual(read[1])
  expect(resident.bytes().equals(restarted.bytes()), 'the two files are equal').toBe(true)
}

const OPTIONS = { timeout: 600_000, ...NEEDS_LINUX }

for (const { name, wanted, install } of SQLITE_BUILDS.filter(({ language }) => language === 'node')) {
  describe(`database libraries on ${name}`, { ...wanted, ...OPTIONS }, () => {
    let [interpreter, load]: [readonly string[], string] = [[], '']
    beforeAll(async () => {
      interpreter = await install()
      const from = JSON.stringify(await installNodeDatabaseLibraries())
      load = `const require = (await import('node:module')).createRequire(${from} + '/')`
    }, 600_000)

    it('Kysely migrates, and nests its transactions', async () => {
      const head = `${load}
const { Kysely, SqliteDialect } = require('kysely')
const { Migrator } = require('kysely/migration')
const orm = new Kysely({ dialect: new SqliteDialect({ database: async () => current.db }) })
const first = { up: (orm) => orm.schema.createTable('item').addColumn('id', 'integer', (id) => id.primaryKey().autoIncrement()).addColumn('name', 'text', (name) => name.unique()).execute() }
const add = (orm, name) => orm.insertInto('item').values({ name }).executeTakeFirst()
const names = async () => (await orm.selectFrom('item').select('name').orderBy('name').execute()).map(({ name }) => name)`
      // The migrator notes the clock's time, which differs between nodes.
      const migrate = `()const { error } = await new Migrator({ db: orm, provider: { getMigrations: async () => ({ first, second: { async up() {} } }) } }).migrateToLatest()
        if (error) throw error
        db.exec("update kysely_migration set timestamp = '1970-01-01T00:00:00.000Z'")`
      const ledgers: Ledger[] = [
        [
          ["return Number((await orm.transaction().execute((orm) => add(orm, 'a'))).insertId)", 1],
          [
            "await orm.transaction().execute(async (orm) => { await add(orm, 'lost'); await add(orm, 'a') }).catch(() => {})",
            null
          ],
          ["await orm.transaction().execute((orm) => add(orm, 'lost')); throw new Refusal('no')", '! no']
        ],
        [
          [
            `const outer = await orm.startTransaction().execute(); await add(outer, 'b')
             const inner = await outer.savepoint('s').execute(); await add(inner, 'lost')
             await inner.rollbackToSavepoint('s').execute(); await outer.commit().execute()`,
            null
          ],
          ["for await (const { name } of orm.selectFrom('item').selectAll().orderBy('name').stream()) return name", 'a']
        ]
      ]
      await runOnTwoNodes({ language: 'node', interpreter, head, migrations: [migrate, migrate] }, ledgers, [
        'return names()',
        ['a', 'b']
      ])
    })

    if (name !== 'better-sqlite3') return
    it("Drizzle's migrator rebuilds a table, and its transactions nest", async () => {
      const head = `${load}
const { drizzle } = require('drizzle-orm/better-sqlite3'), { migrate } = require('drizzle-orm/better-sqlite3/migrator')
const { sqliteTable, integer, text } = require('drizzle-orm/sqlite-core')
const item = sqliteTable('item', { id: integer().primaryKey(), name: text() })
const add = (orm, name) => orm.insert(item).values({ name }).run()`
      const join = (...statements: string[]) => statements.join(';--> statement-breakpoint\n')
      const files = {
        'drizzle/meta/_journal.json': JSON.stringify({
          entries: ['first', 'second'].map((tag, idx) => ({ idx, tag, when: idx + 1, breakpoints: true }))
        }),
        'drizzle/first.sql': join(
          'CREATE TABLE `item` (`id` integer PRIMARY KEY)',
          'CREATE TABLE `part` (`item` integer REFERENCES `item` ON DELETE cascade)',
          'INSERT INTO `item` VALUES (1)',
          'INSERT INTO `part` VALUES (1)'
        ),
        'drizzle/second.sql': join(
          'PRAGMA foreign_keys=OFF',
          'CREATE TABLE `__new_item` (`id` integer PRIMARY KEY, `name` text UNIQUE)',
          "INSERT INTO `__new_item` SELECT `id`, 'a' FROM `item`",
          'DROP TABLE `item`',
          'ALTER TABLE `__new_item` RENAME TO `item`',
          'PRAGMA foreign_keys=ON'
        )
      }
      const migrate = "migrate(drizzle(db), { migrationsFolder: 'drizzle' })"
      const ledger: Ledger = [
        [migrate, null],
        [
          `drizzle(db).transaction((outer) => {
             add(outer, 'b')
             try { outer.transaction((inner) => { add(inner, 'lost'); inner.rollback() }) } catch {}
           }, { behavior: 'immediate' })`,
          null
        ],
        ["drizzle({ client: db }).transaction((orm) => { add(orm, 'lost'); add(orm, 'a') })", FAILED],
        ["return db.prepare('select count(*) from part').pluck().get()", 1]
      ]
      const read = 'return drizzle(db).select().from(item).orderBy(item.id).all().map(({ name }) => name)'
      const options = { language: 'node' as const, interpreter, head, migrations: [`()${migrate}`] }
      await runOnTwoNodes(options, [ledger], [read, ['a', 'b']], files)
    })
  })
}

describe('database libraries in Python', { ...NEEDS_PYTHON, ...OPTIONS }, () => {
  let interpreter: string[] = []
  beforeAll(async () => {
    interpreter = ['/usr/bin/env', `PYTHONPATH=${await installPythonDatabaseLibraries()}`, findPython(), '-B']
  }, 600_000)

  it.each(['NullPool', 'QueuePool', 'SingletonThreadPool'])(
    'SQLAlchemy keeps what it commits, with a %s',
    async (pool) => {
      const head = `
from sqlalchemy import create_engine, pool, select, text
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column
engine = create_engine("sqlite://", creator=lambda: current.db, poolclass=pool.${pool})
class Base(DeclarativeBase): pass
class Item(Base):
    __tablename__ = "item"
    name: Mapped[str] = mapped_column(primary_key=True)
def add(session, name):
    session.add(Item(name=name)); session.flush()
def names():
    with Session(engine) as session:
        return session.scalars(select(Item.name).where(Item.name.regexp_match(".")).order_by(Item.name)).all()`
      const session = (body: string) => `with Session(engine) as session:\n ${body.replaceAll('\n', '\n ')}`
      const ledgers: Ledger[] = [
        [
          [session('add(session, "a"); session.commit(); add(session, "lost")'), null],
          [session('add(session, "lost"); session.commit(); raise Refusal("no")'), '! no'],
          [session('add(session, "lost"); add(session, "a")'), FAILED]
        ],
        [
          // The pool's rollback must not undo what went past it.
          [
            `db.execute("insert into item values ('b')"); names(); db.execute("insert into item values ('c')"); names()`,
            null
          ],
          [
            session(
              'add(session, "d")\ninner = session.begin_nested(); add(session, "lost"); inner.rollback()\nsession.commit()'
            ),
            null
          ],
          [
            `with engine.connect().execution_options(isolation_level="AUTOCOMMIT") as link: link.execute(text("insert into item values ('e')"))`,
            null
          ]
        ]
      ]
      // The last pool has one connection, and undoes the first session's change by itself.
      const between = pool === 'SingletonThreadPool' ? '' : 'names(); '
      ledgers[1]?.push([session(`add(session, "f"); ${between}session.commit()`), null])
      ledgers[1]?.push([
        `lent = create_engine("sqlite://", creator=lambda: db, poolclass=pool.${pool})
db.execute("insert into item values ('g')")
with Session(lent) as session: add(session, "lost")
db.execute("insert into item values ('h')")
with Session(lent) as session: session.get(Item, "h")`,
        null
      ])
      // A change of the contract inside a session's transaction is kept with it, or the request fails.
      const own = (name: string) => `db.execute("insert into item values ('${name}')"); db.commit()`
      ledgers[1]?.push(
        [session(`add(session, "lost"); ${own('lost too')}`), FAILED],
        [session(`session.execute(text("begin")); ${own('lost')}`), FAILED],
        [session(`add(session, "i"); ${own('j')}; session.commit(); add(session, "lost")`), null]
      )
      const migrations = ['()Base.metadata.create_all(engine)']
      await runOnTwoNodes({ language: 'python', interpreter, head, migrations }, ledgers, [
        'return names()',
        [...'abcdefghij']
      ])
    }
  )

  it('peewee migrates, and nests its transactions', async () => {
    const head = `
from peewee import IntegerField, IntegrityError, Model, SqliteDatabase, TextField
from playhouse.migrate import SqliteMigrator, migrate
orm = SqliteDatabase("ledger", factory=lambda *_, **__: current.db, pragmas={"journal_mode": "wal", "case_sensitive_like": 1})
class Item(Model):
    name = TextField(unique=True)
    class Meta: database = orm
def names():
    return [item.name for item in Item.select().where(~(Item.name ** "B")).order_by(Item.name)]`
    const ledgers: Ledger[] = [
      [
        ['return Item.create(name="a").id', 1],
        ['with orm.atomic(): Item.create(name="lost"); Item.create(name="a")', FAILED],
        ['with orm.atomic("IMMEDIATE"): Item.create(name="lost")\nraise Refusal("no")', '! no']
      ],
      [
        [
          `with orm.atomic():
  Item.create(name="b")
  try:
    with orm.atomic(): Item.create(name="lost"); Item.create(name="a")
  except IntegrityError: pass
return names()`,
          ['a', 'b']
        ],
        ['Item.create(name="c"); orm.close()', null],
        ['orm.init("ledger", factory=lambda *_, **__: ledger.db)\nwith orm: Item.create(name="d")', null],
        // peewee commits each change by itself, and has its own row factory.
        [
          `import contextlib, peewee
db.row_factory = lambda *_: None; orm.init("ledger", factory=ledger.db); Item.create(name="e")
with contextlib.suppress(peewee.OperationalError): orm.rollback()
with orm.atomic() as work: Item.create(name="lost"); work.rollback()
return names()`,
          [...'abcde']
        ]
      ]
    ]
    const migrations = [
      '()orm.create_tables([Item])',
      '()migrate(SqliteMigrator(orm).add_column("item", "price", IntegerField(default=0)), SqliteMigrator(orm).drop_not_null("item", "price"))'
    ]
    await runOnTwoNodes({ language: 'python', interpreter, head, migrations }, ledgers, [
      'return names()',
      [...'abcde']
    ])
  })
})
