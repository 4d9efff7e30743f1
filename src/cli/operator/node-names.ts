/**
 * The nicknames that an operator gives to public keys with `peers name`. They are stored in hp.cfg, and are local to
 * that node.
 */

import type { PublicKey } from '../../base/model/index.js'
import { writeConfig } from '../../engine/config/create.js'
import { ConfigError, readNodeNames, variableOf } from '../../engine/config/index.js'
import { type NodeNames, namesKey } from '../../engine/config/names.js'
import { parseConfigText, readConfigText } from '../../engine/config/read.js'
import { WrongValue } from '../../engine/config/specs.js'
import { findVariables } from '../../engine/config/variables.js'
import { CliError } from '../errors.js'
import { printNote } from '../terminal/output.js'

const readKeys = async (dir: string) => parseConfigText((await readConfigText(dir)).text)

/** A mistake in hp.cfg must not hide a running node from its operator. */
export async function loadNames(dir: string): Promise<NodeNames> {
  try {
    return await readNodeNames(dir)
  } catch (error) {
    if (error instanceof WrongValue) printNote(`hp.cfg: names ${error.message}`)
    else if (!(error instanceof ConfigError)) throw error
    return {}
  }
}

/** Returns the whole key, followed by its name if it has one. */
export function withName(key: PublicKey, names: NodeNames): string {
  const name = names[key]
  return name === undefined ? key : `${key} (${name})`
}

/** Returns the key that has this name. Any other word stays as it is. */
export async function resolveName(dir: string, peer: string): Promise<string> {
  return Object.entries(await loadNames(dir)).find(([, name]) => name === peer)?.[0] ?? peer
}

/** @param name undefined removes the key's name */
export async function saveName(dir: string, key: PublicKey, name: string | undefined): Promise<void> {
  if (variableOf('names') in (await findVariables(dir)))
    throw new CliError(`the names come from ${variableOf('names')}, which overrides hp.cfg: change them there`)
  const keys = await readKeys(dir)
  try {
    const { [key]: _, ...others } = namesKey.read(keys.names ?? {})
    await writeConfig(dir, { ...keys, names: name === undefined ? others : namesKey.read({ ...others, [key]: name }) })
  } catch (error) {
    throw error instanceof WrongValue ? new CliError(`names ${error.message}`) : error
  }
}
