/**
 * Lets a contract that was written for HotPocket 0.6 run unchanged, by following the conventions of hpdevkit,
 * HotPocket's tool for local networks. Its contract folder becomes the initial state. In that folder, hp.cfg.override
 * holds settings, and disparate/N holds the private files of node N. Environment variables choose the number of nodes
 * and their ports.
 */

import { randomUUID } from 'node:crypto'
import { existsSync } from 'node:fs'
import { cp, readdir, readFile, realpath, stat } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { statOrNull } from '../../base/util/files.ts'
import { decodeSavedText, NOT_UTF8 } from '../../base/util/saved-text.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { contractPaths, DEFAULT_HP_PORT, parseConfigText } from '../../config/index.ts'
import { listFilesBelow } from '../../governance/programs/secret-keys.ts'
import { CliError, usageError } from '../errors.ts'
import { wholeNumber } from '../options.ts'
import { nameOfFile } from '../project/contract-json.ts'
import { refuseSecretKeys } from '../project/node-keys.ts'
import { printable } from '../terminal/output.ts'
import type { Contract } from './contract.ts'
import { type DefaultMode, type Override, translateOverride } from './override.ts'
import { NODES_MAX, type PortPlan } from './ports.ts'

const OVERRIDE = 'hp.cfg.override'
const DISPARATE = 'disparate'
/** A node's private files lie in its node directory, where these names are the node's. */
const TAKEN_NAMES = ['bin', 'cfg', 'hist', 'log', 'state', 'patch.cfg']
const COPY = { recursive: true, verbatimSymlinks: true }

/** The program, state and settings with which the nodes of a new network start. */
export interface Seed extends Omit<Contract, 'install' | 'installProgram' | 'installState' | 'files'> {
  install(dir: string, index: number): Promise<void>
}

/** Reads a whole number from one of hpdevkit's environment variables. */
export function devkitNumber(name: string, max: number): number | undefined {
  const text = process.env[name]?.trim() ?? ''
  try {
    return text === '' ? undefined : wholeNumber(1, max)(text)
  } catch (error) {
    throw usageError(`${name} is ${JSON.stringify(text)}. ${messageOf(error)}`)
  }
}

/** With a base port, the ports for peers follow those for users, so that one option moves the whole network. */
export function devkitPorts(basePort?: number, nodes = devkitNumber('HP_CLUSTER_SIZE', NODES_MAX) ?? 3): PortPlan {
  if (basePort !== undefined) return { nodes, basePort, peerBasePort: basePort + nodes }
  return {
    nodes,
    basePort: devkitNumber('HP_USER_PORT_BEGIN', 65_535) ?? DEFAULT_HP_PORT,
    peerBasePort: devkitNumber('HP_PEER_PORT_BEGIN', 65_535) ?? 22_861
  }
}

/** True for a folder that can only be meant for HotPocket. */
export function isDevkitFolder(named: string): boolean {
  return existsSync(join(named, OVERRIDE)) && !existsSync(join(named, 'contract.json'))
}

/** Reads a folder as `hpdevkit deploy` does. The folder becomes the initial state, apart from its override and `disparate/`. */
export async function readDevkitFolder(
  named: string,
  networkDir: string,
  { contractId = randomUUID(), mode = 'public' }: { contractId?: string | undefined; mode?: DefaultMode } = {}
): Promise<Seed> {
  if ((await statOrNull(named))?.isDirectory() !== true) {
    throw new CliError(`${named} is not a folder: name the one with the built contract, such as dist/`)
  }
  const folder = await realpath(named)
  if (join(await realpath(networkDir).catch(() => resolve(networkDir)), '/').startsWith(join(folder, '/'))) {
    throw new CliError(`${networkDir} is inside ${folder}, which becomes the state: choose a directory outside`)
  }
  const { keys, notes } = await readOverride(folder, mode)
  const { binary, binargs } = keys as Pick<Seed, 'binary' | 'binargs'>
  checkScript(folder, binary, binargs)
  const leftOut = [OVERRIDE, DISPARATE].map((name) => join(folder, name))
  const isShared = (place: string) => !leftOut.some((own) => `${place}/`.startsWith(`${own}/`))
  await refuseSecretKeys((await listFilesBelow(folder)).filter(isShared))
  return {
    name: nameOfFile(resolve(named)),
    description: folder,
    binary,
    binargs,
    keys: { contractid: contractId, ...keys },
    sample: ['hello'],
    note: notes.map((note) => `${OVERRIDE}: ${printable(note)}`).join('\n') || null,
    install: async (dir, index) => {
      try {
        await cp(folder, contractPaths(dir).state, { ...COPY, filter: (path) => !leftOut.includes(path) })
        await installPrivateFiles(join(folder, DISPARATE, String(index + 1)), dir)
      } catch (error) {
        throw new CliError(`${folder} cannot be deployed: ${printable(messageOf(error))}`)
      }
    }
  }
}

async function readOverride(folder: string, mode: DefaultMode): Promise<Override> {
  const path = join(folder, OVERRIDE)
  if (!existsSync(path)) return translateOverride({}, mode)
  try {
    if (!(await stat(path)).isFile()) throw new Error('it is not a file')
    const text = decodeSavedText(await readFile(path))
    if (text === null) throw new Error(`it ${NOT_UTF8}`)
    return translateOverride(parseConfigText(text), mode)
  } catch (error) {
    throw new CliError(`${path}: ${printable(messageOf(error).replace(/^hp\.cfg:? ?|: \{ "hotpocket".*/g, ''))}`)
  }
}

/** A project's dist/ holds the override even before its first build. Every ledger would then fail in the same way. */
function checkScript(folder: string, binary: string, [script = '']: string | string[]): void {
  if (!/(^|\/)node$/.test(binary) || !/^\w.*\.[cm]?js$/.test(script) || existsSync(join(folder, script))) return
  const remedy = `build the contract, name the folder of the build, or set contract.bin_path and bin_args in ${OVERRIDE}`
  throw new CliError(`${folder} has no ${printable(script)}: ${remedy}`)
}

async function installPrivateFiles(from: string, dir: string): Promise<void> {
  for (const name of existsSync(from) ? await readdir(from) : []) {
    if (TAKEN_NAMES.includes(name)) throw new Error(`the node needs the name of ${join(from, name)} itself: rename it`)
    await cp(join(from, name), join(dir, name), COPY)
  }
}
