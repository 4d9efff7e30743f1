/** The second half of `npm run test:changed`: the slow tests and the searches that a change can affect. */
import { execFileSync, spawnSync } from 'node:child_process'
import { affects, checkOfTest } from '../test/helpers/areas.ts'
import { tierOf } from '../test/helpers/tiers.ts'
import { TEST_FILES } from '../test/helpers/used-files.ts'
import { parseOptions } from './options.ts'
import { SEARCHES } from './release/searches.ts'

const USAGE = `usage: node scripts/test-changed.ts [--list] [COMMIT | FROM..TO]
  COMMIT   takes what differs from its common ancestor with this checkout (default: main)
  --list   run nothing: print what the change selects`
const { values, positionals } = parseOptions(USAGE, {
  allowPositionals: true,
  options: { list: { type: 'boolean', default: false } }
})

const git = (...args: string[]): string =>
  execFileSync('git', args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] })
const listFiles = (command: string, ...args: string[]): string[] =>
  git(command, '-z', ...args)
    .split('\0')
    .filter(Boolean)
const listDiff = (range: string): string[] => listFiles('diff', '--name-only', '--no-renames', range)

function run(...args: string[]): void {
  // With a tier, a run that has skipped all its tests fails.
  const env = { ...process.env, HP_TIER: 'ci,long' }
  const { status } = spawnSync(process.execPath, args, { env, stdio: 'inherit' })
  if (status !== 0) process.exitCode = 1
}

/** On main itself, what differs is what has not been pushed. */
const isPushed = spawnSync('git', ['rev-parse', '--verify', 'origin/main']).status === 0
const other = positionals[0] ?? (isPushed ? 'origin/main' : 'main')
const changed = other.includes('..')
  ? listDiff(other)
  : [...listDiff(git('merge-base', other, 'HEAD').trim()), ...listFiles('ls-files', '--others', '--exclude-standard')]
const slow = TEST_FILES.filter((file) => tierOf(file) !== 'quick')
const tests = slow.filter((test) => changed.some((file) => affects(file, checkOfTest(test))))
const searches = SEARCHES.filter((step) => changed.some(step.dependsOn)).map(({ name }) => name)

console.log(
  `${changed.length} changed files (${other}) select ${tests.length} of ${slow.length} slow test files, and ${searches.length} searches.`
)
if (values.list) for (const name of [...tests, ...searches]) console.log(name)
else {
  if (tests.length > 0) run('node_modules/vitest/vitest.mjs', 'run', ...tests)
  if (searches.length > 0) run('scripts/release/main.ts', '--explore', ...searches)
}
