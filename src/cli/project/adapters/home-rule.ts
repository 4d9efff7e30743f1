/**
 * Keeps a deploy from giving a home folder to a program that has run without one. The home folder is the replicated state,
 * so writes to it that have failed so far would now succeed, and might differ between nodes.
 */
import { join } from 'node:path'
import { ADAPTER_FILE, toArguments } from '../../../adapters/options.js'
import { findEdition } from '../../../base/compat/edition.js'
import type { ContractManifest, ProgramCommand } from '../../../governance/programs/manifest.js'
import { adaptedOf } from './port-rule.js'

const WITHOUT_HOME = [null, '0.3', '0.4', '0.5']

export const KEEPS_NO_HOME =
  'the program stays without a home folder, as before: "home": true in "adapteroptions" gives it one'

/**
 * Returns null if the program needs no change.
 *
 * @param dir a node whose bin/ holds the program `current`
 */
export async function withHomeRule(next: ContractManifest, current: ProgramCommand, dir: string) {
  const [old, now] = [adaptedOf(current), adaptedOf(next)]
  if (old === null || now === null || now.options.home !== undefined) return null
  if (old.options.home !== false && !WITHOUT_HOME.includes(await findEdition([join(dir, ADAPTER_FILE)]))) return null
  return { ...next, args: [ADAPTER_FILE, ...toArguments({ ...now, options: { ...now.options, home: false } })] }
}
