/**
 * Maps the network's agreed config to the keys of hp.cfg, which have other names, for commands that show it or write it
 * to a new node's file.
 */

import type { ConfigNumber, ConsensusConfig } from '../base/model/index.ts'
import { WIRE } from '../base/model/wire.ts'
import { argumentsOf, settingsOf } from '../contract/hotpocket/patch.ts'
import type { ConfigKey } from './keys.ts'

/** The agreed numbers by their names in hp.cfg, in the order of the documentation. */
export const AGREED_KEYS: Record<ConfigNumber, ConfigKey> = {
  roundtimeMs: 'roundtime',
  minRoundtimeMs: 'minroundtime',
  threshold: 'threshold',
  ledgerInputBytes: 'ledgerbytes',
  userOutputBytes: 'useroutputbytes',
  ledgerOutputBytes: 'outputbytes',
  nplBytes: 'nplbytes',
  execTimeoutMs: 'exectimeout',
  listeners: 'listeners',
  strictAnswers: 'strictanswers'
}

export const AGREED_NUMBERS = Object.keys(AGREED_KEYS) as ConfigNumber[]

/** Returns the keys of hp.cfg, except `unl`, with which a network begins with this config. */
export function agreedKeysOf(config: ConsensusConfig): Record<string, unknown> {
  const present = AGREED_NUMBERS.filter((name) => config[name] !== undefined)
  const numbers = Object.fromEntries(present.map((name) => [AGREED_KEYS[name], config[name]]))
  numbers.wireversion = config.wireVersion ?? WIRE.oldest
  const unsignedinputs = config.signedOnly ? 'off' : 'on'
  if (config.interface === undefined) return config.signedOnly ? { ...numbers, unsignedinputs } : numbers
  const settings = settingsOf(config)
  const { bin_path: binary, bin_args: _, ...patch } = settings
  const program = { binary, binargs: argumentsOf(settings), patch }
  const salt = config.patchSalt === undefined ? {} : { patchsalt: config.patchSalt }
  return { ...numbers, interface: config.interface, unsignedinputs, ...program, ...salt }
}
