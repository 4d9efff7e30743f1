/**
 * Builds the package after `npm ci`, before `npm pack`, and in the clone that npm makes for an install from a git URL.
 *
 * npm prepares such a clone with an `npm install` that inherits the options of the user's command. Under `--global`, that
 * installs no dependencies. It links the clone into the global folder instead, where npm then unpacks the package through the
 * link and deletes it with the clone. This script makes up for both.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, lstatSync, mkdirSync, realpathSync, unlinkSync } from 'node:fs'
import { join, sep } from 'node:path'

const { npm_config_cache: cache, npm_config_global_prefix: prefix, npm_package_name: name } = process.env
const here = realpathSync('.')

function npm(...args) {
  const { status, error } = spawnSync('npm', args, { stdio: 'inherit' })
  if (error) throw error
  if (status !== 0) process.exit(status ?? 1)
}

/** The link of `npm link` leads to a user's own clone, and must stay. */
function isCloneOfNpm() {
  return cache !== undefined && existsSync(cache) && here.startsWith(realpathSync(cache) + sep)
}

function replaceLinkByFolder(path) {
  if (!existsSync(path) || !lstatSync(path).isSymbolicLink() || realpathSync(path) !== here) return
  unlinkSync(path)
  mkdirSync(path)
}

if (isCloneOfNpm() && !existsSync('node_modules')) {
  if (prefix !== undefined) replaceLinkByFolder(join(prefix, 'lib', 'node_modules', name))
  npm('ci', '--global=false', '--location=project', '--prefix', here, '--include=dev', '--ignore-scripts')
}
if (!existsSync('node_modules/typescript-native')) {
  console.error('hp-p2p cannot be built, because its development dependencies are missing: run `npm ci` here first')
  process.exit(1)
}
npm('run', 'build', '--global=false', '--location=project', '--prefix', here)
