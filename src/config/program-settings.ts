/**
 * What contract.json says about a program besides its command. Each setting is a text `key=value`, and the program's hash
 * covers it. A need is a setting that asks for a value of hp.cfg: it has no effect until the operator grants it.
 */
import { contractKeys } from './contract-keys.ts'
import { variablesKey } from './program-variables.ts'
import { integerKey, type KeySpec, showValue, switchKey, WrongValue, wordKey } from './specs.ts'
import type { ContractConfig } from './types.ts'

export const SETTINGS_MAX = 128

type Value = string | number | string[]

/**
 * The needs, each with a function that returns what this node grants. A node without a sandbox grants the whole network
 * and all paths.
 */
const NEEDS = {
  sandboxnetwork: ({ sandbox }) => (sandbox.mode === 'off' ? 'host' : sandbox.network),
  sandboxpaths: ({ sandbox }) => (sandbox.mode === 'off' ? ['/'] : sandbox.paths),
  sandboxtmpbytes: ({ limits }) => limits.tmpBytes,
  contractcpuseconds: ({ limits }) => limits.cpuSeconds,
  contractmemory: ({ limits }) => limits.memoryBytes,
  contractfiles: ({ limits }) => limits.openFiles,
  contractprocesses: ({ limits }) => limits.processes,
  contractfilebytes: ({ limits }) => limits.fileBytes,
  contractstatebytes: ({ limits }) => limits.stateBytes
} satisfies Record<string, (contract: ContractConfig) => Value>

export const NEED_KEYS = Object.keys(NEEDS) as (keyof typeof NEEDS)[]

/** Every key that becomes a setting. A key that is no need says how the program is run, and nobody has to grant it. */
export const SETTING_KEYS: ReadonlyMap<string, KeySpec<unknown>> = new Map<string, KeySpec<unknown>>([
  ...NEED_KEYS.map((key) => [key, contractKeys[key]] as const),
  ['env', variablesKey],
  ['resident', switchKey({ fallback: false, doc: 'With `true`, the program keeps running between ledgers.' })],
  [
    'frames',
    // It has no default, so that `false` is a setting too.
    {
      ...switchKey({
        fallback: false,
        doc: '`true` if the program uses a contract library, and `false` if it has none or uses it in raw mode. Without the key, a node detects it.'
      }),
      fallback: undefined
    }
  ],
  [
    'onetimeusers',
    switchKey({
      fallback: false,
      doc: 'With `true`, a node signs each unsigned HTTP request with a one-time key, so that plain `curl` works where inputs must be signed.'
    })
  ],
  [
    'budget',
    // Its default depends on the program, so it has none here.
    {
      ...integerKey({
        min: 100,
        max: 3_600_000,
        unit: 'milliseconds',
        fallback: 100,
        doc: 'The milliseconds that one request may take, from 100 to below the network’s `exectimeout`. The default is 2000 with a contract library. Otherwise only the limit of the whole execution applies.'
      }),
      fallback: undefined
    }
  ],
  [
    'adapter',
    wordKey({
      words: ['none', 'stdio', 'http'],
      fallback: 'none',
      doc: 'The adapter that runs an unmodified program: `stdio`, `http` or `none`.'
    })
  ]
])

/** Values of hp.cfg, by the keys of the needs. */
export type Grants = Record<string, Value>

export const DEFAULT_GRANTS = Object.fromEntries(NEED_KEYS.map((key) => [key, contractKeys[key].fallback])) as Grants

export function grantsOf(contract: ContractConfig): Grants {
  return Object.fromEntries(NEED_KEYS.map((key) => [key, NEEDS[key](contract)]))
}

export const keyOfSetting = (setting: string): string => setting.split('=', 1)[0] as string

export const isNeed = (setting: string): boolean => Object.hasOwn(NEEDS, keyOfSetting(setting))

/** Turns checked values into settings. A default is left out, unless it is a number, which another release may change. */
export function toSettings(values: Record<string, unknown>): string[] {
  return [...SETTING_KEYS]
    .filter(([key, { fallback }]) => key in values && (typeof fallback === 'number' || values[key] !== fallback))
    .flatMap(([key]) => [values[key]].flat().map((value) => `${key}=${value}`))
    .sort()
}

/** The reverse of `toSettings`. @throws WrongValue, whose message names the setting at fault */
export function parseSettings(settings: readonly string[]): Record<string, unknown> {
  const values: Record<string, unknown> = {}
  for (const setting of settings) {
    const key = keyOfSetting(setting)
    const spec = SETTING_KEYS.get(key)
    if (spec === undefined) throw new WrongValue(`${showValue(setting)} is unknown to this release`)
    const text = setting.slice(key.length + 1)
    try {
      values[key] = spec.read(Array.isArray(spec.fallback) ? [values[key] ?? [], text].flat() : text)
    } catch (error) {
      throw error instanceof WrongValue ? new WrongValue(`${key} ${error.message}`) : error
    }
  }
  return values
}

/** Lists the needs that `grants` does not meet. A higher limit meets a need, and so does a folder above a path. */
export function findUnmetNeeds(settings: readonly string[] | undefined, grants: Grants): string[] {
  return (settings ?? []).filter(isNeed).filter((need) => {
    const key = keyOfSetting(need)
    const wanted = need.slice(key.length + 1)
    const given = grants[key]
    if (Array.isArray(given)) return !given.some((path) => `${wanted}/`.startsWith(path.replace(/\/*$/, '/')))
    return typeof given === 'number' ? given < Number(wanted) : given !== wanted
  })
}

/** Spells needs as an operator writes them into hp.cfg. The new list of paths replaces the old, so it keeps those granted. */
export function formatNeeds(needs: readonly string[], grants: Grants): string {
  return Object.entries(parseSettings(needs))
    .map(([key, value]) => [key, Array.isArray(value) ? [grants[key] ?? [], value].flat() : value])
    .map(([key, value]) => `"${key}": ${JSON.stringify(value)}`)
    .join(', ')
}

export const NETWORK_ENDS_READS =
  'a contract with network access serves no reads until hp.cfg has "reads": "on"; set that if the contract obeys "readonly", as the libraries do'

/** Says what granting these needs turns off, as a sentence to append to the advice. Is empty if that is nothing. */
export function describeGrantCost(needs: readonly string[]): string {
  return needs.includes('sandboxnetwork=host') ? `. Note that ${NETWORK_ENDS_READS}` : ''
}

function readSettings(value: unknown): string[] {
  if (!Array.isArray(value) || value.length > SETTINGS_MAX || value.some((item) => typeof item !== 'string'))
    throw new WrongValue(`must be an array of strings such as "sandboxnetwork=host"; it is ${showValue(value)}`)
  try {
    return toSettings(parseSettings(value))
  } catch (error) {
    throw error instanceof WrongValue ? new WrongValue(`has a wrong entry: ${error.message}`) : error
  }
}

/** The key of hp.cfg that keeps the settings of the original program, as `binary` and `binargs` keep its command. */
export const binsettings: KeySpec<string[]> = {
  read: readSettings,
  json: { type: 'array', maxItems: SETTINGS_MAX, items: { type: 'string' } },
  fallback: [],
  doc: 'The settings from the first program’s contract.json, as `key=value`. `new` and `join` write them. They grant the program nothing.',
  scope: 'node'
}
