/**
 * Reads a program's manifest and files for the peers that request them. Peers choose the paths, so this file is what
 * keeps them from reading anything else: each path is resolved through its links, and refused if it lies outside the
 * program's root or among the node's private files. For the original program, which is whatever the operator put into
 * bin/, likely secrets are refused too, and so is a file that holds a node's secret key.
 */

import fs from 'node:fs'
import { realpath } from 'node:fs/promises'
import { isAbsolute, join, relative, sep } from 'node:path'
import { NodeError } from '../../base/util/node-error.ts'
import { contractPaths, findOriginalRoot, type NodeConfig } from '../../config/index.ts'
import { readPart } from './files.ts'
import { hasSecretName, isLeftOut, readIncluded } from './left-out.ts'
import { listProgram } from './listing.ts'
import { type ContractManifest, checkPath, PIECE_BYTES, type ProgramCommand } from './manifest.ts'
import { findSecretKey, HOLDS_NODE_KEY, isNodeKey } from './secret-keys.ts'

type PublishCheck = (real: string) => string | null

/** A link may pass through a folder that the contract can write to, so only real paths are judged. */
async function createPublishCheck(dir: string, secrets: string[]): Promise<PublishCheck> {
  const { cfg, hist, log } = contractPaths(dir)
  const resolve = (place: string) => realpath(place).catch(() => null)
  const [root, ...hidden] = await Promise.all([dir, cfg, hist, log, ...secrets].map(resolve))
  return (real) => {
    if (root == null || !real.startsWith(root + sep)) return 'is outside the node directory'
    const isPrivate = hidden.some((place) => place !== null && `${real}${sep}`.startsWith(place + sep))
    return isPrivate ? "is among the node's private files" : null
  }
}

/** Returns the root of the original program, and a check that also withholds likely secrets and the TLS key. */
async function openOriginal(config: NodeConfig) {
  const root = await findOriginalRoot(config.dir)
  const checkPrivate = await createPublishCheck(root, config.users.tls === null ? [] : [config.users.tls.keyPath])
  const realRoot = await realpath(root).catch(() => root)
  const included = await readIncluded(contractPaths(root).bin)
  const checkSecret = (path: string) => (hasSecretName(path) || isLeftOut(path, included) ? 'may hold secrets' : null)
  const checkPublishable: PublishCheck = (real) => checkPrivate(real) ?? checkSecret(relative(realRoot, real))
  const checkContent = async (real: string) =>
    isNodeKey(await findSecretKey(real, [config.keys.secretKey])) ? `${HOLDS_NODE_KEY}: take that out` : null
  return { root, included, checkPublishable, checkContent }
}

/**
 * Describes the original program, which hp.cfg names.
 *
 * @param onWithheld is called for each entry of bin/ that peers do not get
 * @throws NodeError when there is too much of it
 */
export async function readManifest(
  config: NodeConfig,
  onWithheld: (words: string) => void = () => {}
): Promise<ContractManifest> {
  const command = commandOf(config)
  const { files } = await listOriginal(config, onWithheld, false)
  // Each node looks a bare name up on its own PATH. Where it lies on this machine means nothing to the others.
  return { ...command, binary: config.contract.nameOnPath ?? command.binary, files }
}

/** Reports and throws as `readManifest` does, without hashing any content. */
export async function checkOriginal(config: NodeConfig, onWithheld: (words: string) => void): Promise<void> {
  await listOriginal(config, onWithheld, true)
}

async function listOriginal(config: NodeConfig, onProblem: (words: string) => void, skipsContent: boolean) {
  const { root, checkPublishable, checkContent } = await openOriginal(config)
  const listing = await listProgram(contractPaths(root).bin, {
    checkPublishable,
    checkContent,
    onProblem,
    skipsContent
  })
  for (const path of listing.leftOut) onProblem(`${path} is hidden, or not a regular file`)
  return listing
}

/** The original command, with a file of the node's directory named by its relative path. */
export function commandOf(config: NodeConfig): ProgramCommand {
  const { dir } = contractPaths(config.dir)
  const { binary, args, settings } = config.contract
  const inside = relative(dir, binary)
  const isInside = !inside.startsWith('..') && !isAbsolute(inside)
  return { binary: isInside ? inside.split(sep).join('/') : binary, args, ...(settings && { settings }) }
}

/** Reads from files of the original program, as `readPieceBelow` does. */
export async function readPiece(config: NodeConfig, paths: string[], offset: number): Promise<Uint8Array> {
  const { root, included, checkPublishable, checkContent } = await openOriginal(config)
  // A hidden name may be a link to a file whose own name tells nothing.
  const hidden = paths.find((path) => isLeftOut(path, included))
  if (hidden !== undefined) throw new NodeError(`there is no file ${hidden}`)
  return await readJoined(root, paths, offset, checkPublishable, checkContent)
}

/**
 * Reads the files one after another, each from `offset`, until a piece is full.
 *
 * @throws NodeError when there is no such file
 */
export async function readPieceBelow(root: string, paths: string[], offset: number): Promise<Uint8Array> {
  return await readJoined(root, paths, offset, await createPublishCheck(root, []))
}

async function readJoined(
  root: string,
  paths: string[],
  offset: number,
  checkPublishable: PublishCheck,
  checkContent?: (real: string) => Promise<string | null>
): Promise<Uint8Array> {
  const parts: Buffer[] = []
  let room = PIECE_BYTES
  for (const path of paths) {
    checkPath(path)
    const real = await realpath(join(root, path)).catch(() => null)
    const found = real === null || checkPublishable(real) !== null ? null : fs.statSync(real)
    // Opening a named pipe would otherwise block until it has a writer.
    if (real === null || found?.isFile() !== true || (await checkContent?.(real)))
      throw new NodeError(`there is no file ${path}`)
    const length = Math.min(room, found.size - offset)
    if (length <= 0) continue
    parts.push(await readPart(real, offset, length))
    room -= length
  }
  return Buffer.concat(parts)
}
