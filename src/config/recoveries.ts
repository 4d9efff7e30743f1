/** Reads and writes the key `recoveries` of hp.cfg, for commands that must work while other keys are wrong. */
import type { Hash } from '../base/model/index.ts'
import { writeConfig } from './create.ts'
import { ConfigError, configError } from './errors.ts'
import { CONFIG_KEYS } from './keys.ts'
import { readConfigValues } from './read.ts'
import { applyVariables, readSetting } from './settings.ts'
import { WrongValue } from './specs.ts'
import { findVariables } from './variables.ts'

/** A directory without hp.cfg names no recovery. @throws ConfigError if the list cannot be read */
export async function readRecoveries(dir: string): Promise<Hash[]> {
  try {
    return CONFIG_KEYS.recoveries.read((await readSetting(dir, 'recoveries')) ?? [])
  } catch (error) {
    if (error instanceof WrongValue)
      throw configError('wrong-value', 'recoveries', `hp.cfg: recoveries ${error.message}`)
    if (error instanceof ConfigError && error.code === 'file-missing') return []
    throw error
  }
}

/** Replaces the list atomically. Hashes that only the environment gives stay out of the file. @throws ConfigError */
export async function writeRecoveries(dir: string, recoveries: readonly Hash[]): Promise<void> {
  const value = await readConfigValues(dir)
  const { read } = CONFIG_KEYS.recoveries
  const given = read(applyVariables({}, await findVariables(dir)).recoveries ?? [])
  const isOwn = (hash: Hash) => !given.includes(hash) || read(value.recoveries ?? []).includes(hash)
  await writeConfig(dir, { ...value, recoveries: [...new Set(recoveries)].filter(isOwn) })
}
