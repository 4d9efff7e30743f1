import type { Execution } from '../types.js'

/**
 * Tells an adapter of a deploy's trial, which has no request that would start its program.
 *
 * @param original has the settings that count while no program is deployed
 */
export function trialVariables(
  { config, program }: Execution,
  original: { settings?: string[] | undefined }
): Record<string, string> {
  const isAdapter = (program ?? original).settings?.some((setting) => setting.startsWith('adapter=')) === true
  return isAdapter && config?.fallback !== undefined ? { HP_TRIAL: '1' } : {}
}
