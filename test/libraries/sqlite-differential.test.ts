/**
 * Random ledgers run twice: once the node writes the pages that the library reads from SQLite's log, and once SQLite's own
 * checkpoint does. Both files must have the same bytes, and the rows of a model that knows nothing of SQLite.
 * HP_SQLITE_SEEDS=100 makes it a long run.
 */
import fs from 'node:fs'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { beforeAll, describe, expect, it } from 'vitest'
import { ContractDriver, installLibrarySuite } from '../helpers/library-suite.ts'
import { IS_LONG } from '../helpers/long.ts'
import { NEEDS_LINUX } from '../helpers/needs.ts'
import { SQLITE_BUILDS } from '../helpers/sqlite-builds.ts'
import { makeDir, makeExecution, makeRunner, textOf } from '../unit/contract/helpers.ts'

const programs = await installLibrarySuite()
const SEEDS = Array.from({ length: Number(process.env.HP_SQLITE_SEEDS ?? 1) }, (_, index) => index + 1)
const LEDGERS = IS_LONG ? 10 : 4
/** The rows fill four times SQLite's cache. */
const IDS = 8000

interface Change {
  kind: 'update' | 'delete' | 'insert'
  from: number
  count: number
  version: number
}
interface Request {
  changes: Change[]
  isRefused: boolean
}

// fast-check prefers the ends of a range, which would leave most pages alone.
const upTo = (max: number) => fc.noBias(fc.integer({ min: 1, max }))
const change: fc.Arbitrary<Change> = fc.record({
  kind: fc.noBias(fc.constantFrom('update', 'update', 'update', 'insert', 'insert', 'delete')),
  from: upTo(IDS),
  count: fc.oneof(upTo(20), upTo(IDS)),
  version: upTo(1_000_000)
})
const request = fc.record({ changes: fc.array(change, { minLength: 1, maxLength: 4 }), isRefused: fc.boolean() })
const ledger = fc.array(request, { minLength: 2, maxLength: 5 })

/** Some notes need overflow pages. */
const noteOf = (version: string) =>
  `printf('%*d', iif((id + ${version}) % 97 = 0, 6000, 900 + ${version} % 100), ${version})`

function toSql({ kind, from, count, version }: Change): string {
  const [range, note] = [`id % ${IDS} in (select i % ${IDS} from n)`, noteOf(String(version))]
  const numbers = `with recursive n(i) as (select ${from} union all select i + 1 from n where i < ${from + count - 1})`
  if (kind === 'delete') return `${numbers} delete from big where ${range}`
  if (kind === 'update') return `${numbers} update big set version = ${version}, note = ${note} where ${range}`
  return `${numbers} insert or ignore into big select id, ${version}, ${note} from (select i % ${IDS} as id from n)`
}

function applyTo(model: Map<number, number>, { kind, from, count, version }: Change): void {
  for (let i = from; i < from + count; i++) {
    if (kind === 'delete') model.delete(i % IDS)
    else if (model.has(i % IDS) === (kind === 'update')) model.set(i % IDS, version)
  }
}

const FIRST: Request = { changes: [{ kind: 'insert', from: 1, count: IDS, version: 0 }], isRefused: false }
const ROWS = `select group_concat(id || ':' || iif(note = ${noteOf('version')}, version, 'torn')) from (select * from big order by id)`

/** Stands for a build of SQLite with other defaults. */
const OTHER_DEFAULTS = `
import runpy, sqlite3, sys, os
def connect(*args, connect=sqlite3.connect, **named):
    db = connect(*args, **named)
    for setting in "cache_size = -16000", "cache_spill = 0", "mmap_size = 100000000", "reverse_unordered_selects = 1", "secure_delete = 0", "page_size = 1024":
        sqlite3.Connection.execute(db, "PRAGMA " + setting)
    return db
sqlite3.connect = connect
sys.path.insert(0, os.path.dirname(sys.argv[1]))
runpy.run_path(sys.argv[1])
`

for (const { name, language, wanted, install } of SQLITE_BUILDS) {
  describe(`ledger.db on ${name}`, { timeout: 600_000, ...wanted, ...NEEDS_LINUX }, () => {
    const program = join(programs, language === 'node' ? 'suite.mjs' : 'suite.py')
    let interpreter: readonly string[] = []
    beforeAll(async () => {
      interpreter = await install()
    }, 600_000)

    it.each(SEEDS)("has the bytes of SQLite's own checkpoint, and all answered rows: seed %i", async (seed) => {
      const dirs = [makeDir(), makeDir()] as const
      for (const dir of dirs) fs.mkdirSync(join(dir, 'state'))
      const [binary = '', ...args] = [...interpreter, program]
      const limits = { execTimeoutMs: 300_000 }
      const node = makeRunner(binary, { dir: dirs[0], args, limits, settings: ['resident=true'] })
      const otherwise = language === 'python' ? ['-c', OTHER_DEFAULTS] : []
      const twin = new ContractDriver(dirs[1], [...interpreter, ...otherwise, program], true)
      let handedOver = 0

      async function run(messages: unknown[]): Promise<unknown[]> {
        const inputs = messages.map((message) => `\x1ea request ${JSON.stringify(message)}\n`)
        const [outcome, answers] = await Promise.all([
          node.execute({ ...makeExecution([inputs]), continues: true }),
          twin.run(messages)
        ])
        expect([outcome.reason, textOf(outcome).split('\n').length - 1]).toEqual([null, messages.length])
        if (name.includes('3.39.2')) expect(outcome.sqliteVersion).toBe('3.39.2')
        if (outcome.written?.length) handedOver++
        const [ours, theirs] = dirs.map((dir) => fs.readFileSync(join(dir, 'state/db.sqlite')))
        expect(ours?.equals(theirs as Buffer), 'the two files are equal').toBe(true)
        return answers
      }

      await run([['sql', 'create table big(id integer primary key, version, note)']])
      const model = new Map<number, number>()
      for (const [number, requests] of [[FIRST], ...(await fc.sample(ledger, { seed, numRuns: LEDGERS }))].entries()) {
        // With this word in the schema, a request can roll back the whole transaction.
        if (number === LEDGERS - 2) await run([['sql', 'create table risky(id primary key on conflict rollback)']])
        const answers = await run(
          requests.map(({ changes, isRefused }) => ['each', changes.map(toSql), isRefused ? 'refuse' : null])
        )
        expect(answers).toEqual(requests.map(({ isRefused }) => (isRefused ? '! no' : null)))
        for (const { changes, isRefused } of requests) for (const each of isRefused ? [] : changes) applyTo(model, each)
        const rows = [...model].sort(([a], [b]) => a - b).map((row) => row.join(':'))
        expect(await twin.run([['sql', ROWS]])).toEqual([[[rows.join(',') || null]]])
      }
      expect(await twin.run([['sql', 'select * from pragma_integrity_check']])).toEqual([[['ok']]])
      expect(handedOver).toBeGreaterThan(0)
    })
  })
}
