/**
 * An adapted program trusts the user that its adapter names, and a node could forge that in an unsigned input. So its
 * network takes only signed inputs, and browsers and curl call it as one-time users. That holds unless contract.json or
 * `new` chooses otherwise.
 */
import type { ContractManifest, ProgramCommand } from '../../governance/programs/manifest.js'
import { ONE_TIME_USERS } from '../operator/signed-only.js'
import { unwrap } from './adapters/wrap.js'
import { readContractJson } from './contract-json.js'

interface Occasion {
  /** Set for `new` and `deploy`. */
  target?: object
  /** The command in force, for a deploy. */
  replaces?: ProgramCommand
  /** The flag of `new`. */
  unsignedinputs?: string | undefined
}

/** Adds the setting `onetimeusers` to an adapted program for `new` or `deploy`, if nobody has decided on it. */
export async function withOneTimeUsers(
  manifest: ContractManifest,
  root: string | undefined,
  options: Occasion
): Promise<ContractManifest> {
  const { settings = [] } = manifest
  if (options.target === undefined || unwrap(manifest).adapter === null || settings.includes(ONE_TIME_USERS))
    return manifest
  const json = root === undefined ? null : await readContractJson(root)
  if (json?.onetimeusers !== undefined || (json?.unsignedinputs ?? 'auto') !== 'auto') return manifest
  // A deploy must not open a network to unsigned callers that has refused them so far.
  const isWanted = options.replaces
    ? options.replaces.settings?.includes(ONE_TIME_USERS)
    : options.unsignedinputs === undefined
  return isWanted ? { ...manifest, settings: [...settings, ONE_TIME_USERS].sort() } : manifest
}
