/**
 * Creates a node's directory (the node directory) with its hp.cfg and a fresh key pair, and rewrites that file for
 * commands such as `rekey`. A configuration is validated before it is written.
 */

import { randomUUID } from 'node:crypto'
import { chmod, lstat, mkdir, realpath, rename, stat, symlink } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { createKeyPair, type KeyPair } from '../base/crypto/index.ts'
import { WIRE } from '../base/model/wire.ts'
import {
  explainLinked,
  isReadOnly,
  makeDurable,
  replaceFile,
  replaceLinkedFile,
  syncDir
} from '../base/util/durable-file.ts'
import { isFile, listIfThere, makeDirs, removeAll } from '../base/util/files.ts'
import { isWithin } from '../base/util/is-within.ts'
import { shellWord } from '../base/util/shell-word.ts'
import { errorCodeOf, messageOf } from '../base/util/thrown.ts'
import { crossCheck } from './cross-checks.ts'
import { ConfigProblems, configError, variableOf } from './errors.ts'
import { drawPatchSalt } from './hotpocket-keys.ts'
import { CONFIG_KEYS, type RawConfig } from './keys.ts'
import { contractPaths } from './paths.ts'
import { checkConfigShape, parseConfigText, readConfigText, readConfigValues } from './read.ts'
import {
  applyVariables,
  isKeyOutside,
  keyFieldsOf,
  keyFileOf,
  readGivenKey,
  readOutsideKey,
  withKey
} from './settings.ts'
import { NEW_MESSAGE_BYTES } from './user-limits.ts'
import { findVariables, keysOf, noteVariables, ownVariables, type Variables } from './variables.ts'

/** The keys of a new hp.cfg, as JSON values. Absent keys get their defaults. */
export interface CreateOptions {
  binary?: string
  binargs?: string | string[]
  peerport?: number
  tcpport?: number | null
  pubport?: number
  hpport?: number
  /** The validators. By default the new node is the only validator. */
  unl?: string[]
  /** A caller that creates a whole network needs the keys in advance. */
  keys?: KeyPair
  /** Any other keys of hp.cfg. */
  extra?: Record<string, unknown>
  /** The node's variables, by default those of this command. A key that they give is used, and stays out of hp.cfg. */
  variables?: Variables
}

/** Keeps other accounts out of a node. Its files cannot do that, because the modes within the state are agreed. */
export const NODE_DIR_MODE = 0o700

/** A new hp.cfg lists these keys with their defaults, so that operators find them. */
const SHOWN_KEYS = [
  'ip',
  'peerport',
  'tcpport',
  'roundtime',
  'minroundtime',
  'pubport',
  'pubmaxsize',
  'pubmaxcpm'
] as const

/** The keys of hp.cfg for a key pair whose secret half is kept elsewhere. */
const publicFieldsOf = ({ publicKey }: KeyPair) => ({ pubkey: publicKey, keytype: 'ed25519' })

function newConfig(options: CreateOptions, keys: KeyPair, isOutside: boolean): Record<string, unknown> {
  const shown = Object.fromEntries(SHOWN_KEYS.map((name) => [name, CONFIG_KEYS[name].fallback]))
  return {
    hotpocket: '0.1',
    ...(isOutside ? publicFieldsOf(keys) : keyFieldsOf(keys)),
    contractid: CONFIG_KEYS.contractid.fallback,
    binary: options.binary ?? 'bin/contract',
    binargs: options.binargs ?? [],
    peers: [],
    unl: options.unl ?? [keys.publicKey],
    ...shown,
    // The key's own default is off, because an hp.cfg without it belongs to an open network.
    restrict: true,
    // The key is part of the genesis, so a newer default would change the id of every network whose hp.cfg lacks it.
    wireversion: WIRE.newest,
    // So is this one. A caller that names the version brings the genesis of an existing network.
    ...(!Object.hasOwn(options.extra ?? {}, 'wireversion') && { strictanswers: 1 }),
    ip: '::',
    pubmaxsize: Math.min(NEW_MESSAGE_BYTES, Number(options.extra?.ledgerbytes) || NEW_MESSAGE_BYTES),
    tcpport: options.tcpport ?? 0,
    ...(options.peerport === undefined ? {} : { peerport: options.peerport }),
    ...(options.pubport === undefined ? {} : { pubport: options.pubport }),
    ...(options.hpport === undefined ? {} : { hpport: options.hpport }),
    ...options.extra
  }
}

/** Throws `ConfigError` if the configuration would not load with these variables. A key from outside is not read. */
function checkConfig(value: Record<string, unknown>, variables: Variables): RawConfig {
  const overridden = keysOf(variables)
  const applied = applyVariables(value, variables)
  const whole = isKeyOutside(applied, variables) ? withKey(applied, createKeyPair()) : applied
  const problems = new ConfigProblems(overridden)
  const raw = checkConfigShape(whole, overridden)
  crossCheck(raw, problems.report)
  problems.throwIfAny()
  return raw
}

const EDITED_CONFIG = 'hp-edited.cfg'

const formatConfig = (value: Record<string, unknown>): string => `${JSON.stringify(value, null, 2)}\n`

/** Writes <dir>/cfg/hp.cfg, or its target if it is a link. Refuses a configuration that would not load. */
export async function writeConfig(dir: string, value: Record<string, unknown>, variables?: Variables): Promise<void> {
  checkConfig(value, variables ?? (await findVariables(dir)))
  const { config } = contractPaths(dir)
  await replaceLinkedFile(config, formatConfig(value), { concurrent: true }).catch(async (error: unknown) => {
    if (!(await lstat(config).catch(() => null))?.isSymbolicLink()) throw error
    await redirectLink(config, await writeBesideLink(dir, value, error))
  })
}

/**
 * The way out if a link's target is read-only, as under configuration management: settings without a secret may lie in
 * cfg/. Otherwise this throws `error`, because a key stays where its operator has put it.
 *
 * @returns the new target, relative to the link
 */
async function writeBesideLink(dir: string, value: Record<string, unknown>, error: unknown): Promise<string> {
  if (!isReadOnly(error) || 'seckey' in value) throw error
  await replaceFile(join(contractPaths(dir).cfg, EDITED_CONFIG), formatConfig(value), { concurrent: true })
  return EDITED_CONFIG
}

/**
 * A copy of a node directory shares the target of a linked hp.cfg with the original, whose key must survive. So a new key
 * goes into a new file beside that target.
 *
 * @returns that file, or null if hp.cfg is the directory's own
 */
async function writeBesideShared(dir: string, value: Record<string, unknown>): Promise<string | null> {
  const { config } = contractPaths(dir)
  const target = await realpath(config)
  if (!(await lstat(config)).isSymbolicLink() || isWithin(target, await realpath(dir))) return null
  const own = join(dirname(target), `hp-${String(value.pubkey).slice(0, 16)}.cfg`)
  return await replaceFile(own, formatConfig(value)).then(
    () => own,
    (error: unknown) => writeBesideLink(dir, value, explainLinked(config, target, error))
  )
}

async function redirectLink(path: string, target: string): Promise<void> {
  const draft = `${path}.${randomUUID()}.tmp`
  await symlink(target, draft)
  await rename(draft, path)
  await syncDir(dirname(path))
}

/** Creates the missing folders that a node writes to. The node's private folders are closed to other users. */
export async function ensureContractDirs(dir: string): Promise<void> {
  const paths = contractPaths(dir)
  for (const path of [paths.bin, paths.state, paths.log]) await makeDirs(path)
  await makeDirs(paths.hist, 0o700)
}

/**
 * Closes a directory that was made or copied with other modes. hist/ is closed too, because it may be a link or a mount
 * with a path of its own. A mode that already keeps others out stays, since a group may be meant to read the logs.
 *
 * @returns a warning for each folder that stays open
 */
export async function closeToOthers(dir: string): Promise<string[]> {
  const warnings: string[] = []
  for (const path of [dir, contractPaths(dir).hist]) {
    if (((await stat(path)).mode & 0o007) === 0) continue
    await chmod(path, NODE_DIR_MODE).catch(() => {
      warnings.push(`other accounts can read this node's data: run \`chmod o= ${shellWord(path)}\` as its owner`)
    })
  }
  return warnings
}

/** Describes what occupies the path of a new directory. */
export async function describeTaken(dir: string): Promise<string> {
  if (!(await isContractDir(dir))) return `${dir} already exists: choose another name`
  return `${dir} is already a node, with its keys and ledgers: \`hp-p2p run ${shellWord(dir)}\` runs it; choose another name for a new one`
}

/**
 * Creates a node directory with a fresh key pair: bin, cfg/hp.cfg (0600), hist, state and log. Throws
 * `ConfigError`, and leaves nothing behind, if `dir` exists or an option is wrong. The node is closed to strangers,
 * unless `extra.restrict` is false.
 */
export async function createContractDir(dir: string, options: CreateOptions = {}): Promise<{ publicKey: string }> {
  const { variables = ownVariables() } = options
  const given = await readGivenKey(dir, variables)
  const keys = options.keys ?? given ?? createKeyPair()
  const value = newConfig(options, keys, keys.publicKey === given?.publicKey)
  const raw = checkConfig(value, variables)
  // Founders who make their directories apart must all arrive at one genesis.
  const isLoneFounder = options.unl === undefined && raw.unl.join() === keys.publicKey
  if (isLoneFounder && raw.interface === 'hotpocket') value.patchsalt ??= drawPatchSalt()
  const paths = contractPaths(dir)
  try {
    await makeDirs(dirname(paths.dir))
    await mkdir(paths.dir, NODE_DIR_MODE)
  } catch (error) {
    const code = errorCodeOf(error)
    if (code === 'EEXIST') throw configError('dir-exists', null, await describeTaken(paths.dir))
    throw configError('dir-broken', null, `${paths.dir} cannot be created (${code || messageOf(error)})`)
  }
  try {
    await mkdir(paths.cfg)
    await ensureContractDirs(dir)
    await writeConfig(dir, value, variables)
    await noteVariables(dir, variables)
    await makeDurable(paths.dir)
  } catch (error) {
    await removeAll(paths.dir)
    throw error
  }
  return { publicKey: keys.publicKey }
}

export interface RekeyResult {
  oldPublicKey: string | null
  publicKey: string
  /** The UNL in the new hp.cfg. */
  unl: unknown[]
  /** Names in hist/ that belonged to the old key and are gone. */
  dropped: string[]
  /** The key was not made here, but comes from its own file or variable. It may thus have signed before. */
  isGiven?: boolean
  /** The new file to which a linked hp.cfg leads now. */
  linkedTo?: string
}

/**
 * Gives a copied node directory its own key pair. The caller ensures that no node runs on it.
 *
 * The new key joins the UNL. The old key's journal is dropped. The peer store stays with the ledgers and the state,
 * because no peer dials the new key, and `peers` may name nobody who still runs. In a single-node network that has never
 * run, the new key replaces the old key, which would never vote.
 *
 * If the key comes from outside hp.cfg, the operator puts the new one there first.
 */
export async function replaceKey(dir: string): Promise<RekeyResult> {
  const { text } = await readConfigText(dir)
  const value = parseConfigText(text)
  const variables = await findVariables(dir)
  const applied = applyVariables(value, variables)
  const given = await readOutsideKey(dir, applied, variables)
  const keys = given ?? createKeyPair()
  const oldPublicKey = typeof value.pubkey === 'string' ? value.pubkey : null
  if (given !== null && (oldPublicKey ?? given.publicKey).toLowerCase() === given.publicKey) {
    const holder = keyFileOf(dir, applied) ?? variableOf('seckey')
    const remedy = 'put the new key there, with the old one as pubkey in hp.cfg, and repeat this command'
    throw configError('key-pair', 'seckey', `the node's key comes from ${holder}: ${remedy}`)
  }
  const history = await listIfThere(contractPaths(dir).hist)
  const listed: unknown[] = Array.isArray(value.unl) ? value.unl : []
  const isAlone = listed.every((key) => key === oldPublicKey) && !history.includes('ledgers')
  const unl = isAlone ? [keys.publicKey] : [...listed, keys.publicKey]
  const { seckey: _, ...withoutKey } = value
  const next = given ? { ...withoutKey, ...publicFieldsOf(keys), unl } : { ...value, ...keyFieldsOf(keys), unl }
  checkConfig(next, variables)
  const linkedTo = await writeBesideShared(dir, next)
  // The journal is removed first, so that a crash never leaves the new key with the old key's journal.
  const dropped = history.filter((name) => name.startsWith('journal'))
  for (const name of dropped) await removeAll(join(contractPaths(dir).hist, name))
  if (linkedTo === null) await writeConfig(dir, next)
  else await redirectLink(contractPaths(dir).config, linkedTo)
  return {
    oldPublicKey,
    publicKey: keys.publicKey,
    unl,
    dropped,
    ...(given && { isGiven: true }),
    ...(linkedTo && { linkedTo })
  }
}

/**
 * Settles the key of a directory that was restored from a backup. A key from the environment stays out of hp.cfg.
 * Without one, a backup that has no key gets a new one, and only then is the result true.
 */
export async function settleRestoredKey(dir: string, hasKey: boolean): Promise<boolean> {
  const value = await readConfigValues(dir)
  const given = await readGivenKey(dir)
  if (given !== null) {
    if (hasKey && String(value.pubkey).toLowerCase() !== given.publicKey) {
      const message = `the backup has the key of ${value.pubkey}, and the environment gives that of ${given.publicKey}`
      throw configError('key-pair', 'seckey', `${message}: take this node's own backup, or one made with --no-keys`)
    }
    const { seckey: _, ...others } = value
    await writeConfig(dir, { ...others, ...publicFieldsOf(given) })
  } else if (!hasKey) await writeConfig(dir, { ...value, ...keyFieldsOf(createKeyPair()) })
  await makeDirs(contractPaths(dir).hist, 0o700)
  await noteVariables(dir)
  return given === null && !hasKey
}

export async function isContractDir(dir: string): Promise<boolean> {
  return await isFile(contractPaths(dir).config)
}
