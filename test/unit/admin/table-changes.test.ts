import initSqlite from '@sqlite.org/sqlite-wasm'
import { expect, it } from 'vitest'
import { readFromProcess } from '../../../src/operator/query-process.js'
import { compareTables } from '../../../src/query/table-changes.js'
import { makeTempDir } from '../../helpers/cluster.js'
import { writeTree } from '../../helpers/trees.js'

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

it('finds nothing in a table that was only rebuilt, and skips the index of a full-text table', () => {
  expect(compare('(id, name)', ROWS, rebuild('(id, name)'))).toEqual([])
  const search = "create virtual table after.s using fts5(a); insert into s values ('x')"
  expect(compare('(id, name)', ROWS, search)).toMatchObject([{ table: 's', schema: 'created', added: 1 }])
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

it('counts a file in kv/ that holds no key', async () => {
  const dir = writeTree(await makeTempDir(), { 'before/state/kv/users.dat': 'Ann', 'after/state/kv/users.dat': '' })
  const changes: unknown[] = []
  const rows = (given: unknown[][]) => void changes.push(...given.map(([json]) => JSON.parse(json as string)))
  const job = { seq: 0, differing: [{ path: 'kv/users.dat', kind: 'changed' as const }] }
  await readFromProcess(job, dir, { head() {}, rows }, new AbortController().signal)
  expect(changes).toMatchObject([{ of: 'files', changed: 1 }])
})
