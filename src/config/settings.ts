/**
 * Joins the three places of a node's settings: hp.cfg, the variables that override it, and the secret key's own file.
 * The result has the form of one hp.cfg with everything in it. Whoever writes hp.cfg starts from the file alone.
 */

import { resolve } from 'node:path'
import { createKeyPair, type KeyPair } from '../base/crypto/index.ts'
import { ConfigError, ConfigProblems, configError, variableOf } from './errors.ts'
import { CONFIG_KEYS, type ConfigKey } from './keys.ts'
import { type NodeNames, namesKey } from './names.ts'
import { parseConfigText, readConfigText, readConfigValues } from './read.ts'
import { parseSecretKey, readSecretKeyFile } from './secret-key.ts'
import { WrongValue } from './specs.ts'
import {
  findVariables,
  keysOf,
  ownVariables,
  parseVariable,
  readNotedVariables,
  type Variables,
  WITHHELD
} from './variables.ts'

type Values = Record<string, unknown>

/** A key in hex, in PEM, or in the base64 of a Secret's manifest. */
const LOOKS_SECRET = /[0-9a-f]{128}|PRIVATE KEY|^[a-z0-9+]{150,}=*$/i

/** Returns the keys of hp.cfg that hold a key pair. */
export function keyFieldsOf({ publicKey, secretKey }: KeyPair): Record<string, string> {
  return { pubkey: publicKey, seckey: Buffer.from(secretKey).toString('hex'), keytype: 'ed25519' }
}

function parseOverride(key: ConfigKey, text: string, written: Values): unknown {
  const isAgreedProgram = written.interface === 'hotpocket' && (key === 'binary' || key === 'binargs')
  if (CONFIG_KEYS[key].scope === 'network' || isAgreedProgram)
    throw new WrongValue('is agreed by the network, and cannot come from the environment: unset the variable')
  // Later messages and the note would quote it.
  if (key !== 'seckey' && key !== 'binargs' && LOOKS_SECRET.test(text))
    throw new WrongValue('seems to hold a secret key itself: put that into a file')
  return parseVariable(key, text)
}

/** Lays the variables over the keys of an hp.cfg. The values are not checked yet. @throws ConfigError */
export function applyVariables(written: Values, variables: Variables): Values {
  const keys = keysOf(variables)
  const problems = new ConfigProblems(keys)
  const { seckey: _, seckeyfile: __, ...withoutKey } = written
  const values = { ...(keys.includes('seckey') || keys.includes('seckeyfile') ? withoutKey : written) }
  for (const key of keys) {
    try {
      const value = parseOverride(key, variables[variableOf(key)] as string, written)
      // A variable must not hide a recovery that `recover` has written since.
      const kept = key === 'recoveries' && Array.isArray(value) ? written.recoveries : undefined
      values[key] = Array.isArray(kept) ? [...kept, ...(value as unknown[])] : value
    } catch (error) {
      if (!(error instanceof WrongValue)) throw error
      problems.report('wrong-value', key, `${key} ${error.message}`)
    }
  }
  problems.throwIfAny()
  return values
}

/** True if the secret key is not the `seckey` of hp.cfg. @param values with the variables applied */
export const isKeyOutside = (values: Values, variables: Variables): boolean =>
  variableOf('seckey') in variables || (values.seckeyfile ?? null) !== null

/** The absolute path of `seckeyfile`, if that is set. */
export const keyFileOf = (dir: string, { seckeyfile }: Values): string | undefined =>
  typeof seckeyfile === 'string' ? resolve(dir, seckeyfile) : undefined

/** Reads the key from outside hp.cfg, or returns null if it is inside. @throws ConfigError */
export async function readOutsideKey(dir: string, values: Values, variables: Variables): Promise<KeyPair | null> {
  if (!isKeyOutside(values, variables)) return null
  const key = (values.seckeyfile ?? null) === null ? 'seckey' : 'seckeyfile'
  try {
    if (key === 'seckey') {
      if (values.seckey !== WITHHELD) return parseSecretKey(values.seckey as string)
      throw new WrongValue('came from this variable when the node last started: give it to this command too')
    }
    if (values.seckey !== undefined) throw new WrongValue('and seckey are both set: remove one')
    return await readSecretKeyFile(resolve(dir, CONFIG_KEYS.seckeyfile.read(values.seckeyfile) as string), dir)
  } catch (error) {
    if (!(error instanceof WrongValue)) throw error
    const problems = new ConfigProblems(keysOf(variables))
    problems.report('wrong-value', key, `${key} ${error.message}`)
    problems.throwIfAny()
    throw error
  }
}

/** Returns the key that the environment gives to a directory which is about to be made, or null. @throws ConfigError */
export async function readGivenKey(dir: string, variables = ownVariables()): Promise<KeyPair | null> {
  return await readOutsideKey(dir, applyVariables({}, variables), variables)
}

/** Puts a key pair into the values, so that they are complete. */
export function withKey({ seckeyfile: _, ...values }: Values, keys: KeyPair): Values {
  return { ...values, ...keyFieldsOf(keys) }
}

export interface SettingsOptions {
  /** By default, those of this command, and for other keys those of the node's last start. */
  variables?: Variables
  /** False lets a command go on that cannot read a key from outside hp.cfg, and needs only `pubkey`. */
  needsKey?: boolean
}

export interface Settings {
  /** hp.cfg as it is on the disk. */
  file: { text: string; mode: number; values: Values }
  variables: Variables
  /** The settings in force, with `pubkey` and `seckey`, and without `seckeyfile`. They are not checked yet. */
  values: Values
  keyFile: string | undefined
  /** Is set if the key could not be read. `values` then has a pair that only serves the checks. */
  publicKeyAlone?: string
}

/** A start takes no variable from the note, but the note shows where a missing key is. @throws ConfigError */
async function refuseLostVariable(dir: string): Promise<void> {
  const noted = await readNotedVariables(dir).catch((): Variables => ({}))
  const name = [variableOf('seckeyfile'), variableOf('seckey')].find((each) => each in noted)
  if (name === undefined) return
  const was = noted[name] === WITHHELD ? name : `${name}=${noted[name]}`
  throw configError(
    'missing-key',
    'seckey',
    `${name} is not set, and hp.cfg has no seckey: start the node with ${was}, as before`
  )
}

/** @throws ConfigError */
export async function readSettings(dir: string, options: SettingsOptions = {}): Promise<Settings> {
  const { text, mode } = await readConfigText(dir)
  const file = { text, mode, values: parseConfigText(text) }
  const variables = options.variables ?? (await findVariables(dir))
  const values = applyVariables(file.values, variables)
  const settings = { file, variables, values, keyFile: keyFileOf(dir, values) }
  const expected = typeof values.pubkey === 'string' ? values.pubkey.toLowerCase() : undefined
  let keys: KeyPair | null
  try {
    keys = await readOutsideKey(dir, values, variables)
  } catch (error) {
    if (!(error instanceof ConfigError) || options.needsKey !== false || expected === undefined) throw error
    return { ...settings, values: withKey(values, createKeyPair()), publicKeyAlone: expected }
  }
  if (keys === null) {
    if (values.seckey === undefined) await refuseLostVariable(dir)
    return settings
  }
  if (values.pubkey !== undefined && expected !== keys.publicKey) {
    const holder = settings.keyFile ?? variableOf('seckey')
    const source = variableOf('pubkey') in variables ? variableOf('pubkey') : 'the pubkey of hp.cfg'
    const remedy = 'give this node its own key'
    throw configError('key-pair', 'seckey', `${holder} holds the key of ${keys.publicKey}, not of ${source}: ${remedy}`)
  }
  return { ...settings, values: withKey(values, keys) }
}

/** Reads one key with its variable applied, so that a mistake in another key does not hide it. It is not checked yet. */
export async function readSetting(dir: string, key: ConfigKey): Promise<unknown> {
  const written = await readConfigValues(dir)
  const name = variableOf(key)
  const text = (await findVariables(dir))[name]
  return applyVariables(written, text === undefined ? {} : { [name]: text })[key]
}

export async function readNodeNames(dir: string): Promise<NodeNames> {
  return namesKey.read((await readSetting(dir, 'names')) ?? {})
}
