import { open, readdir, realpath, stat } from 'node:fs/promises'
import { basename, isAbsolute, join, relative, sep } from 'node:path'
import { exists, readPieces, readRange, withOpen } from '../../base/files.js'
import {
  bytesToHex,
  CodecError,
  checkAscending,
  checkInteger,
  decodeCanonical,
  HASH_BYTES,
  hexToBytes
} from '../../codec/index.js'
import * as pb from '../../codec/pb/join.js'
import { contractPaths, findOriginalRoot, type NodeConfig } from '../../config/index.js'
import { createHasher, taggedHash } from '../../crypto/index.js'
import type { Hash } from '../../model/index.js'
import { NodeError } from '../errors.js'

/** The limits on handing bin/ to a new node: file count, total bytes, and bytes per response. */
export const CONTRACT_FILES_MAX = 4096
export const CONTRACT_BYTES_MAX = 1024 * 1024 * 1024
export const PIECE_BYTES = 512 * 1024
export const MANIFEST_BYTES_MAX = 2 * 1024 * 1024
const PATH_BYTES_MAX = 1024
const ARGS_MAX = 256
const MANIFEST_DOMAIN = 'hp-p2p/contract/1'

export interface ContractFile {
  /** Relative to the contract directory, with slashes: bin/... */
  path: string
  bytes: number
  executable: boolean
  /** BLAKE3 of the content. */
  hash: Hash
}

/** The contract as one node hands it to another. */
export interface ContractManifest {
  /** As in hp.cfg: relative to the contract directory, or absolute. */
  binary: string
  args: string[]
  /** Ascending by path. */
  files: ContractFile[]
}

/** Names a contract: its command and every file of bin/. Nodes that run the same contract show the same hash. */
export function manifestHash(manifest: ContractManifest): Hash {
  return taggedHash(MANIFEST_DOMAIN, encodeManifest(manifest))
}

export function encodeManifest({ binary, args, files }: ContractManifest): Uint8Array {
  return pb.ContractManifest.encode({
    binary,
    binargs: args,
    files: files.map((file) => ({ ...file, hash: hexToBytes(file.hash, HASH_BYTES) }))
  })
}

/** Decodes a manifest, and rejects paths outside bin/. @throws CodecError */
export function decodeManifest(bytes: Uint8Array): ContractManifest {
  const name = 'contract manifest'
  const limits = { files: CONTRACT_FILES_MAX, binargs: ARGS_MAX }
  const message = decodeCanonical(pb.ContractManifest, bytes, { maxBytes: MANIFEST_BYTES_MAX, name, limits })
  const files = message.files.map(({ path, bytes: size, executable, hash }) => {
    checkPath(path)
    checkInteger(size, 0, CONTRACT_BYTES_MAX, `${name}: size of ${path}`)
    return { path, bytes: size, executable, hash: bytesToHex(hash, HASH_BYTES, `${name}: hash of ${path}`) }
  })
  checkAscending(
    files.map(({ path }) => path),
    name
  )
  if (files.reduce((sum, { bytes: size }) => sum + size, 0) > CONTRACT_BYTES_MAX) {
    throw new CodecError('too-large', `${name}: more than ${CONTRACT_BYTES_MAX} bytes of files`)
  }
  return { binary: message.binary, args: message.binargs, files }
}

function checkPath(path: string): void {
  const parts = path.split('/')
  const isWrong =
    Buffer.byteLength(path) > PATH_BYTES_MAX ||
    parts[0] !== 'bin' ||
    parts.length < 2 ||
    parts.some((part) => part === '' || part === '.' || part === '..') ||
    path.includes('\0') ||
    path.includes('\\')
  if (isWrong) {
    throw new CodecError('out-of-range', `contract manifest: ${JSON.stringify(path.slice(0, 100))} is no path in bin/`)
  }
}

/**
 * Resolves a path, and returns null if it leads outside the contract directory or into the node's private files. A link
 * may pass through a directory that the contract can write to.
 */
async function findShown(dir: string, secrets: string[], path: string): Promise<string | null> {
  const { cfg, hist, log } = contractPaths(dir)
  const secret = [cfg, hist, log, ...secrets]
  const real = (place: string) => realpath(place).catch(() => null)
  const [target, root, ...hidden] = await Promise.all([path, dir, ...secret].map(real))
  if (target == null || root == null || !target.startsWith(root + sep)) return null
  return hidden.some((place) => place !== null && `${target}${sep}`.startsWith(place + sep)) ? null : target
}

const secretsOf = ({ users }: NodeConfig): string[] => (users.tls === null ? [] : [users.tls.keyPath])

/** Describes the original program, which hp.cfg names. @throws NodeError when there is too much of it */
export async function readManifest(config: NodeConfig): Promise<ContractManifest> {
  return { ...commandOf(config), files: await describeFiles(await findOriginalRoot(config.dir), secretsOf(config)) }
}

/**
 * Lists the files in bin/. Links are followed only within the contract directory, and never into the node's private
 * files.
 *
 * @throws NodeError when there is too much of it
 */
export async function describeFiles(root: string, secrets: string[] = []): Promise<ContractFile[]> {
  const { dir, bin } = contractPaths(root)
  const files: ContractFile[] = []
  let total = 0
  for (const path of await listFiles(bin)) {
    const target = await findShown(dir, secrets, path)
    if (target === null) continue
    const found = await stat(target)
    if (!found.isFile()) continue
    total += found.size
    if (files.length >= CONTRACT_FILES_MAX || total > CONTRACT_BYTES_MAX) {
      throw new NodeError(
        `bin/ has more than ${CONTRACT_FILES_MAX} files or ${CONTRACT_BYTES_MAX} bytes: it is not handed to new nodes`
      )
    }
    const name = relative(dir, path).split(sep).join('/')
    const hash = await hashFile(target)
    files.push({ path: name, bytes: found.size, executable: (found.mode & 0o111) !== 0, hash })
  }
  return files.sort((a, b) => (a.path < b.path ? -1 : 1))
}

/** The original command, as hp.cfg would name it on another machine. */
export function commandOf(config: NodeConfig): Pick<ContractManifest, 'binary' | 'args'> {
  const { dir } = contractPaths(config.dir)
  const { binary, args } = config.contract
  const inside = relative(dir, binary)
  const isInside = !inside.startsWith('..') && !isAbsolute(inside)
  return { binary: isInside ? inside.split(sep).join('/') : binary, args }
}

async function listFiles(folder: string): Promise<string[]> {
  const found: string[] = []
  const entries = await readdir(folder, { withFileTypes: true }).catch(() => [])
  for (const entry of entries) {
    const path = join(folder, entry.name)
    if (entry.isDirectory()) found.push(...(await listFiles(path)))
    else if (entry.isFile() || entry.isSymbolicLink()) found.push(path)
    if (found.length > CONTRACT_FILES_MAX) break
  }
  return found
}

async function hashFile(path: string): Promise<Hash> {
  return await withOpen(open(path, 'r'), async (file) => {
    const hasher = createHasher()
    for await (const piece of readPieces(file, (await file.stat()).size, PIECE_BYTES)) hasher.update(piece)
    return hasher.digest().toString('hex')
  })
}

/** One piece of a file of the manifest. @throws NodeError when there is no such file */
export async function readPiece(config: NodeConfig, path: string, offset: number): Promise<Uint8Array> {
  return await readPieceBelow(await findOriginalRoot(config.dir), path, offset, secretsOf(config))
}

/** Like `readPiece`, for the bin/ of any folder. */
export async function readPieceBelow(
  root: string,
  path: string,
  offset: number,
  secrets: string[] = []
): Promise<Uint8Array> {
  checkPath(path)
  const target = await findShown(root, secrets, join(root, path))
  // Opening a named pipe would otherwise block until it has a writer.
  if (target === null || !(await stat(target)).isFile()) throw new NodeError(`there is no file ${path}`)
  return await withOpen(open(target, 'r'), (file) => readRange(file, offset, PIECE_BYTES))
}

/** Falls back to a lookup on PATH, with a warning, if the contract's program is missing on this machine. */
export async function chooseCommand({ binary }: ContractManifest): Promise<{ command: string; warnings: string[] }> {
  if (!isAbsolute(binary) || (await exists(binary))) return { command: binary, warnings: [] }
  const command = basename(binary)
  const warning = `the contract's program ${binary} is not on this machine: ${command} is looked up on PATH instead`
  return { command, warnings: [warning] }
}
