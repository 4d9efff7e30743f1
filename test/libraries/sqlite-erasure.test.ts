/** Seeded inserts, updates, deletes and refused requests. After each ledger, the file may hold only the rows that exist. */
import fs from 'node:fs'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { installLibrarySuite } from '../helpers/library-suite.ts'
import { IS_LONG } from '../helpers/long.ts'
import { NEEDS_LINUX } from '../helpers/needs.ts'
import { SQLITE_BUILDS } from '../helpers/sqlite-builds.ts'
import { makeDir, makeExecution, makeRunner, textOf } from '../unit/contract/helpers.ts'

const programs = await installLibrarySuite()

/** A request is a list of statements, and its answer has their first values. The first argument is the migration. */
const PROGRAMS = {
  python: `
import sqlite3, sys
from hp_contract import Refusal, serve
def step(sql, ledger):
    if sql == "refuse":
        raise Refusal("no")
    if sql == "vacuum":
        other = sqlite3.connect("state/db.sqlite")
        other.execute(sql)
        return other.close()
    return [row[0] for row in ledger.db.execute(sql)]
serve(lambda request, ledger: [step(sql, ledger) for sql in request.json()], migrations=[sys.argv[1]])
`,
  node: `
import { Refusal, serve } from './hp-contract.mjs'
function step(sql, ledger) {
  if (sql === 'refuse') throw new Refusal('no')
  if (/^(select|pragma)/.test(sql)) return ledger.db.prepare(sql).all().flatMap(Object.values)
  ledger.db.exec(sql)
  return []
}
serve((request, ledger) => request.json().map((sql) => step(sql, ledger)), { migrations: [process.argv[2]] })
`
}

const SCHEMA = 'create table t(id integer primary key, name, note); create index by_name on t(name)'
const BALLAST = 'create table ballast(a); insert into ballast values (zeroblob(1100000))'
const DATABASES = [
  ['a small database', SCHEMA],
  ['a large database', `${SCHEMA}; ${BALLAST}`],
  ['a database with pointer maps', `pragma auto_vacuum = incremental; ${SCHEMA}; ${BALLAST}`]
] as const
const LEDGERS = IS_LONG ? 40 : 8
const NAME = /<\d+:\d+>/g
const CHECK = ['select name from t', 'pragma integrity_check', "select id from t where replace(note, name, '') != ''"]

const upTo = (max: number) => fc.noBias(fc.integer({ min: 1, max }))
const STEP = fc.record({ kind: upTo(5), count: upTo(60), size: upTo(40), every: upTo(5), isRefused: upTo(4) })

/** Each version of a row has a name of its own, which its note repeats. Some notes need overflow pages. */
function requestOf(step: typeof STEP extends fc.Arbitrary<infer Step> ? Step : never, serial: number): string[] {
  const { kind, count, size, every } = step
  const name = `printf('<%d:%d>', ${serial}, id)`
  const note = `replace(hex(zeroblob(iif(id % 50 = 0, 600, 1 + id * ${size} % 40))), '00', ${name})`
  const ids = `with recursive n(i) as (select 1 union all select i + 1 from n where i < ${count})`
  const some = `where id % ${every + 1} = ${size % (every + 1)}`
  const insert = `${ids} replace into t select id, ${name}, ${note} from (select (i * 7919 + ${serial * 31}) % 1500 as id from n)`
  const sql = [`delete from t ${some}`, `update t set name = ${name}, note = ${note} ${some}`][kind - 1] ?? insert
  return step.isRefused === 1 ? [sql, 'refuse'] : [sql]
}

for (const { name, language, wanted, install } of SQLITE_BUILDS) {
  describe(`deleted rows on ${name}`, { timeout: 600_000, ...wanted, ...NEEDS_LINUX }, () => {
    async function start(migration: string, isResident: boolean) {
      const [dir, program] = [makeDir(), join(programs, language === 'node' ? 'erase.mjs' : 'erase.py')]
      fs.mkdirSync(join(dir, 'state'))
      fs.writeFileSync(program, PROGRAMS[language])
      const [binary = '', ...args] = [...(await install()), program, migration]
      const limits = { execTimeoutMs: 300_000 }
      const runner = makeRunner(binary, { dir, args, limits, settings: isResident ? ['resident=true'] : [] })
      return async (requests: string[][]) => {
        const inputs = requests.map((request) => `${JSON.stringify(request)}\n`)
        const outcome = await runner.execute({ ...makeExecution([inputs]), continues: true })
        expect(outcome.reason).toBeNull()
        return { answers: textOf(outcome).trim().split('\n'), file: fs.readFileSync(join(dir, 'state/db.sqlite')) }
      }
    }

    const ledgersOf = async (count: number) =>
      (await fc.sample(fc.array(STEP, { minLength: 6, maxLength: 6 }), { seed: 1, numRuns: count })).map((steps, seq) =>
        steps.map((step, index) => requestOf(step, 6 * seq + index))
      )

    it.each(DATABASES)('leave no text in %s, and the others stay whole', async (_, migration) => {
      const run = await start(migration, true)
      const leftovers = new Set<string>()
      for (const requests of await ledgersOf(LEDGERS)) {
        const { answers, file } = await run([...requests, CHECK])
        expect(answers.join()).not.toContain('the contract failed')
        const [names, integrity, damaged] = JSON.parse(answers.at(-1) as string)
        expect([integrity, damaged]).toEqual([['ok'], []])
        const existing = new Set(names)
        for (const [found] of file.toString('latin1').matchAll(NAME)) if (!existing.has(found)) leftovers.add(found)
      }
      expect([...leftovers]).toEqual([])
    })

    it('leave the same file after a checkpoint as after a frame `write`', async () => {
      const migration = DATABASES[1][1]
      const [resident, oneShot] = [await start(migration, true), await start(migration, false)]
      for (const requests of await ledgersOf(IS_LONG ? 8 : 3)) {
        const [ours, theirs] = await Promise.all([resident(requests), oneShot(requests)])
        expect(ours.file.equals(theirs.file)).toBe(true)
      }
    })

    if (language !== 'python') return
    it('leave the same file in both ways after a `VACUUM`, which sets WAL mode in the header', async () => {
      const migration = DATABASES[1][1]
      const requests = [[['select 1']], [['select 1', 'vacuum'], ...(await ledgersOf(4)).flat()]]
      const [resident, oneShot] = [await start(migration, true), await start(migration, false)]
      for (const ledger of requests) {
        const [ours, theirs] = await Promise.all([resident(ledger), oneShot(ledger)])
        expect(ours.answers.join()).not.toContain('the contract failed')
        expect(ours.file.equals(theirs.file)).toBe(true)
      }
    })
  })
}
