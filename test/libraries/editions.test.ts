// Only one edition can be deployed, but stored ledgers and states were made with the others.
import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { transformSync } from 'esbuild'
import { expect, it } from 'vitest'
import { findEditionIn } from '../../src/base/compat/edition.ts'
import { isOldLibrary } from '../../src/base/compat/old-libraries.ts'
import type { ConsensusConfig } from '../../src/base/model/index.ts'
import { PACKAGE_DIR } from '../../src/base/util/package.ts'
import { findBudget } from '../../src/contract/run/marks.ts'
import { makeTempDir } from '../helpers/cluster.ts'
import { ContractDriver } from '../helpers/library-suite.ts'
import { needs } from '../helpers/needs.ts'
import { checkOut, hasCommit, PREVIOUS_RELEASE } from '../helpers/old-release.ts'
import { needsLanguage } from '../helpers/projects.ts'
import { listReleases, unpackRelease } from '../helpers/release.ts'
import { writeTree } from '../helpers/trees.ts'

const readOwn = (name: string): string => readFileSync(join(PACKAGE_DIR, 'dist/sdk', name), 'utf8')
const CONFIG = { wireVersion: 10, execTimeoutMs: 30_000 } as ConsensusConfig
const NEEDS_HISTORY = needs('the git history', hasCommit(PREVIOUS_RELEASE.commit))

it('a node of the previous release finds the same budget for each library', NEEDS_HISTORY, async () => {
  const dir = await makeTempDir()
  checkOut(PREVIOUS_RELEASE.commit, ['src', 'package.json'], dir)
  const previous = {
    ...(await import(join(dir, 'src/base/compat/edition.ts'))),
    ...(await import(join(dir, 'src/contract/run/marks.ts')))
  } as { findEditionIn: typeof findEditionIn; findBudget: typeof findBudget }
  const budgetsOf = (bin: string) =>
    Promise.all(
      [previous, { findBudget, findEditionIn }].map(
        async (node) => (await node.findBudget(CONFIG, [], () => node.findEditionIn(bin)))?.ms
      )
    )
  const minified = transformSync(readOwn('contract.js'), { minify: true, format: 'esm' }).code
  for (const library of [readOwn('contract.js'), minified, readOwn('hp_contract.py')])
    expect(await budgetsOf(writeTree(await makeTempDir(), { library }))).toEqual([2000, 2000])
  // Release 0.1 had no library.
  for (const release of listReleases().slice(1)) {
    await unpackRelease(release, join(dir, release))
    const ms = release === '2' || release === '5' ? 30_000 : 2000
    expect(await budgetsOf(join(dir, release, 'project/bin')), release).toEqual([ms, ms])
  }
})

/** Imports a library as Python 3.9 would: with its grammar, and under its number. */
const AS_OLDER_PYTHON = `import ast, sys
tree = ast.parse(sys.stdin.read(), feature_version=(3, 9))
sys.version, sys.version_info = "3.9.6 (default)", (3, 9, 6)
exec(compile(tree, "library", "exec"), {"__name__": sys.argv[1]})`

it.each(['hp_contract', 'hp_client', 'hp_testing'])('%s tells an older Python so', needsLanguage('python'), (name) => {
  const { status, stderr } = spawnSync('python3', ['-c', AS_OLDER_PYTHON, name], { input: readOwn(`${name}.py`) })
  expect(`${status} ${stderr}`).toMatch(
    new RegExp(`^1 ${name} needs Python 3.15 or later, and \\S+ is Python 3.9.6.\n$`)
  )
})

/** The Go library of release 0.3 has written this store. The values of `half` and `huge` came from a json.RawMessage. */
const STORE_OF_0_3 = [
  'kv1 1\n',
  '0\n',
  'half\t["\\ud83d"]\n',
  'huge\t[1e999]\n',
  'long\t18446744073709551615\n',
  'order\t{"Name":"Caf\\ufffd <1>","Total":9007199254740993,"Price":1e+21}\n'
].join('')
const READER = `package main
import ("contract/hp"; "encoding/json"; "fmt")
func main() {
	hp.Serve(func(request *hp.Request, ledger *hp.Ledger) (any, error) {
		var order struct { Name string; Total int64; Price float64 }
		var long any
		var half, huge json.RawMessage
		ledger.State.Get("order", &order)
		ledger.State.Get("long", &long)
		ledger.State.Get("half", &half)
		ledger.State.Get("huge", &huge)
		return fmt.Sprintf("%v %v %s %s", order, long, half, huge), nil
	})
}`

it('a compiled Go program states its edition, and reads a state of edition 0.3', needsLanguage('go'), async () => {
  const dir = writeTree(await makeTempDir(), {
    'go.mod': 'module contract\ngo 1.27\n',
    'hp/hp.go': readOwn('hp.go'),
    'main.go': READER,
    'state/kv.tree/root': STORE_OF_0_3
  })
  execFileSync('go', ['build', '-buildvcs=false', '-ldflags=-s -w', '-o', 'bin/contract'], { cwd: dir })
  expect([await findEditionIn(join(dir, 'bin')), await isOldLibrary(join(dir, 'bin/contract'))]).toEqual(['0.6', false])
  expect(await new ContractDriver(dir, ['./bin/contract'], true).run(['get'])).toEqual([
    '{Caf\ufffd <1> 9007199254740993 1e+21} 18446744073709551615 ["\\ud83d"] [1e999]'
  ])
})
