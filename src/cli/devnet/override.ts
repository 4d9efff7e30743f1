/** Translates hp.cfg.override, a part of HotPocket's own hp.cfg, into keys of this node's hp.cfg. */
import { CONFIG_RANGES } from '../../base/codec/limits.ts'
import type { ConfigNumber, ConsensusConfig } from '../../base/model/index.ts'
import { WIRE } from '../../base/model/wire.ts'
import { AGREED_NUMBERS, agreedKeysOf, isJsonObject } from '../../config/index.ts'
import { applyPatch, patchOf } from '../../contract/hotpocket/patch.ts'

type Keys = Record<string, unknown>

export interface Override {
  keys: Keys
  /** Says which fields have no effect, or another value than they ask for. */
  notes: string[]
}

/** This section holds the keys of this node's hp.cfg that have no counterpart in HotPocket. */
const OWN_SECTION = 'hp-p2p'
/** The devnet needs these keys as it sets them. */
const DEVNET_KEYS = ['pubkey', 'seckey', 'unl', 'interface', 'peers', 'hpport', 'pubport', 'peerport', 'tcpport']
const LOG_LEVELS = new Map<unknown, string>(Object.entries({ dbg: 'debug', inf: 'info', wrn: 'warn', err: 'error' }))
const MIB = 1024 * 1024

/** The defaults of hpdevkit. A limit of 0 becomes the highest value that a network can agree on. */
const DEVKIT_PATCH = {
  bin_path: '/usr/bin/node',
  bin_args: 'index.js',
  consensus: { roundtime: 2000, threshold: 80 },
  round_limits: { user_output_bytes: 0, npl_output_bytes: 0, exec_timeout: 300_000 }
}
const DEVKIT_KEYS = { pubmaxsize: 5 * MIB, contractkey: true, sandboxnetwork: 'host' }

const unlessZero = (key: string) => (value: unknown) => (value === 0 ? {} : { [key]: value })

/** The fields outside patch.cfg that have a counterpart. Their values are checked as those of hp.cfg. */
const COUNTERPARTS = new Map<string, (value: unknown) => Keys>([
  ['contract.id', (contractid) => ({ contractid })],
  // The contract's output is always logged.
  ['contract.log.enable', () => ({})],
  ['contract.log.max_mbytes_per_file', (size) => ({ contractlogbytes: typeof size === 'number' ? size * MIB : size })],
  ['contract.log.max_file_count', unlessZero('contractlogfiles')],
  ['user.max_bytes_per_msg', unlessZero('pubmaxsize')],
  ['user.max_connections', unlessZero('pubmaxconns')],
  ['user.max_in_connections_per_host', unlessZero('pubmaxaddrconns')],
  ['user.concurrent_read_requests', (count) => (count === 0 ? { reads: 'off' } : { concurrentreads: count })],
  ['mesh.max_connections', unlessZero('peermaxconns')],
  ['mesh.max_in_connections_per_host', unlessZero('peermaxaddrconns')],
  ['mesh.peer_discovery.enabled', (isEnabled) => ({ contractpeers: isEnabled === false })],
  ['node.history', (history) => (history === 'custom' ? {} : { history })],
  ['log.log_level', (level) => ({ loglevel: LOG_LEVELS.get(level) ?? level })]
])

/** `public` shows every user all inputs and outputs. It is hpdevkit's default, and `private` is that of HotPocket's nodes. */
export type DefaultMode = 'public' | 'private'

/** Throws an Error that names the field at fault. */
export function translateOverride(override: Keys, mode: DefaultMode): Override {
  const own = sectionOf(override, OWN_SECTION)
  const fixed = DEVNET_KEYS.find((key) => key in own)
  if (fixed !== undefined) throw new Error(`${OWN_SECTION}.${fixed} is set by the devnet: remove it`)
  // The validators are the devnet's nodes.
  const { unl: _, ...contract } = sectionOf(override, 'contract')
  // The default argument belongs to the default program.
  const { config, notes } = applyPatch(devkitConfig(mode), {
    ...('bin_path' in contract && { bin_args: '' }),
    ...contract
  })
  const patched = new Set(listFields(patchOf(config), 'contract.').map(([name]) => name))
  patched.delete('contract.unl')
  const keys: Keys = { ...DEVKIT_KEYS, ...agreedKeysOf(config) }
  const unused: string[] = []
  for (const [name, value] of listFields({ ...override, [OWN_SECTION]: {} })) {
    const counterpart = COUNTERPARTS.get(name)
    if (counterpart !== undefined) Object.assign(keys, counterpart(value))
    else if (!patched.has(name)) unused.push(name)
  }
  if (unused.length > 0) notes.push(`without effect here: ${unused.join(', ')}`)
  // HotPocket's clients give an input ten ledgers, so only HotPocket's pace lets it live as long as they expect.
  const pace = { minroundtime: own.roundtime ?? keys.roundtime, wireversion: WIRE.newest, strictanswers: 1 }
  return { keys: { ...keys, ...pace, ...own }, notes }
}

function devkitConfig(mode: DefaultMode): ConsensusConfig {
  const defaults = AGREED_NUMBERS.map((name) => [name, CONFIG_RANGES[name].default])
  const { strictAnswers: _, ...numbers } = Object.fromEntries(defaults) as Record<ConfigNumber, number>
  const patch = { ...DEVKIT_PATCH, consensus: { ...DEVKIT_PATCH.consensus, mode } }
  return applyPatch({ ...numbers, unl: [], interface: 'hotpocket', signedOnly: true }, patch).config
}

function sectionOf(override: Keys, name: string): Keys {
  const section = override[name] ?? {}
  if (!isJsonObject(section)) throw new Error(`${name} must be a JSON object`)
  return section
}

/** Lists the values of all sections by their dotted names. */
function listFields(section: object, prefix = ''): [name: string, value: unknown][] {
  return Object.entries(section).flatMap(([name, value]) =>
    isJsonObject(value) ? listFields(value, `${prefix}${name}.`) : [[prefix + name, value]]
  )
}
