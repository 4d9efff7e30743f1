import type { Execution } from '../types.ts'
import { adapterOf } from './agreed-world.ts'

/**
 * Returns HP_TRIAL=1 for an adapter during the trial execution of a newly deployed program. An adapter normally starts
 * its program for a request, and a trial has none, so a broken program would otherwise pass.
 *
 * @param original has the settings that apply while no program is deployed
 */
export function trialVariables(
  { config, program }: Execution,
  original: { settings?: string[] | undefined }
): Record<string, string> {
  const isAdapter = adapterOf(program ?? original) !== null
  // Only during a trial does the config name a program to fall back to.
  const isOnTrial = config?.fallback !== undefined
  return isAdapter && isOnTrial ? { HP_TRIAL: '1' } : {}
}
