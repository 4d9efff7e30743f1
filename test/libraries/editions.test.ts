// A program of release 0.3 must get the same from today's library in that edition as from the release's own library.
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import { beforeAll, describe, expect, it } from 'vitest'
import { editionOf, withEdition } from '../../src/base/compat/library-source.js'
import { PACKAGE_DIR } from '../../src/base/util/package.js'
import { makeTempDir } from '../helpers/cluster.js'
import { startCodeContract } from '../helpers/code-contract.js'
import { ContractDriver } from '../helpers/library-suite.js'
import { NEEDS_LINUX, needs } from '../helpers/needs.js'
import { checkOut, hasCommit, OLD_RELEASES } from '../helpers/old-release.js'
import { needsLanguage } from '../helpers/projects.js'
import { SQLITE_BUILDS } from '../helpers/sqlite-builds.js'

const COMMIT = OLD_RELEASES.find(({ name }) => name === 'release 0.3')?.commit as string
const FILES = { node: 'contract.js', python: 'hp_contract.py', go: 'hp.go' }

const old = await makeTempDir()
if (hasCommit(COMMIT)) {
  checkOut(COMMIT, ['src/sdk'], old)
  const [entry, outfile] = [join(old, 'src/sdk/contract.ts'), join(old, 'src/sdk/contract.js')]
  buildSync({ entryPoints: [entry], outfile, bundle: true, platform: 'node', format: 'esm' })
}

/** Runs `use` with the release's library, with today's in the edition that `init` finds for that, and with today's as it is. */
async function compare<Result>(language: keyof typeof FILES, use: (library: string) => Promise<Result>) {
  const original = readFileSync(join(old, 'src/sdk', FILES[language]), 'utf8')
  const today = readFileSync(join(PACKAGE_DIR, 'dist/sdk', FILES[language]), 'utf8')
  expect([editionOf(original), editionOf(today)]).toEqual(['0.3', '0.6'])
  const before = await use(original)
  expect(await use(withEdition(today, '0.3'))).toEqual(before)
  expect(await use(today)).not.toEqual(before)
  return before
}

const add = (value: unknown) => `db.execute("insert into t values (${value})")`
const ROWS = 'return db.execute("select a from t order by a").fetchall()'
const BODIES = {
  python: [
    add(1),
    `with db: ${add(-1)}\ndb.rollback()\n${add(2)}\n${ROWS}`,
    `${add(-2)}; db.commit(); ${add(-3)}; db.rollback(); db.rollback()\n${ROWS}`,
    `with db: ${add(-4)}\nif db.in_transaction: db.rollback()\n${ROWS}`,
    `db.executescript("create table u(a); insert into t values (-5)"); db.commit(); db.rollback()\n${ROWS}`,
    `${add(3)}\ntry:\n with db: ${add(-6)}; db.commit(); 1 / 0\nexcept ZeroDivisionError: pass\n${ROWS}`,
    `with db: ${add(4)}\ndb.commit(); db.close()`,
    ROWS,
    'ledger.state.set("a", {5: 2, 3: {None: 1}}); return ledger.state.get("a")',
    'return db.execute("select ?", (float("nan"),)).fetchall()',
    'db.create_function("one", 0, lambda: 1); db.row_factory = lambda _, row: {"first": row[0]}',
    'return db.execute("select one()").fetchall()'
  ],
  node: [
    ...[
      'new Date(NaN)',
      '[() => 1, Symbol()]',
      'Symbol()',
      'new Error("x")',
      'new (class { #a })()',
      'NaN',
      'new Map()'
    ].map((value) => `ledger.state.set('a', ${value}); return ledger.state.get('a')`),
    ...['NaN', '"a\\ud83d"', 'new Date(0)', '{}'].map(
      (value) => `return db.prepare('select hex(?) as a').get(${value})`
    ),
    "db.function('one', () => 1)",
    "return db.prepare('select one() as a').get()"
  ]
}
/** `node:sqlite` threw for such an integer, and today gives it whole. */
const ROUNDED = "return db.prepare('select 9007199254740993 as a').get().a + 2"

const MESSAGES = ['[9007199254740993]', '[1e999]', '["\\ud83d"]', '["Caf\xe9"]', 'Caf\xe9'].map((text) =>
  Buffer.from(text, 'latin1')
)
/** These answer what they make of a message. */
const READERS = {
  node: `import { serve } from './hp-contract.mjs'
serve((request) => (request.text[0] === '[' ? request.json().map(String) : [request.text]))`,
  python: `from hp_contract import serve
serve(lambda request, _: ascii(request.json()) if request.text[0] == "[" else [request.text])`,
  go: `package main
import "contract/hp"
func main() {
	hp.Serve(func(request *hp.Request, _ *hp.Ledger) (any, error) {
		if request.Text[0] != '[' { return []string{request.Text}, nil }
		var value any
		err := request.JSON(&value)
		return value, err
	})
}`
}
const LAYOUTS = {
  node: { library: 'hp-contract.mjs', main: 'main.mjs', argv: ['node', 'main.mjs'] },
  python: { library: 'hp_contract.py', main: 'main.py', argv: ['python3', '-B', 'main.py'] },
  go: { library: 'hp/hp.go', main: 'main.go', argv: ['./contract'] }
}

describe('edition 0.3', { timeout: 300_000, ...needs('the git history', hasCommit(COMMIT)), ...NEEDS_LINUX }, () => {
  for (const { name, language, wanted, install } of SQLITE_BUILDS.filter(({ name }) => !name.includes('conda'))) {
    describe(`on ${name}`, wanted, () => {
      let interpreter: readonly string[] = []
      beforeAll(async () => {
        interpreter = await install()
      }, 600_000)

      it('keeps, undoes and refuses what that release did', async () => {
        const bodies = [...BODIES[language], ...(name === 'better-sqlite3' ? [ROUNDED] : [])]
        const answers = await compare(language, (library) =>
          startCodeContract({ language, interpreter, library, migrations: ['create table t(a)'] }).run(...bodies)
        )
        if (language === 'python') expect(answers[7]).toEqual([[1], [2], [3], [4]])
      })
    })
  }

  for (const language of ['node', 'python', 'go'] as const) {
    it(`reads messages in ${language} as that release did`, needsLanguage(language), async () => {
      const { library, main, argv } = LAYOUTS[language]
      await compare(language, async (text) => {
        const dir = await makeTempDir()
        for (const folder of ['state', 'hp']) mkdirSync(join(dir, folder))
        const files = { [library]: text, [main]: READERS[language], 'go.mod': 'module contract\ngo 1.19\n' }
        for (const [path, content] of Object.entries(files)) writeFileSync(join(dir, path), content)
        if (language === 'go') execFileSync('go', ['build', '-buildvcs=false'], { cwd: dir })
        const answers = await new ContractDriver(dir, argv, true).send(MESSAGES)
        return answers.map(({ kind, payload }) => `${kind} ${payload}`)
      })
    })
  }
})
