// Each release's own tests say how its contract libraries behaved. Today's must pass them in that release's edition.
import { execFileSync } from 'node:child_process'
import { cp, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { rootCertificates } from 'node:tls'
import { beforeAll, expect, it } from 'vitest'
import { EDITIONS } from '../../../src/base/compat/edition.js'
import { type Edition, withEdition } from '../../../src/base/compat/library-source.js'
import { PACKAGE_DIR } from '../../../src/base/util/package.js'
import { makeTempDir } from '../../helpers/cluster.js'
import { checkOut, hasCommit, OLD_RELEASES } from '../../helpers/old-release.js'
import { runOldTests } from '../../helpers/old-tests.js'
import { compilePythonLibrary, pathToPython } from '../../helpers/python.js'
import { installBetterSqlite, NEEDS_CXX } from '../../helpers/sqlite-builds.js'

interface Release {
  edition: Edition
  commit: string
  /** The lines that demand a wrong result, by file. The rest of their tests still runs. */
  wrong: Record<string, string>
  /** Patterns for the names of tests that do not run. */
  leftOut?: string[]
}

const RELEASES: Release[] = [
  {
    edition: '0.3',
    commit: '070e5fb3f142ead030faaa788ea5856df35f27d9',
    // Both demand that one request's COMMIT or rolled back change fails the whole ledger, with the requests of all other users.
    wrong: {
      behaviour: `.rejects.toThrow("the ledger's transaction has ended early")`,
      database: ".rejects.toThrow('has ended early')"
    }
  },
  {
    edition: '0.4',
    commit: '691931059767151e1c90fb3cee9e18d9f9d0d14c',
    // This demands that nothing records the migrations' text, so that an edited one is skipped without a word.
    wrong: { 'sqlite-requests': "toEqual(['db.sqlite', 'migrations.count'])" }
  },
  {
    edition: '0.5',
    commit: '8efa9abd16dc16ff7747897c60145d459086da92',
    wrong: {},
    // These describe the marks and stops between that library and the node, which no program sees. protocols/jobs.md has today's.
    leftOut: ['are marked together as a message', 'that were stopped give way', 'that fail ledgers without requests']
  },
  {
    edition: '0.6',
    commit: '8d8a89fe157545541fe5ac4976f740cbd14665d9',
    wrong: {},
    // Today's libraries also mark each job's function, which no program sees either.
    leftOut: ['are marked one by one']
  },
  // Release 0.7 and all later ones.
  ...OLD_RELEASES.slice(6).map(({ commit }): Release => ({ edition: '0.6', commit, wrong: {} }))
]

process.env.PATH = pathToPython()
// Releases 0.4 to 0.6 skip most builds of SQLite if npm does not trust its registry, and they know no HP_REGISTRY_CA_CERTS.
if (process.env.HP_REGISTRY_CA_CERTS) {
  const file = join(await makeTempDir(), 'authorities.pem')
  await writeFile(file, [...rootCertificates, await readFile(process.env.HP_REGISTRY_CA_CERTS, 'utf8')].join('\n'))
  process.env.npm_config_cafile = file
}

// The old tests share this build. They would compile it with the headers that an npmrc names, which may be of another Node.js.
if (!NEEDS_CXX.skip) beforeAll(async () => void (await installBetterSqlite()), 900_000)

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
  const files =
    git('ls-tree', '-r', '--name-only', commit, 'test/libraries/', 'test/long/').match(
      /^test\/(libraries\/|long\/(sdk\/)?sqlite-).*\.test\.ts$/gm
    ) ?? []
  return files.map((file) => {
    const code = normalize(git('show', `${commit}:${file}`))
    const named = code.match(/\b(fixtures|templates|docs)\/[\w.-]*/g) ?? []
    const paths = named.map((path) => path.replace(/^fixtures/, 'test/fixtures'))
    return { file, demand: paths.length > 0 ? code + git('ls-tree', commit, ...paths) : code }
  })
}

/** Only the node tells edition 0.4 from 0.5, and these tests do not run today's node. */
const asLibrariesSee = (edition?: Edition) => (edition === '0.4' ? '0.5' : edition)

it("today's libraries ask only whether an edition is 0.3, or before 0.6", async () => {
  for (const name of ['contract.js', 'hp_contract.py', 'hp.go']) {
    const library = await readFile(join(PACKAGE_DIR, 'dist/sdk', name), 'utf8')
    const switches = library
      .replaceAll('_', '')
      .toLowerCase()
      .match(/is[a-z]*edition\d+/g)
    expect(new Set(switches), name).toEqual(new Set(['isedition03', 'isbeforeedition06']))
  }
})

/** It compares edition 0.3 with that release, and skips without the git history. Today's version does that here. */
const OF_ANOTHER_EDITION = 'test/libraries/editions.test.ts'

/** A file that is unchanged in a later release of the same edition, or in today's tests, runs only there. */
function chooseFiles(release: Release): string[] {
  const today = { edition: EDITIONS.at(-1), commit: 'HEAD' }
  const later = [...RELEASES.slice(RELEASES.indexOf(release) + 1), today].filter(
    ({ edition }) => asLibrariesSee(edition) === asLibrariesSee(release.edition)
  )
  const repeated = new Set(later.flatMap(({ commit }) => readDemands(commit)).map(({ demand }) => demand))
  return readDemands(release.commit).flatMap(({ file, demand }) =>
    file.startsWith('test/libraries/') && file !== OF_ANOTHER_EDITION && !repeated.has(demand) ? [file] : []
  )
}

/** Checks a release out, and puts today's libraries wherever its tests look for its own. */
async function prepare({ edition, commit, wrong }: Release): Promise<string> {
  const dir = await makeTempDir()
  checkOut(commit, ['src', 'test', 'docs', 'templates', 'package.json', 'tsconfig.json'], dir)
  await cp(join(PACKAGE_DIR, 'dist/sdk'), join(dir, 'dist/sdk'), { recursive: true })
  for (const name of ['contract.js', 'hp_contract.py', 'hp_testing.py', 'hp_client.py', 'hp.go']) {
    const library = withEdition(await readFile(join(dir, 'dist/sdk', name), 'utf8'), edition)
    for (const folder of name.endsWith('.js') ? ['dist'] : ['dist', 'src'])
      await writeFile(join(dir, folder, 'sdk', name), library)
  }
  await compilePythonLibrary(join(dir, 'dist/sdk/hp_contract.py'), join(dir, 'test/fixtures/sdk'))
  for (const [name, part] of Object.entries(wrong)) {
    const path = join(dir, `test/libraries/${name}.test.ts`)
    const lines = (await readFile(path, 'utf8')).split('\n')
    expect(lines.filter((line) => line.includes(part))).toHaveLength(1)
    await writeFile(path, lines.filter((line) => !line.includes(part)).join('\n'))
  }
  return dir
}

for (const release of RELEASES) {
  const { commit, leftOut = [] } = release
  const name = OLD_RELEASES.find((each) => each.commit === commit)?.name
  it(`today's contract libraries pass the tests of ${name}`, { timeout: 1_800_000 }, async ({ skip }) => {
    skip(!hasCommit(commit), 'this copy has no git history')
    const settings = {
      include: chooseFiles(release),
      testTimeout: 240_000,
      hookTimeout: 240_000,
      server: { deps: { external: ['/dist/sdk/'] } }
    }
    // Today's own tests may still demand most or all of what the previous release's did.
    const least = release === RELEASES.at(-1) ? { files: 0, passes: 1 } : { files: 3, passes: 6 }
    expect(settings.include.length).toBeGreaterThanOrEqual(least.files)
    if (settings.include.length === 0) return
    const files = (await runOldTests(await prepare(release), settings, leftOut)).testResults
    expect(files).toHaveLength(settings.include.length)
    expect(files.filter(({ message }) => message !== '')).toEqual([])
    const tests = files.flatMap(({ assertionResults }) => assertionResults)
    expect(tests.filter(({ status }) => status === 'failed')).toEqual([])
    // The report gives no reason for a skip. Node.js 20 lacks node:sqlite, which ledger.db needs.
    const excused = process.versions.node.startsWith('20.') ? [...leftOut, 'node.*ledger.db|ledger.db.*node'] : leftOut
    const skipped = tests.filter(({ status }) => status !== 'passed').map(({ fullName }) => fullName)
    expect(skipped.filter((title) => !excused.some((pattern) => title.match(pattern)))).toEqual([])
    expect(tests.length - skipped.length).toBeGreaterThanOrEqual(least.passes)
  })
}
