/**
 * The names of nodes. Those that an operator gives with `peers name` are stored in hp.cfg, and may stand for a key in a
 * command. The name that a peer announces is only a claim: it is shown beside its key, and only `ping` resolves it.
 */

import { InvalidArgumentError, Option } from 'commander'
import type { PublicKey } from '../../base/model/index.ts'
import { messageOf } from '../../base/util/thrown.ts'
import {
  ConfigError,
  findVariables,
  readConfigValues,
  readNodeNames,
  variableOf,
  writeConfig
} from '../../config/index.ts'
import { type NodeNames, nameKey, namesKey } from '../../config/names.ts'
import { WrongValue } from '../../config/specs.ts'
import { listClaims } from '../../operator/admin-api/claimed-names.ts'
import { adminRequest, type PeerRow } from '../../operator/admin-api/index.ts'
import { CliError } from '../errors.ts'
import { printNote } from '../terminal/output.ts'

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

/** A command's own answer matters more than the names in it. */
export const loadPeers = (dir: string): Promise<PeerRow[]> => adminRequest(dir, '/v1/peers').catch(() => [])

/** Names to print beside keys: the operator's, and otherwise the peers' claims, marked as such. */
export async function loadShownNames(dir: string): Promise<NodeNames> {
  const names = await loadNames(dir)
  return { ...listClaims(await loadPeers(dir), names, (name) => `calls itself ${name}`), ...names }
}

export const nameOption = (): Option =>
  new Option('--name <name>', `what peers call this node; "" for none (default: the host's short name)`).argParser(
    (text) => {
      try {
        return nameKey.read(text)
      } catch (error) {
        throw new InvalidArgumentError(`It ${messageOf(error)}.`)
      }
    }
  )

export const describeOwnName = (name: string | undefined): string =>
  `${name === undefined ? 'none' : `${name}, which peers see`} ("name" in cfg/hp.cfg changes it)`

/** Returns the whole key, followed by its name if it has one. */
export function withName(key: PublicKey, names: NodeNames): string {
  const name = names[key]
  return name === undefined ? key : `${key} (${name})`
}

/** Returns the key that has this name. Any other word stays as it is. */
export async function resolveName(dir: string, peer: string): Promise<string> {
  return Object.entries(await loadNames(dir)).find(([, name]) => name === peer)?.[0] ?? peer
}

/** Also resolves a claimed name. Any peer can claim any name, so this is only for commands that change nothing. */
export async function resolveClaim(dir: string, peer: string): Promise<string> {
  const claims = listClaims(await loadPeers(dir), await loadNames(dir))
  const keys = Object.keys(claims).filter((key) => claims[key] === peer)
  if (keys.length > 1)
    throw new CliError(`several peers call themselves ${peer}: give the key that \`hp-p2p peers\` shows`)
  return keys[0] ?? (await resolveName(dir, peer))
}

/** @param name undefined removes the key's name */
export async function saveName(dir: string, key: PublicKey, name: string | undefined): Promise<void> {
  if (variableOf('names') in (await findVariables(dir)))
    throw new CliError(`the names come from ${variableOf('names')}, which overrides hp.cfg: change them there`)
  const keys = await readConfigValues(dir)
  try {
    const { [key]: _, ...others } = namesKey.read(keys.names ?? {})
    await writeConfig(dir, { ...keys, names: name === undefined ? others : namesKey.read({ ...others, [key]: name }) })
  } catch (error) {
    throw error instanceof WrongValue ? new CliError(`names ${error.message}`) : error
  }
}
