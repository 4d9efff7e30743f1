// The previous release's own tests say how its contract libraries behaved. Today's must pass them.
import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { cp, glob, readFile, writeFile } from 'node:fs/promises'
import { dirname, join, relative } from 'node:path'
import { beforeAll, expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { makeTempDir } from '../../helpers/cluster.ts'
import { checkOut, hasCommit, installPackages, PREVIOUS_RELEASE } from '../../helpers/old-release.ts'
import { runOldTests } from '../../helpers/old-tests.ts'
import { compilePythonLibrary, findPython, pathToPython } from '../../helpers/python.ts'
import { installBetterSqlite, NEEDS_CXX } from '../../helpers/sqlite-builds.ts'

const { name, commit } = PREVIOUS_RELEASE

/** Patterns for the names of tests that today's libraries fail on purpose. CHANGELOG.md names these changes. */
const CHANGED = [
  // A Go program with migrations must embed its source.
  'a list of migrations in Go',
  'the library for go.*runs each migration once',
  // The state has a further file for the migrations.
  "lets no statement cost another request's change",
  // A replaced value asks for a purge too, so the first purge begins earlier and delays the next.
  'keeps no version of a deleted value in any file',
  'purges a large store in steps',
  'the record of the party line.*is left out if it does not fit'
]

process.env.PATH = pathToPython()

/** Puts today's build into the old tests' cache, because their own version does not compile for Node.js 26. */
async function shareBetterSqlite(): Promise<void> {
  const build = dirname(await installBetterSqlite())
  const shared = join(installPackages(commit), relative(join(PACKAGE_DIR, 'node_modules'), build))
  if (!existsSync(shared)) await cp(build, shared, { recursive: true })
}

if (!NEEDS_CXX.skip) beforeAll(shareBetterSqlite, 900_000)

const git = (...args: string[]): string => execFileSync('git', args, { cwd: PACKAGE_DIR, encoding: 'utf8' })

/** Imports, comments, and the options with which a release skipped a test that this tier runs. */
const NO_DEMAND =
  /^(import (\{[^}]*\})?.*| *\/\/.*| *\/\*\*([^*]|\*(?!\/))*\*\/| *const when = .*ONLY_LONG|)\n|\.\.\.(when|NEEDS_REGISTRY), /gm

/** Returns the code as it runs in this tier. The step `verdicts` of the release list plays as many seeds from FIRST_SEED on. */
const normalize = (code: string): string =>
  code
    .replace(NO_DEMAND, '')
    .replace(/IS_LONG \? (\d+) : \d+/g, '$1')
    .replaceAll('FIRST_SEED + at', 'at + 1')

/**
 * What each test file of a commit demands: its normalized code, and the hashes of the files that it names.
 * The shared contract of helpers/library-suite.ts does not count, because it gains commands with each new test.
 */
function readDemands(commit: string): { file: string; demand: string }[] {
  const files = git('ls-tree', '-r', '--name-only', commit, 'test/libraries/').match(/^.*\.test\.ts$/gm) ?? []
  return files.map((file) => {
    const code = normalize(git('show', `${commit}:${file}`))
    const named = code.match(/\b(fixtures|templates|docs)\/[\w.-]*/g) ?? []
    const paths = named.map((path) => path.replace(/^fixtures/, 'test/fixtures'))
    return { file, demand: paths.length > 0 ? code + git('ls-tree', commit, ...paths) : code }
  })
}

/** It compares with the release before that one, from the git history. */
const CHANGED_FILES = ['test/libraries/editions.test.ts']

/** At this commit, these files differed from the release's only by their syntax and by further demands. */
const EXTENDED = {
  commit: 'a883078c73c0853995c15e99ba17c547f14a340f',
  files: /\/(behaviour|collect|database|escapes|sqlite-(differential|erasure|requests)|values)\.test/
}

/** A file that is unchanged in today's tests runs only there. */
function chooseFiles(): string[] {
  const today = readDemands('HEAD')
  const extended = hasCommit(EXTENDED.commit) ? readDemands(EXTENDED.commit) : []
  const equals = [...readDemands(commit), ...extended.filter(({ file }) => EXTENDED.files.test(file))]
  const isRepeated = (file: string) =>
    equals.some((each) => each.file === file && today.some(({ demand }) => demand === each.demand))
  return readDemands(commit).flatMap(({ file }) => (CHANGED_FILES.includes(file) || isRepeated(file) ? [] : [file]))
}

/** The release's tests start the system's Python, which may be too old for today's library. */
async function replacePython(dir: string): Promise<void> {
  for await (const file of glob('test/{helpers,libraries}/*.ts', { cwd: dir })) {
    const code = await readFile(join(dir, file), 'utf8')
    const python = /'\/usr\/bin\/python3'|(?<=\[|binary: )'python3'(?=, ('-B'|args))/g
    await writeFile(join(dir, file), code.replace(python, JSON.stringify(findPython())))
  }
}

/** They expect a download to fail for a computed file of over 1 MiB that changes. Up to 7 MiB now come whole. */
async function enlargeComputedFiles(dir: string): Promise<void> {
  for (const file of ['test/libraries/harness.test.ts', 'test/fixtures/harness/files.py']) {
    const code = await readFile(join(dir, file), 'utf8')
    await writeFile(join(dir, file), code.replace('(1_100_000)', '(7_400_000)'))
  }
}

/** Checks the release out, and puts today's libraries wherever its tests look for its own. */
async function prepare(): Promise<string> {
  const dir = await makeTempDir()
  const paths = ['src', 'test', 'scripts', 'docs', 'templates', 'package.json', 'tsconfig.json']
  checkOut(commit, paths, dir, installPackages(commit))
  await replacePython(dir)
  await enlargeComputedFiles(dir)
  await cp(join(PACKAGE_DIR, 'dist/sdk'), join(dir, 'dist/sdk'), { recursive: true })
  for (const file of ['hp_contract.py', 'hp_testing.py', 'hp_client.py', 'hp.go'])
    await cp(join(dir, 'dist/sdk', file), join(dir, 'src/sdk', file))
  await compilePythonLibrary(join(dir, 'dist/sdk/hp_contract.py'), join(dir, 'test/fixtures/sdk'))
  return dir
}

it(`today's contract libraries pass the tests of ${name}`, { timeout: 1_800_000 }, async ({ skip }) => {
  skip(!hasCommit(commit), 'this copy has no git history')
  const include = chooseFiles()
  // Today's own tests may still demand all that the release's did.
  if (include.length === 0) return
  const settings = {
    include,
    testTimeout: 240_000,
    hookTimeout: 240_000,
    server: { deps: { external: ['/dist/sdk/'] } }
  }
  const files = (await runOldTests(await prepare(), settings, CHANGED)).testResults
  expect(files).toHaveLength(include.length)
  expect(files.filter(({ message }) => message !== '')).toEqual([])
  const tests = files.flatMap(({ assertionResults }) => assertionResults)
  expect(tests.filter(({ status }) => status === 'failed')).toEqual([])
  // The report gives no reason for a skip.
  const skipped = tests.filter(({ status }) => status !== 'passed').map(({ fullName }) => fullName)
  expect(skipped.filter((title) => !CHANGED.some((pattern) => title.match(pattern)))).toEqual([])
  expect(tests.length).toBeGreaterThan(skipped.length)
})
