/** contract.json, which says how to build and run a project. Its keys are read as those of hp.cfg are. */

import { readFile, stat } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { type AdapterOptions, OPTION_NAMES } from '../../adapters/index.ts'
import { decodeSavedText, NOT_UTF8 } from '../../base/util/saved-text.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'
import {
  CONFIG_KEYS,
  ConfigError,
  type ConfigErrorCode,
  type ConfigProblem,
  nearestWord,
  parseJsonObject,
  SETTING_KEYS
} from '../../config/index.ts'
import { showValue, WrongValue } from '../../config/specs.ts'
import { type AdapterChoice, readAdapterOptions, readDataPaths } from './adapters/index.ts'
import { readIncludedPaths } from './include.ts'
import { readPublicEvents } from './public-events.ts'
import { readVariables } from './variables.ts'

export const CONTRACT_JSON = 'contract.json'
const FILE_BYTES_MAX = 1024 * 1024
const UNKNOWN_KEYS_SHOWN = 20
const NAME = /^[a-z0-9][a-z0-9-]{0,63}$/

/**
 * The checked keys. Those of `SETTING_KEYS` are there only if the file has them. The comments become
 * docs/reference/contract-json.md.
 */
export interface ContractJson extends Record<string, unknown> {
  /** The command that starts the contract. Name your own files as `bin/...`. */
  binary: string
  /** The arguments of `binary`. */
  binargs: string[]
  /** A command that fills `bin/`, such as `["make"]`. It runs in the project's folder. */
  build?: string[]
  /**
   * A command that `new` and `deploy` run in place of `build`, for a program that differs between development and a real
   * network. It writes `bin/` and `public/` into the empty folder `$HP_OUT`. `deploy` also sets `HP_NETWORK` to the
   * network's full id, and `HP_RECOVERIES` to its recoveries, as the client takes them, with commas between them.
   */
  deploybuild?: string[]
  /**
   * The hidden files and folders directly in `bin/` that nodes get, as in `["bin/.next/"]`. Every peer can fetch them.
   * `.env`, `.git` and the like always stay behind, also within these.
   */
  include?: string[]
  /** The project's folder that holds the initial state. The default is `state`. */
  state?: string
  /** The messages that `check` and `--once` send. The default is `hello`, or `GET /` under the `http` adapter. */
  sample: string[]
  /**
   * The project's name: up to 64 lower-case letters, digits and hyphens. The default is the folder's name. If you set
   * it, `new` makes it the network's `contractid`, which the console and receipts show.
   */
  name: string
  /** One sentence about the contract. */
  description: string
  /** An example that `devnet`, `check` and `new` use instead if the build's tool is not installed. */
  fallback?: string
  /** Unless it is `on`, `new` starts a network that takes only signed inputs. A later deploy does not change that. */
  unsignedinputs?: 'auto' | 'on' | 'off'
  /**
   * The topics whose events anybody may get from a closed network, as in `["prices/*"]`. A `*` at either end stands for
   * any text. The list also applies to past events.
   */
  publicevents?: string[]
  /** The topics of `emitTo`, in the same form. A closed network refuses a subscription to a topic that is in neither list. Without this key, a user with a key may subscribe to any. */
  privateevents?: string[]
  /** With true, a node asks the option `gate` of `serve` before a stranger's request enters a ledger. */
  gate?: boolean
  env?: string[]
  adapter?: AdapterChoice
  /** An object with the adapter's options. */
  adapteroptions?: Partial<AdapterOptions>
  /**
   * The files and folders below `bin/` that an adapted program writes, as in `["bin/db.sqlite3", "bin/uploads/"]`. They
   * are kept in the state.
   */
  data?: string[]
}

type Read = (value: unknown) => unknown

const isText = (value: unknown, max = 65_536): value is string => typeof value === 'string' && value.length <= max
const isWord = (value: unknown): value is string => isText(value) && !value.includes('\0')
const isList = (value: unknown, max: number): value is unknown[] => Array.isArray(value) && value.length <= max

function accept(wanted: string, isRight: (value: unknown) => boolean): Read {
  return (value) => {
    if (!isRight(value)) throw new WrongValue(`must be ${wanted}; it is ${showValue(value)}`)
    return value
  }
}

const readCommand = accept(
  'a command as an array of strings, such as ["make"] or ["sh", "-c", "npm ci && npm run build"]',
  (value) => isList(value, 256) && value.every(isWord) && Boolean(value[0])
)

const KEYS = new Map<string, Read>([
  ['name', accept('1 to 64 lower-case letters, digits and hyphens', (value) => isText(value) && NAME.test(value))],
  ['description', accept('a string of at most 1000 characters', (value) => isText(value, 1000))],
  ['binary', CONFIG_KEYS.binary.read],
  ['binargs', CONFIG_KEYS.binargs.read],
  ['build', readCommand],
  ['deploybuild', readCommand],
  ['include', readIncludedPaths],
  ['fallback', accept('the name of an example', isWord)],
  ['state', accept('the path of a folder in the project', isWord)],
  [
    'sample',
    accept(
      'an array of at most 1000 strings, such as ["add 2", "get"]',
      (value) => isList(value, 1000) && value.every((line) => isText(line))
    )
  ],
  ['unsignedinputs', CONFIG_KEYS.unsignedinputs.read],
  ['publicevents', readPublicEvents],
  ['privateevents', readPublicEvents],
  ['gate', accept('true or false', (value) => typeof value === 'boolean')],
  ['adapteroptions', readAdapterOptions],
  ['data', readDataPaths],
  ...[...SETTING_KEYS].map(([key, { read }]): [string, Read] => [key, read]),
  ['env', readVariables]
])

export const CONTRACT_JSON_KEYS = [...KEYS.keys()]

/** A file's or folder's name, reduced to what `name` allows. */
export function nameOfFile(path: string): string {
  const name = basename(path).toLowerCase()
  return name.replace(/[^a-z0-9]+/g, '-').replace(/^-|-$/g, '') || 'contract'
}

function adviseOnUnknown(key: string): string {
  if (OPTION_NAMES.includes(key)) return 'it is an option of the adapters: move it into "adapteroptions"'
  if (Object.hasOwn(CONFIG_KEYS, key)) return 'it is a key of hp.cfg that only an operator sets: remove it'
  const near =
    nearestWord(key, CONTRACT_JSON_KEYS) ?? CONTRACT_JSON_KEYS.find((name) => key.length > 3 && name.endsWith(key))
  return near === undefined ? 'remove it (docs/reference/contract-json.md lists the keys)' : `did you mean "${near}"?`
}

function fail(code: ConfigErrorCode, message: string): never {
  throw new ConfigError([{ code, key: null, message }])
}

/** Throws a ConfigError with one line for each mistake. */
export function parseContractJson(text: string, path: string, defaultName?: string): ContractJson {
  const { $schema: _, ...given } = parseJsonObject(text, path, '{ "binary": ... }')
  const problems: ConfigProblem[] = []
  const report = (code: ConfigErrorCode, key: string, words: string) =>
    problems.push({ code, key, message: `${path}: ${words}` })
  const unknown = Object.keys(given).filter((key) => !KEYS.has(key))
  for (const key of unknown.slice(0, UNKNOWN_KEYS_SHOWN))
    report('unknown-key', key, `unknown key ${showValue(key)}: ${adviseOnUnknown(key)}`)
  if (given.binary === undefined)
    report('missing-key', 'binary', 'binary is missing: put in what to start, such as "bin/contract" or "node"')
  const name = defaultName ?? nameOfFile(dirname(resolve(path))).slice(0, 64)
  const values: Record<string, unknown> = { name, description: '', binargs: [], sample: ['hello'] }
  for (const [key, read] of KEYS) {
    try {
      if (given[key] !== undefined) values[key] = read(given[key])
    } catch (error) {
      if (!(error instanceof WrongValue)) throw error
      report('wrong-value', key, `${key} ${error.message}`)
    }
  }
  if (values.adapter === 'http' && given.sample === undefined) values.sample = ['GET /']
  const [first, ...rest] = problems
  if (first !== undefined) throw new ConfigError([first, ...rest])
  return values as ContractJson
}

/**
 * @param defaultName replaces the folder's name for a file that has no `name`
 */
export async function readContractJson(folder: string, defaultName?: string): Promise<ContractJson> {
  const path = join(folder, CONTRACT_JSON)
  const refuse = (error: unknown): never =>
    errorCodeOf(error) === 'ENOENT'
      ? fail('file-missing', `${path} does not exist: a project needs one, and \`hp-p2p init\` creates it`)
      : fail('file-unreadable', `${path} cannot be read (${errorCodeOf(error)}): check its owner and mode`)
  const found = await stat(path).catch(refuse)
  if (!found.isFile()) fail('file-unreadable', `${path} is not a file`)
  if (found.size > FILE_BYTES_MAX)
    fail('file-too-large', `${path} has ${found.size} bytes, more than ${FILE_BYTES_MAX}: is it the right file?`)
  const text = decodeSavedText(await readFile(path).catch(refuse)) ?? fail('not-json', `${path} ${NOT_UTF8}`)
  return parseContractJson(text, path, defaultName)
}
