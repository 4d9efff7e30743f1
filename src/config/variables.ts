/**
 * The environment variables that take the place of a node's own keys in hp.cfg: `HP_P2P_CFG_` and the key in capitals.
 *
 * Commands on a node often run without its environment, as under `sudo` or in another container. So the node notes its
 * variables in hist/environment when it starts, and commands read them there. The note never holds the secret key.
 *
 * A variable may be all that closes a node, so the note must outlast a loss of hist/, and has a copy in cfg/. The copy
 * counts only after such a loss, because deleting the note is how an operator drops a variable.
 */

import { readFile, rm } from 'node:fs/promises'
import { isReadOnly, replaceFile } from '../base/util/durable-file.ts'
import { statOrNull } from '../base/util/files.ts'
import { errorCodeOf, isDiskFull } from '../base/util/thrown.ts'
import { configError, VARIABLE_PREFIX, variableOf } from './errors.ts'
import { findJsonProblem } from './json.ts'
import { CONFIG_KEY_NAMES, CONFIG_KEYS, type ConfigKey } from './keys.ts'
import { nearestWord } from './nearest.ts'
import { contractPaths } from './paths.ts'
import { isJsonObject, WrongValue } from './specs.ts'

/** Texts by the names of their variables. */
export type Variables = Readonly<Record<string, string>>

/** Stands in the note for the value of the secret key's variable. */
export const WITHHELD = '(withheld)'
const SECKEY = variableOf('seckey')
const SECKEYFILE = variableOf('seckeyfile')
/** Matches `name=value` of what Kubernetes sets for a service whose name begins with hp-p2p-cfg. No key has a `_`. */
const OF_A_SERVICE = /^\w+_(SERVICE_(HOST|PORT)\w*=|PORT_\d+_\w+=|PORT=(tcp|udp|sctp):)/

let own: Variables = {}

/** Removes our variables from `env`, so that no child process inherits them, and returns those that are not empty. */
export function takeVariables(env: Record<string, string | undefined>): Variables {
  const taken: Record<string, string> = {}
  for (const [name, text = ''] of Object.entries(env)) {
    if (!name.startsWith(VARIABLE_PREFIX) || OF_A_SERVICE.test(`${name}=${text}`)) continue
    delete env[name]
    if (text.trim() !== '') taken[name] = text.trim()
  }
  return taken
}

/** Applies these variables to every node's directory that this process loads. Only the command line calls this. */
export function useVariables(variables: Variables): void {
  own = variables
}

export const ownVariables = (): Variables => own

/** The keys that these variables set. */
export const keysOf = (variables: Variables): ConfigKey[] =>
  CONFIG_KEY_NAMES.filter((key) => variableOf(key) in variables)

/** Warns of variables that name no key. They may be meant for a later release, so they are no error. */
export function findUnknown(variables: Variables): string[] {
  const known = keysOf(variables).map(variableOf)
  return Object.keys(variables)
    .filter((name) => !known.includes(name))
    .map((name) => {
      const near = nearestWord(name.slice(VARIABLE_PREFIX.length).toLowerCase(), CONFIG_KEY_NAMES)
      return `${name} is not a key of hp.cfg, and is ignored${near === null ? '' : `: did you mean ${variableOf(near)}?`}`
    })
}

/** Turns a variable's text into the value that hp.cfg would hold. @throws WrongValue */
export function parseVariable(key: ConfigKey, text: string): unknown {
  const { fallback, json } = CONFIG_KEYS[key]
  if (text === 'null' && JSON.stringify(json).includes('"null"')) return null
  // An address such as [::1]:22860 also begins with a bracket.
  if (typeof fallback === 'object' && fallback !== null && /^(\{|\[\s*["'\]])/.test(text)) {
    const problem = findJsonProblem(text)
    if (problem !== null) throw new WrongValue(`is not JSON: column ${problem.column}: ${problem.reason}`)
    return JSON.parse(text)
  }
  // The parsers of all other keys take a text, and that of `binargs` splits it itself.
  return json.type === 'array' ? text.split(/[\s,]+/).filter((entry) => entry !== '') : text
}

/** Returns null if there is none. A hist/ that cannot be entered is reported by whatever needs it, with a better remedy. */
async function findNote(dir: string): Promise<string | null> {
  const { environment, environmentCopy, networkMark, ledgers } = contractPaths(dir)
  const isThere = async (path: string) => (await statOrNull(path)) !== null
  if (await isThere(environment)) return environment
  if (!(await isThere(environmentCopy))) return null
  const isHistoryLost = (await isThere(networkMark)) && !(await isThere(`${ledgers}.genesis`))
  return isHistoryLost ? environmentCopy : null
}

/** Returns the variables of the node's last start, or those with which its directory was made. @throws ConfigError */
export async function readNotedVariables(dir: string): Promise<Variables> {
  const path = await findNote(dir)
  if (path === null) return {}
  let why = 'is damaged'
  try {
    const noted: unknown = JSON.parse(await readFile(path, 'utf8'))
    if (isJsonObject(noted) && Object.values(noted).every((text) => typeof text === 'string')) return noted as Variables
  } catch (error) {
    if (errorCodeOf(error) !== undefined) why = `cannot be read (${errorCodeOf(error)})`
  }
  throw configError('file-unreadable', null, `${path} ${why}: start the node again, which rewrites it`)
}

/** The variables that hold for a command on this node: its own, and for other keys the noted ones. */
export async function findVariables(dir: string): Promise<Variables> {
  const noted = { ...(await readNotedVariables(dir)) }
  if (SECKEY in own || SECKEYFILE in own) for (const name of [SECKEY, SECKEYFILE]) delete noted[name]
  return { ...noted, ...own }
}

/** Replaces the note. */
export async function noteVariables(dir: string, variables: Variables = own): Promise<void> {
  const names = keysOf(variables).map(variableOf)
  const next = Object.fromEntries(names.map((name) => [name, name === SECKEY ? WITHHELD : variables[name]]))
  const text = names.length === 0 ? null : `${JSON.stringify(next, null, 2)}\n`
  const { environment, environmentCopy } = contractPaths(dir)
  await writeNote(environment, text)
  await writeNote(environmentCopy, text).catch((error: unknown) => {
    if (!isReadOnly(error) && !isDiskFull(error)) throw error
  })
}

async function writeNote(path: string, text: string | null): Promise<void> {
  if (text === null) return await rm(path, { force: true })
  // An unchanged note is left alone, so that a node can start on a full disk.
  if ((await readFile(path, 'utf8').catch(() => null)) !== text) await replaceFile(path, text)
}
