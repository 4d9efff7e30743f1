/**
 * Keeps a deploy from changing how a command runs. Up to release 0.10, the stdio adapter ignored `local`, so those files are
 * agreed data. And a read whose attempts to write have failed quietly would now be refused.
 */
import { join } from 'node:path'
import { ADAPTER_FILE, SCRATCH_ARGUMENT, toArguments } from '../../../adapters/options.js'
import { findTexts } from '../../../base/util/file-texts.js'
import type { ContractManifest, ProgramCommand } from '../../../governance/programs/manifest.js'
import { adaptedOf } from './port-rule.js'

export const KEEPS_NO_SCRATCH =
  'the command runs as before: "scratch": true in "adapteroptions" gives it empty folders for each run, reads that may write scratch files, and agreed bytes in libgcrypt'

/**
 * Returns null if the program needs no change.
 *
 * @param dir a node whose bin/ holds the program `current`
 */
export async function withScratchRule(next: ContractManifest, current: ProgramCommand, dir: string) {
  const [old, now] = [adaptedOf(current), adaptedOf(next)]
  if (old?.name !== 'stdio' || now?.name !== 'stdio' || now.options.scratch !== undefined) return null
  if (old.options.scratch !== false && (await findTexts(join(dir, ADAPTER_FILE), [SCRATCH_ARGUMENT])).size > 0)
    return null
  return { ...next, args: [ADAPTER_FILE, ...toArguments({ ...now, options: { ...now.options, scratch: false } })] }
}
