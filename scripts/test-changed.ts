/** The second half of `npm run test:changed [-- COMMIT]`: the slow tests of the areas that differ from main. */
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { chooseTests } from '../test/helpers/areas.js'
import { tierOf } from '../test/helpers/tiers.js'

const git = (...args: string[]): string =>
  execFileSync('git', args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] })
const listFiles = (command: string, ...args: string[]): string[] =>
  git(command, '-z', ...args)
    .split('\0')
    .filter(Boolean)

/** On main itself, what differs is what has not been pushed. */
const isPushed = spawnSync('git', ['rev-parse', '--verify', 'origin/main']).status === 0
const other = process.argv[2] ?? (isPushed ? 'origin/main' : 'main')
const untracked = listFiles('ls-files', '--others', '--exclude-standard')
const changed = [
  ...listFiles('diff', '--name-only', '--no-renames', git('merge-base', other, 'HEAD').trim()),
  ...untracked
]
const slow = [...listFiles('ls-files'), ...untracked].filter(
  (file) => /^test\/.*\.test\.ts$/.test(file) && existsSync(file) && tierOf(file) !== 'quick'
)
const chosen = chooseTests(changed, slow)

console.log(
  `${changed.length} files differ from ${other}. They concern ${chosen.length} of ${slow.length} slow test files.`
)
if (chosen.length > 0) {
  const env = { ...process.env, HP_BUILT: '1' }
  const args = ['node_modules/vitest/vitest.mjs', 'run', '--passWithNoTests', ...chosen]
  process.exitCode = spawnSync(process.execPath, args, { env, stdio: 'inherit' }).status ?? 1
}
