/** Parsers and checks for the options and arguments that several commands share. */

import { stat } from 'node:fs/promises'
import { isIP } from 'node:net'
import { basename, join } from 'node:path'
import { type Command, InvalidArgumentError, Option } from 'commander'
import { BARE_ID_PROVES_NOTHING, bareIdOf, NETWORK_ID_RULE } from '../base/model/network-id.ts'
import { hasLeftRoot } from '../base/system/credentials.ts'
import { findNodeProcess } from '../base/system/directory-lock.ts'
import { asOwnerOf, closedError } from '../base/system/directory-owner.ts'
import { shellWord } from '../base/util/shell-word.ts'
import { errorCodeOf } from '../base/util/thrown.ts'
import {
  adviseOnNoNode,
  contractPaths,
  explainProject,
  explainWaiting,
  isContractDir,
  peerToMultiaddr,
  refuseHalfMoved,
  refuseLostConfig
} from '../config/index.ts'
import { CliError, EXIT, usageError } from './errors.ts'
import { DEV_NETWORK } from './project/build.ts'
import { isServiceDir, listServiceDirs } from './service/places.ts'
import { readPastedId } from './terminal/pasted.ts'

export interface JsonOption {
  json?: boolean
}

/** Reads a full or a bare id. */
export function readAnyNetworkId(text: string): string {
  const id = readPastedId(text)
  if (id === null) throw new InvalidArgumentError(`A${NETWORK_ID_RULE.slice(1)}.`)
  return id
}

/** Reads the value of a `--network` that is to prove something. */
export function readNetworkId(text: string): string {
  const id = readAnyNetworkId(text)
  if (id === bareIdOf(id)) throw new InvalidArgumentError(`T${BARE_ID_PROVES_NOTHING.slice(1)}.`)
  return id
}

/** Returns a parser of whole numbers. Commander adds the flag's name to the error. */
export function wholeNumber(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = /^\d{1,15}$/.test(text) ? Number(text) : Number.NaN
    if (!(value >= min && value <= max))
      throw new InvalidArgumentError(`It must be a whole number from ${min} to ${max}.`)
    return value
  }
}

export function seconds(text: string): number {
  const value = /^\d{1,6}(\.\d{1,3})?$/.test(text) ? Number(text) : Number.NaN
  if (!(value > 0)) throw new InvalidArgumentError('It must be a number of seconds above 0.')
  return value
}

export const portNumber = wholeNumber(1, 65535)

/** As in hp.cfg, 0 opens no port. */
export const portOrOff = wholeNumber(0, 65535)

export type PortOptions = Partial<Record<'peerport' | 'tcpport' | 'pubport' | 'hpport', number>>

export function addPortOptions(command: Command): Command {
  return command
    .option('--peerport <port>', 'port for peers, libp2p over WebSocket; 0 disables it', portOrOff)
    .option('--tcpport <port>', 'port for peers, libp2p over TCP; 0 disables it', portOrOff)
    .option('--pubport <port>', 'port for users; 0 disables it', portOrOff)
    .option('--hpport <port>', 'port for HotPocket 0.6 clients; 0 disables it', portOrOff)
}

export function interfaceOption(description: string): Option {
  return new Option('--interface <name>', description).choices(['fdlist', 'hotpocket'])
}

/** Parses `port`, `ip:port` or `[ipv6]:port`. A port alone is on the loopback. */
export function listenAddress(text: string): { host: string; port: number } {
  const colon = text.lastIndexOf(':')
  const host = colon < 0 ? '127.0.0.1' : text.slice(0, colon).replace(/^\[(.*)\]$/, '$1')
  if (isIP(host) === 0)
    throw new InvalidArgumentError('It must be a port, or an IP address and a port, as 0.0.0.0:9860.')
  return { host, port: portNumber(text.slice(colon + 1)) }
}

/** Collects the values of a repeatable option. */
export function collect(text: string, previous: string[] | undefined): string[] {
  return [...(previous ?? []), text]
}

/** Refuses a second value, which would silently replace the first. Commander's own error would quote a secret one. */
export function onlyOnce(flag: string): (text: string, previous: string | undefined) => string {
  return (text, previous) => {
    if (previous !== undefined && previous !== text) throw usageError(`${flag} takes one value: give it only once`)
    return text
  }
}

/** Converts any node address that hp.cfg accepts into a multiaddr. */
export function nodeAddress(pasted: string): string {
  const given = pasted.trim()
  const address = given.startsWith('/') ? given : peerToMultiaddr(given)
  if (address !== null) return address
  const examples = '/ip4/10.0.0.2/tcp/22860/ws, or 10.0.0.2:22860'
  throw usageError(
    `"${pasted}" is not a node address: \`hp-p2p id\` on that node prints its addresses, such as ${examples}`
  )
}

const noNodes = new Set<string>()

/** For a path that root has found to be no node. Its owner must not get a node past that look by renaming. */
export function markAsNoNode(path: string): void {
  noNodes.add(path)
}

export const isMarkedAsNoNode = (path: string): boolean => noNodes.has(path)

/** A running node that has lost its hp.cfg counts too, because `status` and `backup` must reach it. */
export async function requireContractDir(dir: string): Promise<void> {
  const isNode = async () => (await isContractDir(dir)) || (await findNodeProcess(dir).catch(() => null)) !== null
  if (noNodes.has(dir) || !(await asOwnerOf(dir, isNode))) throw await explainNoNode(dir)
}

/** Returns the error for a path at which this user finds no node. */
export async function explainNoNode(dir: string): Promise<Error> {
  if ((await stat(contractPaths(dir).config).then(() => null, errorCodeOf)) === 'EACCES') {
    if (!isServiceDir(dir)) return await closedError(dir)
    const remedy = hasLeftRoot()
      ? `${dir} is not accessible to the service account: \`sudo hp-p2p service install ${shellWord(dir)}\` gives it to that account`
      : `${dir} belongs to a service: put \`sudo\` before the command`
    return new CliError(remedy, EXIT.notReachable)
  }
  await refuseHalfMoved(dir)
  const waiting = await explainWaiting(dir)
  if (waiting !== null) return new CliError(`${dir} has not joined yet: ${waiting}`)
  const devNode = join(dir, DEV_NETWORK, 'node1')
  if (await isContractDir(devNode))
    return new CliError(
      `${dir} is a project, not a node: name one of the nodes of \`dev\`, such as ${shellWord(devNode)}`
    )
  const project = await explainProject(dir)
  const moved = listServiceDirs().find((each) => basename(each) === basename(dir))
  if (moved !== undefined && !isServiceDir(dir)) {
    const isRoot = hasLeftRoot() || process.getuid?.() === 0
    const remedy = isRoot ? 'name that path' : 'name that path, and put `sudo` before the command'
    return new CliError(`there is no node in ${dir}, but a service in ${moved}: ${remedy}`)
  }
  await refuseLostConfig(dir)
  return new CliError(project ?? `${dir} is not a node directory (it has no cfg/hp.cfg): ${await adviseOnNoNode(dir)}`)
}
