/**
 * The manifest of a program: its command, its settings, and every file of bin/ with its hash. The hash of the encoded
 * manifest identifies the program, and is what validators approve in a deploy. Manifests come from peers, so decoding
 * accepts only the canonical form, and no path or link that leaves bin/. protocols/deploy.md has the rules.
 */

import { posix } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import {
  bytesToHex,
  CodecError,
  checkAscending,
  checkInteger,
  decodeCanonical,
  HASH_BYTES,
  hexToBytes
} from '../../base/codec/index.ts'
import * as pb from '../../base/codec/pb/join.ts'
import { taggedHash } from '../../base/crypto/index.ts'
import type { Hash } from '../../base/model/index.ts'
import { messageOf } from '../../base/util/thrown.ts'
import { parseSettings, SETTINGS_MAX, toSettings } from '../../config/index.ts'

export const CONTRACT_FILES_MAX = 65_536
export const CONTRACT_BYTES_MAX = 1024 * 1024 * 1024
export const MANIFEST_BYTES_MAX = 16 * 1024 * 1024
/** The most content in one answer to a peer. */
export const PIECE_BYTES = 512 * 1024
export const PATH_BYTES_MAX = 1024
const ARGS_MAX = 256
const MANIFEST_DOMAIN = 'hp-p2p/contract/1'
const NAME = 'contract manifest'

export interface ContractFile {
  /** Relative to the node directory, with slashes: bin/... */
  path: string
  bytes: number
  executable: boolean
  /** BLAKE3 of the content. It is empty for a link. */
  hash: Hash
  /** For a link, the path of the file or folder of this program that it leads to. */
  link?: string
}

/** How a program is started. */
export interface ProgramCommand {
  /** As in hp.cfg: relative to the node directory, or absolute. */
  binary: string
  args: string[]
  /** Texts of the form `key=value`, ascending. Absent if there are none. */
  settings?: string[]
}

/** The contract as one node hands it to another. */
export interface ContractManifest extends ProgramCommand {
  /** Ascending by path. */
  files: ContractFile[]
}

export const byPath = (a: { path: string }, b: { path: string }): number => (a.path < b.path ? -1 : 1)

export const linkEntry = (path: string, link: string): ContractFile => ({
  path,
  bytes: 0,
  executable: false,
  hash: '',
  link
})

/** Names a contract: its command and every file of bin/. Nodes that run the same contract show the same hash. */
export function manifestHash(manifest: ContractManifest): Hash {
  return taggedHash(MANIFEST_DOMAIN, encodeManifest(manifest))
}

export function encodeManifest({ binary, args, files, settings = [] }: ContractManifest): Uint8Array {
  return pb.ContractManifest.encode({
    binary,
    binargs: args,
    files: files.map(({ link = '', ...file }) => ({
      ...file,
      link,
      hash: hexToBytes(file.hash, link === '' ? HASH_BYTES : 0)
    })),
    settings
  })
}

/** Decodes a manifest, and rejects any file or link that would lie or lead outside bin/. @throws CodecError */
export function decodeManifest(bytes: Uint8Array): ContractManifest {
  const limits = { files: CONTRACT_FILES_MAX, binargs: ARGS_MAX, settings: SETTINGS_MAX }
  const message = decodeCanonical(pb.ContractManifest, bytes, { maxBytes: MANIFEST_BYTES_MAX, name: NAME, limits })
  const files = message.files.map(decodeFile)
  checkAscending(
    files.map(({ path }) => path),
    NAME
  )
  if (files.reduce((sum, { bytes: size }) => sum + size, 0) > CONTRACT_BYTES_MAX) {
    throw new CodecError('too-large', `${NAME}: more than ${CONTRACT_BYTES_MAX} bytes of files`)
  }
  checkTree(files)
  const settings = checkSettings(message.settings)
  return { binary: message.binary, args: message.binargs, files, ...(settings.length > 0 && { settings }) }
}

function decodeFile({ path, bytes, executable, hash, link }: pb.ContractFile): ContractFile {
  checkPath(path)
  checkInteger(bytes, 0, CONTRACT_BYTES_MAX, `${NAME}: size of ${path}`)
  if (link === '') return { path, bytes, executable, hash: bytesToHex(hash, HASH_BYTES, `${NAME}: hash of ${path}`) }
  checkPath(link)
  if (bytes > 0 || executable || hash.length > 0)
    throw new CodecError('malformed', `${NAME}: ${path} is both a file and a link`)
  return linkEntry(path, link)
}

/** Nothing may lie below a link, and no link may lead to another, so that a path always means what it spells. */
function checkTree(files: ContractFile[]): void {
  const paths = files.map(({ path }) => path)
  const plain = new Set(files.flatMap(({ path, link }) => (link === undefined ? [path] : [])))
  for (const { path, link } of files) {
    if (hasBelow(paths, path)) throw new CodecError('malformed', `${NAME}: ${path} is also a folder`)
    if (link !== undefined && !plain.has(link) && !hasBelow(paths, link))
      throw new CodecError('malformed', `${NAME}: the link ${path} leads to no file or folder of the program`)
  }
}

/** True if any of the ascending paths lies below `folder`. */
export function hasBelow(paths: readonly string[], folder: string): boolean {
  const prefix = `${folder}/`
  let low = 0
  let high = paths.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((paths[middle] as string) < prefix) low = middle + 1
    else high = middle
  }
  return paths[low]?.startsWith(prefix) === true
}

/** Accepts only known settings in their canonical form. @throws CodecError */
export function checkSettings(settings: string[]): string[] {
  try {
    if (isDeepStrictEqual(toSettings(parseSettings(settings)), settings)) return settings
  } catch (error) {
    throw new CodecError('out-of-range', `the program's settings: ${messageOf(error)}`)
  }
  throw new CodecError('not-canonical', "the program's settings are not in their canonical form")
}

export function isProgramPath(path: string): boolean {
  const parts = path.split('/')
  return (
    Buffer.byteLength(path) <= PATH_BYTES_MAX &&
    parts[0] === 'bin' &&
    parts.length > 1 &&
    parts.every((part) => part !== '' && part !== '.' && part !== '..') &&
    !/[\0\\]/.test(path)
  )
}

/** @throws CodecError */
export function checkPath(path: string): void {
  if (!isProgramPath(path))
    throw new CodecError('out-of-range', `${NAME}: ${JSON.stringify(path.slice(0, 100))} is not a path in bin/`)
}

/** The relative target with which a link is written to a disk. */
export function targetOf(path: string, link: string): string {
  return posix.relative(posix.dirname(`/${path}`), `/${link}`) || '.'
}
