/**
 * A contract that was written for HotPocket reads and changes the network's settings through a file, patch.cfg. This
 * builds the first content of that file for the genesis, from the keys `binary`, `binargs` and `patch` of hp.cfg.
 */

import type { ConsensusConfig } from '../base/model/index.ts'
import { applyPatch, DEFAULT_SETTINGS, PatchError, settingsOf } from '../contract/hotpocket/patch.ts'
import { PUBLIC_SALT } from './hotpocket-keys.ts'
import type { ConfigKey, RawConfig } from './keys.ts'
import { nearestWord } from './nearest.ts'
import { isJsonObject, showValue } from './specs.ts'

/** These fields of patch.cfg have keys of their own in hp.cfg. */
const OWN_KEYS = new Map<string, ConfigKey>([
  ['unl', 'unl'],
  ['bin_path', 'binary'],
  ['bin_args', 'binargs'],
  ['consensus.roundtime', 'roundtime'],
  ['consensus.threshold', 'threshold'],
  ['round_limits.user_output_bytes', 'useroutputbytes'],
  ['round_limits.npl_output_bytes', 'nplbytes'],
  ['round_limits.exec_timeout', 'exectimeout']
])

const NEEDS_SALT =
  'patch.environment needs a secret patchsalt, or any receipt would confirm a guess at it: run `openssl rand -hex 16` once, and set "patchsalt" to that text on every founder'

/** Adds the first patch to the other agreed keys. A mistake is reported, and leaves the config without a patch. */
export function withFirstPatch(
  config: ConsensusConfig,
  raw: RawConfig,
  report: (key: ConfigKey, text: string) => void
): ConsensusConfig {
  if (raw.interface !== 'hotpocket') {
    if (Object.keys(raw.patch).length > 0)
      report('patch', 'patch needs "interface": "hotpocket": set that, or remove it')
    return config
  }
  if (raw.binargs.some((word) => word === '' || word.includes(' ')))
    report('binargs', 'binargs has an empty argument or one with a space, which patch.cfg cannot state: change it')
  try {
    const applied = applyPatch(config, { ...raw.patch, bin_path: raw.binary, bin_args: raw.binargs.join(' ') })
    checkNames(raw.patch)
    // A config below wire version 11 has no salt, so networks of earlier releases are not affected.
    if (config.patchSalt === PUBLIC_SALT && Object.keys(settingsOf(applied.config).environment).length > 0)
      report('patchsalt', NEEDS_SALT)
    return applied.config
  } catch (error) {
    if (!(error instanceof PatchError)) throw error
    report('patch', `binary, binargs and patch do not form a valid patch.cfg: ${error.message}`)
    return config
  }
}

function checkNames(patch: object): void {
  const known = listFields(DEFAULT_SETTINGS)
  for (const name of listFields(patch)) {
    if (OWN_KEYS.has(name)) throw new PatchError(`${name} does not belong in patch: set "${OWN_KEYS.get(name)}"`)
    if (known.includes(name)) continue
    const near = nearestWord(name, known)
    throw new PatchError(`unknown field ${showValue(name)}: ${near === null ? 'remove it' : `did you mean "${near}"?`}`)
  }
}

function listFields(patch: object): string[] {
  return Object.entries(patch).flatMap(([name, value]) => {
    const isSection = name !== 'environment' && isJsonObject(value)
    return isSection ? [name, ...Object.keys(value).map((field) => `${name}.${field}`)] : [name]
  })
}
