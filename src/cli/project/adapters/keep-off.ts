/** A new adapter turns some options on by default. A program that has run without one must not get it from a deploy. */
import { join } from 'node:path'
import { ADAPTER_FILE, toArguments } from '../../../adapters/options.js'
import { findTexts } from '../../../base/util/file-texts.js'
import type { ContractManifest, ProgramCommand } from '../../../governance/programs/manifest.js'
import { adaptedOf } from './port-rule.js'

/**
 * Makes the rule for one option. The rule takes a node whose bin/ holds the program `current`, and returns null if
 * `next` needs no change.
 *
 * @param sign a text that only an adapter with this option contains
 */
export function keepOff(adapter: 'http' | 'stdio', option: 'verbatim' | 'scratch', sign: string) {
  return async (next: ContractManifest, current: ProgramCommand, dir: string) => {
    const [old, now] = [adaptedOf(current), adaptedOf(next)]
    if (old?.name !== adapter || now?.name !== adapter || now.options[option] !== undefined) return null
    if (old.options[option] !== false && (await findTexts(join(dir, ADAPTER_FILE), [sign])).size > 0) return null
    return { ...next, args: [ADAPTER_FILE, ...toArguments({ ...now, options: { ...now.options, [option]: false } })] }
  }
}
