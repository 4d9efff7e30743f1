import initSqlite from '@sqlite.org/sqlite-wasm'
import { expect, it } from 'vitest'
import { describeDataChange } from '../../../../src/base/util/data-change-words.ts'
import { compareSchemas } from '../../../../src/operator/query/schema-changes.ts'
import { compareTables, type TableChange } from '../../../../src/operator/query/table-changes.ts'

const sqlite = await initSqlite()

/** @param migration names the new version's tables as after.t */
function compare(columns: string, rows: string, migration: string) {
  const db = new sqlite.oo1.DB(':memory:')
  for (const side of ['before', 'after'])
    db.exec(`attach ':memory:' as ${side}; create table ${side}.t ${columns}; insert into ${side}.t values ${rows}`)
  db.exec(migration)
  const changes = compareTables(db)
  db.close()
  return changes
}

const ROWS = "(1, 'Ann'), (2, '007'), (3, null)"
const rebuild = (columns: string) =>
  `create table after.u ${columns}; insert into after.u select * from after.t order by 1 desc;
   drop table after.t; alter table after.u rename to t`

it.each([
  ['(id integer primary key, name)', 'update after.t set name = null', [0, 2, 0]],
  ['(id primary key, name) without rowid', 'update after.t set id = 9 where id = 1', [1, 0, 1]],
  ['(id primary key, name collate nocase)', 'update after.t set name = upper(name)', [0, 1, 0]],
  ['(id primary key, name text)', rebuild('(id primary key, name integer)'), [0, 1, 0]],
  ['(id primary key, name)', 'alter table after.t drop column name', [0, 2, 0]],
  ['(id primary key, name)', 'alter table after.t add column more default 1', [0, 0, 0]],
  ['(id, name primary key)', 'delete from after.t where id = 1', [0, 0, 1]],
  ['(id, name)', 'alter table after.t drop column name', [0, 2, 0]],
  ['(id, name)', "insert into after.t values (1, 'Ann'); update after.t set name = 1 where id = 3", [1, 1, 0]],
  ['(id, name)', 'drop table after.t', [0, 0, 3]]
])('counts the rows of %s after `%s`', (columns, migration, [added, changed, deleted]) => {
  expect(compare(columns, ROWS, migration)).toMatchObject([{ table: 't', added, changed, deleted }])
})

it('finds only new rowids in a rebuilt table, and leaves out the index of a new full-text table', () => {
  expect(compare('(id, name)', ROWS, rebuild('(id, name)'))).toMatchObject([{ changed: 0, renumbered: 2 }])
  expect(compare('(id integer primary key, name)', ROWS, rebuild('(id integer primary key, name)'))).toEqual([])
  const search = "create virtual table after.s using fts5(a); insert into s values ('x')"
  expect(compare('(id, name)', ROWS, search)).toMatchObject([{ table: 's', schema: 'created', added: 1 }])
})

const refill = (columns: string, select: string) =>
  `create table after.u ${columns}; insert into after.u ${select}; drop table after.t; alter table after.u rename to t`

it.each(['id integer primary key', 'id'])('tells a renamed column from one whose values are gone, with `%s`', (id) => {
  const describe = (migration: string) =>
    (compare(`(${id}, name)`, ROWS, migration) as TableChange[]).map(
      (change) => `${change.changed + change.deleted} ${describeDataChange({ of: 'table', ...change })}`
    )
  const filled = (value: string) => describe(refill(`(title, ${id})`, `select ${value}, id from after.t`))
  expect(describe('alter table after.t rename name to title')).toEqual(['0 had 3 rows; renames name to title'])
  expect(describe('alter table after.t rename id to nr')).toEqual(['0 had 3 rows; renames id to nr'])
  expect(describe('alter table after.t rename to people')).toEqual(['0 had 3 rows; is renamed to people'])
  expect(filled('name')).toEqual(['0 had 3 rows; renames name to title'])
  for (const value of ["'title'", 'null', 'upper(name)'])
    expect(filled(value)).toEqual(['2 had 3 rows; drops name with 2 values; adds title'])
  expect(filled("case id when 1 then '007' when 2 then 'Ann' end")).toEqual([expect.stringMatching(/^2 /)])
})

it('counts a row as deleted whose key a new collation has merged with another', () => {
  const merge = refill('(id primary key collate nocase)', "values ('a')")
  expect(compare('(id primary key)', "('a'), ('A')", merge)).toMatchObject([{ added: 0, changed: 0, deleted: 1 }])
})

const KEYS = [
  '(id integer primary key, name)',
  '(id text primary key, name)',
  '(id primary key, name) without rowid',
  '(id text, name, primary key (id collate nocase))',
  '(nr text collate rtrim primary key, title)',
  '(id real, name, primary key (name, id))',
  '(_rowid_, name)'
]

it.each(KEYS)('takes steps in proportion to the rows, whatever %s is rebuilt as', (old) => {
  const rows = 400
  for (const now of KEYS) {
    const db = new sqlite.oo1.DB(':memory:')
    for (const [side, columns] of Object.entries({ before: old, after: now }))
      db.exec(`attach ':memory:' as ${side}; create table ${side}.t ${columns};
        with n(i) as (select 1 union all select i + 1 from n where i < ${rows}) insert into ${side}.t select i, 'x' from n`)
    let steps = 0
    const count = () => {
      steps += 1000
      return 0
    }
    sqlite.capi.sqlite3_progress_handler(db, 1000, count, 0)
    expect(compareTables(db).filter((change) => 'reason' in change)).toEqual([])
    expect(steps / rows, now).toBeLessThan(400)
    db.close()
  }
})

const COLUMNS = `(id integer primary key autoincrement, name text not null default 'check (' check (name != ''),
  mail unique, boss references t on delete cascade)`
const RULES = `create unique index SIDE.one_name on t(name); create index SIDE.by_mail on t(lower(mail)) where name > 'a';
  create trigger SIDE.keep before delete on t begin select raise(abort, 'no') where old.name = 'Ann'; end;`

it.each([
  ['renames', 'alter table after.t rename name to "The title"; alter table after.t rename to people', []],
  ['a complete rebuild', `${rebuild(COLUMNS.replace('unique', 'UNIQUE -- one each\n'))}; ${RULES}`, []],
  [
    'a weaker index',
    'drop index after.by_mail; create index after.by_mail on t(mail)',
    [
      "index by_mail of t: was CREATE INDEX by_mail on t(lower(mail)) where name > 'a'; is CREATE INDEX by_mail on t(mail)"
    ]
  ],
  [
    'a new trigger',
    'create trigger after.more before insert on t begin select 1; end',
    ['trigger more: adds CREATE TRIGGER more before insert on t begin select 1; end']
  ],
  [
    'a new column',
    'alter table after.t add more text; alter table after.t add n default 1',
    ['definition of t: adds n default 1']
  ],
  [
    'another collation and rule for conflicts',
    `${rebuild(COLUMNS.replace('unique', 'collate nocase unique on conflict ignore'))}; ${RULES}`,
    ['definition of t: was mail unique; is mail collate nocase unique on conflict ignore']
  ],
  [
    'a rebuild after the last row was deleted',
    `update before.sqlite_sequence set seq = 3; ${rebuild(COLUMNS)}; ${RULES}`,
    ['autoincrement counter of t: was 3; is 1']
  ],
  [
    'a bare rebuild',
    rebuild('(id, name, mail, boss)'),
    [
      expect.stringMatching(
        /^definition of t: was id integer primary key autoincrement, .* cascade; is id, name, mail, boss$/
      ),
      'index one_name of t: drops CREATE UNIQUE INDEX one_name on t(name)',
      expect.stringMatching(/^index by_mail of t: drops/),
      expect.stringMatching(/^trigger keep: drops/),
      'autoincrement counter of t: was 1; is 0'
    ]
  ]
])('shows what differs in the schema after %s', (_, migration, lost) => {
  const db = new sqlite.oo1.DB(':memory:')
  for (const side of ['before', 'after'])
    db.exec(`attach ':memory:' as ${side}; create table ${side}.t ${COLUMNS};
      insert into ${side}.t values (1, 'Ann', 'a@b', null); ${RULES.replaceAll('SIDE', side)}`)
  db.exec(migration.replaceAll('SIDE', 'after'))
  const changes = compareSchemas(db, compareTables(db) as TableChange[])
  db.close()
  expect(changes.map((change) => `${change.name}: ${describeDataChange({ of: 'schema', ...change })}`)).toEqual(lost)
})

it('shows a view that gives way to a table of its name', () => {
  const db = new sqlite.oo1.DB(':memory:')
  db.exec(`attach ':memory:' as before; attach ':memory:' as after;
    create view before.total as select 1; create table after.total(n)`)
  expect(compareSchemas(db, compareTables(db) as TableChange[])).toMatchObject([{ name: 'view total', deleted: 1 }])
  db.close()
})

it('agrees with a plain comparison of random tables', () => {
  let seed = 1
  const below = (bound: number) => {
    seed = (seed * 48_271) % 2_147_483_647
    return seed % bound
  }
  const draw = () => new Map(Array.from({ length: 20 }, () => [below(25), below(3)]))
  const toSql = (rows: Map<number, number>) => [...rows].map((row) => `(${row.join()})`).join()
  for (let round = 0; round < 20; round++) {
    const [old, now] = [draw(), draw()] as const
    const migration = `delete from after.t; insert into after.t values ${toSql(now)}`
    expect(compare('(id primary key, "a ""b")', toSql(old), migration)).toMatchObject([
      {
        added: [...now.keys()].filter((id) => !old.has(id)).length,
        changed: [...old].filter(([id, value]) => (now.get(id) ?? value) !== value).length,
        deleted: [...old.keys()].filter((id) => !now.has(id)).length
      }
    ])
  }
})
