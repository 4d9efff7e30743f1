import type { StartSpec } from '../start/types.ts'
import { adapterOf } from './agreed-world.ts'

/** Returns the variables of contract.json. An adapter gets them packed, so that they steer only the program that it starts. */
export function programVariables(program: { settings?: string[] | undefined }): Pick<StartSpec, 'programEnv'> {
  const found = (program.settings ?? []).map((setting) => /^env=(?!HP_)(\w+)=(.*)/s.exec(setting)?.slice(1))
  const env: Record<string, string> = Object.fromEntries(found.filter((pair) => pair !== undefined))
  if (Object.keys(env).length === 0) return {}
  return { programEnv: adapterOf(program) === null ? env : { HP_ENV: JSON.stringify(env) } }
}
