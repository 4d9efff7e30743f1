/**
 * Reads hp.cfg, parses it, and checks each key against its definition in keys.ts. Every error names the key or the
 * position, and a remedy. load.ts goes on from the result.
 */

import { constants, open, readdir, readlink, stat } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { exists, statOrNull, withOpen } from '../base/util/files.ts'
import { shellWord } from '../base/util/shell-word.ts'
import { errorCodeOf, messageOf } from '../base/util/thrown.ts'
import { ConfigError, ConfigProblems, configError, type Report, variableOf } from './errors.ts'
import { CONFIG_KEY_NAMES, CONFIG_KEYS, type ConfigKey, DEFAULT_HP_PORT, type RawConfig } from './keys.ts'
import { nearestWord } from './nearest.ts'
import { contractPaths } from './paths.ts'
import { showValue, WrongValue } from './specs.ts'

const KEY_HINT = 'put it back, or if this node never had a key, `hp-p2p rekey <dir>` makes a key pair'
const LOST_HINT = 'put a copy of it back, or `hp-p2p restore` a backup into a new folder and take its cfg/hp.cfg'

import { parseJsonObject } from './json.ts'
import { explainWaiting } from './waiting-key.ts'

/** This limit is far above the size of any real hp.cfg. */
const MAX_FILE_BYTES = 1024 * 1024
const UNKNOWN_KEYS_SHOWN = 20
/** Editors read the first. A stored hp.cfg may have the second, which has no effect. */
const IGNORED_KEYS = ['$schema', 'tracewrites']

const MISSING: Partial<Record<ConfigKey, string>> = {
  pubkey: KEY_HINT,
  seckey: `${KEY_HINT}; a key in a file of its own needs seckeyfile or ${variableOf('seckeyfile')}`,
  binary: 'put in the path of the contract\u2019s executable',
  unl: 'put in the public key of every validator, at least your own'
}

/** The remedy for a path without a node. A disk that is not mounted leaves an empty folder, or a link to nothing. */
export async function adviseOnNoNode(dir: string): Promise<string> {
  const waiting = await explainWaiting(dir)
  if (waiting !== null) return waiting
  const create = '`hp-p2p new` creates one'
  for (let path = resolve(dir); path !== dirname(path); path = dirname(path)) {
    const names = await readdir(path).catch(errorCodeOf)
    if (Array.isArray(names) && names.length === 0)
      return `${path} is empty, so mount the node's disk if it belongs there; if there is no node yet, ${create}`
    if (names !== 'ENOENT') break
    const target = await readlink(path).catch(() => null)
    if (target !== null) return describeDeadLink(path, target)
  }
  return create
}

const describeDeadLink = (path: string, target: string): string =>
  `${path} is a link to ${target}, which cannot be reached: mount its disk, or correct the link`

async function checkDirectory(dir: string): Promise<void> {
  const paths = contractPaths(dir)
  const found = await stat(paths.dir).catch((error: unknown) => errorCodeOf(error) ?? 'EIO')
  if (typeof found === 'string') {
    const why = found === 'ENOENT' ? `does not exist: ${await adviseOnNoNode(dir)}` : `cannot be read (${found})`
    throw configError('dir-missing', null, `the node directory ${paths.dir} ${why}`)
  }
  if (!found.isDirectory()) throw configError('dir-broken', null, `${paths.dir} is a file, not a node directory`)
  for (const piece of [paths.cfg, paths.bin, paths.hist, paths.state, paths.log]) {
    const part = await statOrNull(piece)
    const target = part === null ? await readlink(piece).catch(() => null) : null
    if (target !== null) throw configError('dir-broken', null, describeDeadLink(piece, target))
    if (part !== null && !part.isDirectory()) {
      throw configError('dir-broken', null, `${piece} must be a directory: move that file away`)
    }
  }
}

function decodeText(bytes: Buffer): string {
  // Zero bytes reveal UTF-16, because JSON in UTF-8 never contains them.
  if (bytes.includes(0)) {
    const message = 'hp.cfg is not saved as plain text in UTF-8, perhaps as UTF-16: save it as UTF-8'
    throw configError('not-json', null, message)
  }
  // Other bytes only get a warning, because `contractid` as it was first read defines the network id.
  return new TextDecoder().decode(bytes)
}

/** Explains a missing hp.cfg, if `service install` has taken it away. */
export async function refuseHalfMoved(dir: string): Promise<void> {
  const paths = contractPaths(dir)
  if ((await statOrNull(paths.movingConfig)) === null) return
  const message = `the move of ${paths.dir} was interrupted: repeat \`sudo hp-p2p service install\` with the same arguments`
  throw configError('file-missing', null, message)
}

/** Explains a missing hp.cfg, if it is a link or the directory has ledgers. */
export async function refuseLostConfig(dir: string): Promise<void> {
  const { config, ledgers } = contractPaths(dir)
  const target = await readlink(config).catch(() => null)
  if (target !== null) throw configError('file-missing', null, describeDeadLink(config, target))
  if ((await statOrNull(ledgers)) === null) return
  throw configError('file-missing', null, `${config} does not exist, though the node has run: ${LOST_HINT}`)
}

/** The text of hp.cfg and whether others may read it. */
export async function readConfigText(dir: string): Promise<{ text: string; mode: number }> {
  await checkDirectory(dir)
  const path = contractPaths(dir).config
  try {
    // Opening a named pipe would otherwise wait for a writer.
    return await withOpen(open(path, constants.O_RDONLY | constants.O_NONBLOCK), async (file) => {
      const info = await file.stat()
      if (!info.isFile()) throw configError('dir-broken', null, `${path} is not a file`)
      if (info.size > MAX_FILE_BYTES) {
        const message = `${path} has ${info.size} bytes, more than ${MAX_FILE_BYTES}: is it the right file?`
        throw configError('file-too-large', null, message)
      }
      const text = decodeText(await file.readFile())
      // A save on a full disk leaves this behind, and no edit brings the secret key back.
      if (text.trim() === '') {
        throw configError('not-json', null, `hp.cfg is empty: ${LOST_HINT}`)
      }
      return { text, mode: info.mode & 0o777 }
    })
  } catch (error) {
    if (error instanceof ConfigError) throw error
    const code = errorCodeOf(error)
    if (code === 'ENOENT') {
      await refuseHalfMoved(dir)
      await refuseLostConfig(dir)
      const why = `${contractPaths(dir).dir} is not a node directory (${await adviseOnNoNode(dir)})`
      throw configError('file-missing', null, (await explainProject(dir)) ?? `${path} does not exist: ${why}`)
    }
    const why = code || messageOf(error)
    throw configError('file-unreadable', null, `${path} cannot be read (${why}): ${await adviseReader(dir)}`)
  }
}

async function adviseReader(dir: string): Promise<string> {
  const { dir: root, config } = contractPaths(dir)
  const [ofDir, ofFile] = await Promise.all([root, config].map((path) => statOrNull(path)))
  const own = process.getuid?.()
  if (own === undefined || ofFile?.uid === own) return 'check its owner and mode'
  if (ofDir?.uid === own)
    return `give it back to the owner of the directory: \`sudo chown ${own} ${shellWord(config)}\``
  return `the directory belongs to user ${ofDir?.uid}: \`sudo -u '#${ofDir?.uid}' hp-p2p ...\``
}

export function parseConfigText(text: string): Record<string, unknown> {
  return parseJsonObject(text, 'hp.cfg', '{ "hotpocket": "0.1", ... }')
}

/** The keys of hp.cfg as they are written, without defaults, variables or checks. */
export async function readConfigValues(dir: string): Promise<Record<string, unknown>> {
  return parseConfigText((await readConfigText(dir)).text)
}

function reportUnknownKeys(value: Record<string, unknown>, report: Report): void {
  const unknown = Object.keys(value).filter((name) => !IGNORED_KEYS.includes(name) && !Object.hasOwn(CONFIG_KEYS, name))
  for (const name of unknown.slice(0, UNKNOWN_KEYS_SHOWN)) {
    const near = nearestWord(name, CONFIG_KEY_NAMES)
    const remedy =
      near === null ? 'remove it (docs/reference/configuration.md lists the keys)' : `did you mean "${near}"?`
    report('unknown-key', name, `unknown key ${showValue(name)}: ${remedy}`)
  }
}

function readKey(name: ConfigKey, given: unknown, report: Report): unknown {
  const { read, fallback } = CONFIG_KEYS[name]
  const value = given === undefined ? fallback : given
  if (value === undefined) return report('missing-key', name, `${name} is missing: ${MISSING[name] ?? 'add it'}`)
  try {
    return read(value)
  } catch (error) {
    if (!(error instanceof WrongValue)) throw error
    return report(name === 'unl' ? 'unl' : 'wrong-value', name, `${name} ${error.message}`)
  }
}

/**
 * Checks each key separately and fills in the defaults. Throws a `ConfigError` that lists every mistake.
 *
 * @param overridden the keys whose values come from the environment
 */
export function checkConfigShape(value: Record<string, unknown>, overridden: readonly string[] = []): RawConfig {
  const problems = new ConfigProblems(overridden)
  reportUnknownKeys(value, problems.report)
  const raw = Object.fromEntries(CONFIG_KEY_NAMES.map((name) => [name, readKey(name, value[name], problems.report)]))
  problems.throwIfAny()
  if (value.interface === 'hotpocket' && value.hpport === undefined) raw.hpport = DEFAULT_HP_PORT
  return raw as RawConfig
}

/** Returns advice if `dir`, which holds no node, is a project. */
export async function explainProject(dir: string): Promise<string | null> {
  if (!(await exists(join(dir, 'contract.json')).catch(() => false))) return null
  const word = shellWord(dir)
  return `${dir} is a project, not a node: \`hp-p2p dev ${word}\` tries it, and \`hp-p2p new DIR --binary ${word}\` makes a node for it`
}
