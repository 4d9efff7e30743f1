// The dry run's verdict is a prediction. Seeds draw a schema and a rebuild of it. The same inserts, look-ups and searches
// then run on both versions, and wherever their results differ, the comparison must have reported a change.
import { createHash } from 'node:crypto'
import fs from 'node:fs'
import { join } from 'node:path'
import initSqlite, { type Database } from '@sqlite.org/sqlite-wasm'
import { expect, it } from 'vitest'
import type { DataChange } from '../../../../src/operator/query/changes.ts'
import { readFromProcess } from '../../../../src/operator/query-process.ts'
import { makeTempDir } from '../../../helpers/cluster.ts'
import { FIRST_SEED, IS_LONG } from '../../../helpers/long.ts'

const sqlite = await initSqlite()
// The library would print each statement that breaks a constraint.
sqlite.config.warn = () => {}
const SEEDS = Array.from({ length: IS_LONG ? 1000 : 80 }, (_, at) => FIRST_SEED + at)

/** Each aspect of the table `item`, with the ways in which a migration may write it. */
const ASPECTS = {
  id: [
    'integer primary key',
    'integer primary key autoincrement',
    'integer',
    'int primary key',
    'integer primary key desc'
  ],
  type: ['text', '', 'integer', 'numeric', 'blob'],
  collation: ['', 'collate nocase', 'collate rtrim'],
  rule: ['', 'unique', 'unique on conflict ignore', 'unique on conflict replace', 'not null', "check (word != 'new')"],
  amount: [
    '',
    'real',
    'integer',
    'default 7',
    'default Seven',
    'default seven',
    'default "Seven"',
    'not null on conflict replace default 1'
  ],
  derived: ['', ', twice as (amount * 2)', ', twice as (amount * 3)', ', twice as (amount * 2) stored'],
  parent: [
    '',
    'references other',
    'references other on delete cascade',
    'references other deferrable initially deferred'
  ],
  option: ['', '', 'without rowid'],
  index: [
    '',
    'create index i on item(word)',
    'create index i on item(word desc)',
    'create unique index i on item(amount)',
    'create unique index i on item(lower(word)) where amount > 1'
  ],
  triggers: [[], ['a'], ['a', 'b'], ['b', 'a']].map((names) =>
    names
      .map((name) => `create trigger ${name} after insert on item begin insert into log values ('${name}'); end;`)
      .join('')
  ),
  view: [
    '',
    'create view v as select amount+1 from item',
    'create view v as select amount + 1 from item',
    'create view v as select word from item'
  ],
  version: ['', 'pragma user_version = 3', 'pragma application_id = 9']
}
type Design = Record<keyof typeof ASPECTS, string>

const COPIES = ['', '', 'order by id desc', 'where id != 2']
const SEARCH =
  "create virtual table search using fts5(word, content=item); insert into search(search) values ('rebuild')"
const AFTERWARDS = [
  ...Array<string>(8).fill(''),
  "insert into search(search) values ('delete-all')",
  "insert into search(search) values ('rebuild')",
  'update item set amount = amount + 0.0',
  'delete from sqlite_sequence',
  'analyze'
]
const PROBES = [
  'select *, typeof(word), typeof(amount) from item',
  'select rowid, id from item',
  ...["'ADA'", "'bob '", '7', "'7'"].map((word) => `select id from item where word = ${word}`),
  "select id from item where word > ''",
  'select amount / 2 from item',
  ...['ada', 'bob', 'eve'].map((word) => `select rowid, word from search where search match '${word}'`),
  ...["'new'", "'Ada'", "'ADA'", 'null', "'007'"].flatMap((word) => [
    `insert into item(word) values (${word}); select * from item; select * from log`,
    `insert into item(id, word, amount, parent) values (50, ${word}, 2, 1); select * from item`
  ]),
  "insert into item(id, word, amount, parent) values (51, 'x', null, 9); select * from item",
  'delete from other; select id from item',
  'select * from v',
  'select * from pragma_user_version, pragma_application_id'
]

const tableOf = (name: string, { id, type, collation, rule, amount, parent, derived, option }: Design) =>
  `create table ${name}(id ${id}, word ${type} ${collation} ${rule}, amount ${amount}, parent ${parent} ${derived}) ${option};`
const restOf = ({ index, triggers, view, version }: Design) => [index, triggers, view, version].join(';')

function probe(db: Database, sql: string): string {
  const results: unknown[] = []
  db.exec('pragma foreign_keys = on; begin')
  try {
    for (const statement of sql.split('; '))
      results.push(db.exec({ sql: statement, rowMode: 'object', returnValue: 'resultRows' }))
  } catch (error) {
    results.push(String(error))
  }
  db.exec('rollback; pragma foreign_keys = off')
  return JSON.stringify(results)
}

/** Returns null if SQLite refuses what the seed has drawn. */
function drawScene(seed: number) {
  let draws = 0
  function pick<Item>(items: readonly Item[]): Item {
    return items[createHash('sha256').update(`${seed} ${draws++}`).digest().readUInt32BE() % items.length] as Item
  }
  const old = Object.fromEntries(Object.entries(ASPECTS).map(([name, ways]) => [name, pick(ways)])) as Design
  const aspect = pick(Object.keys(ASPECTS) as (keyof Design)[])
  const isFaithful = seed % 10 === 0
  const vary = (ways: readonly string[], faithful = '') => (isFaithful ? faithful : pick(ways))
  const now = { ...old, [aspect]: vary(ASPECTS[aspect], old[aspect]) }
  const gap = vary(['', 'delete from item where id = 1', 'delete from item where id = 4'])
  const setup = `create table other(id integer primary key); insert into other values (1); create table log(line);
    ${tableOf('item', old)} insert into item(id, word, amount, parent)
    values (1, 'Ada', 1, 1), (2, 'bob', 2, 1), (3, '7', 3, null), (4, 'eve', 5, 1); ${gap}; ${pick(['', SEARCH])}; ${restOf(old)}`
  const [copy, afterwards] = [vary(COPIES), vary(AFTERWARDS)]
  const migration = `drop view if exists v; ${tableOf('n', now)} insert into n(id, word, amount, parent)
    select id, word, amount, parent from item ${copy}; drop table item; alter table n rename to item; ${restOf(now)}; ${afterwards}`
  const db = new sqlite.oo1.DB(':memory:')
  try {
    const [before, after] = [setup, migration].map((sql) => {
      db.exec(sql)
      return { bytes: sqlite.capi.sqlite3_js_db_export(db), results: PROBES.map((each) => probe(db, each)) }
    })
    const differing = PROBES.filter((_, at) => before?.results[at] !== after?.results[at])
    return { name: `${seed}.sqlite`, before, after, differing, isFaithful, sql: `${setup};\n${migration}` }
  } catch {
    return null
  } finally {
    db.close()
  }
}

it('reports a change wherever a rebuilt database behaves differently, and none for a faithful copy', {
  timeout: 600_000
}, async () => {
  const dir = await makeTempDir()
  const scenes = SEEDS.flatMap((seed) => drawScene(seed) ?? [])
  for (const side of ['before', 'after'] as const) {
    fs.mkdirSync(join(dir, side, 'state'), { recursive: true })
    for (const scene of scenes) fs.writeFileSync(join(dir, side, 'state', scene.name), scene[side]?.bytes ?? '')
  }
  const changes: DataChange[] = []
  const rows = (given: unknown[][]) => void changes.push(...given.map(([json]) => JSON.parse(json as string)))
  const differing = scenes.map(({ name }) => ({ path: name, kind: 'changed' as const }))
  await readFromProcess({ seq: 0, differing }, dir, { head() {}, rows }, new AbortController().signal)

  // A full-text index over a table WITHOUT ROWID cannot be read, and is rightly reported as not counted.
  const unread = changes.flatMap((change) => (change.of === 'unknown' ? change.reason : []))
  expect(unread.filter((reason) => !reason.includes('T.rowid'))).toEqual([])
  const reported = new Set(changes.map((change) => 'database' in change && change.database))
  const missed = scenes.filter(({ name, differing }) => differing.length > 0 && !reported.has(name))
  expect(missed.map(({ name, differing, sql }) => `${name}: ${differing[0]} differs after ${sql}`)).toEqual([])
  const faithful = scenes.filter(({ isFaithful }) => isFaithful)
  expect(faithful.filter(({ name }) => reported.has(name)).map(({ sql }) => sql)).toEqual([])
  expect(faithful.length).toBeGreaterThan(0)
  expect(scenes.filter(({ differing }) => differing.length > 0).length).toBeGreaterThan(SEEDS.length / 4)
})
