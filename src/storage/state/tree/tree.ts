/**
 * The Merkle tree of a state in memory, and its canonical encoding (protocols/state.md). A file is hashed in blocks of
 * 64 KiB. A directory is encoded as a "listing" of its entries with their hashes, and is hashed like a file. The root,
 * on which validators agree, is derived from the top listing.
 *
 * Nodes are immutable, so successive states share their unchanged subtrees, and comparisons can skip those.
 */

import { taggedHash, toHex } from '../../../base/crypto/index.ts'
import type { Hash } from '../../../base/model/index.ts'
import { orElse } from '../../../base/util/thrown.ts'
import { StateError } from '../disk/errors.ts'
import { BLOCK_BYTES, LINK_BYTES_MAX, LIST_FANOUT, NAME_BYTES_MAX } from '../disk/limits.ts'
import { BlockHashes, HASH_BYTES } from './block-hashes.ts'
import { NameMap } from './name-map.ts'

/** A regular file. */
export interface FileNode {
  readonly kind: 'file'
  readonly executable: boolean
  /** Bytes. */
  readonly size: number
  /** Content hash of the file's bytes. */
  readonly hash: Hash
  /** Hashes of the blocks; none for a file of at most one block (`hash` is the block's). */
  readonly blocks: BlockHashes
}

export interface DirNode {
  readonly kind: 'dir'
  /** By name, in the order of the names' UTF-8 bytes. */
  readonly children: NameMap<TreeNode>
  /** Bytes of the listing. */
  readonly size: number
  /** Content hash of the listing. */
  readonly hash: Hash
  /** Hashes of the listing's blocks, as those of a file. */
  readonly blocks: BlockHashes
}

export interface LinkNode {
  readonly kind: 'link'
  readonly target: string
}

export type TreeNode = FileNode | DirNode | LinkNode

/** An entry of a listing as it is written: a directory or file is named by its size and hash. */
export type ListingEntry =
  | { name: string; kind: 'file'; executable: boolean; size: number; hash: Hash }
  | { name: string; kind: 'dir'; size: number; hash: Hash }
  | { name: string; kind: 'link'; target: string }

export { HASH_BYTES }

const KIND_FILE = 0
const KIND_EXECUTABLE = 1
const KIND_DIR = 2
const KIND_LINK = 3
const ROOT_DOMAIN = 'hp-p2p/state-root/1'
export const NO_BLOCKS = BlockHashes.NONE
/** The size of the root's preimage, which is the size and the content hash of the top listing. */
export const ROOT_CHUNK_BYTES = 8 + HASH_BYTES

export const EMPTY_DIR: DirNode = {
  kind: 'dir',
  children: NameMap.EMPTY,
  size: 0,
  hash: NO_BLOCKS.hash,
  blocks: NO_BLOCKS
}
/** Each ledger asks for the root of the same tree several times. */
const roots = new WeakMap<object, Hash>()
/** Root of a state without any entry. */
export const EMPTY_ROOT: Hash = rootOf(EMPTY_DIR)

/** The root that names a state, from the top directory. */
export function rootOf(dir: Pick<DirNode, 'size' | 'hash'>): Hash {
  return roots.getOrInsertComputed(dir, () => taggedHash(ROOT_DOMAIN, encodeRootChunk(dir)))
}

export function encodeRootChunk(dir: { size: number; hash: Hash }): Buffer {
  const bytes = Buffer.alloc(ROOT_CHUNK_BYTES)
  bytes.writeBigUInt64BE(BigInt(dir.size), 0)
  bytes.write(dir.hash, 8, 'hex')
  return bytes
}

/** Returns the size and content hash of the top listing, or undefined if `bytes` do not hash to `root`. */
export function decodeRootChunk(root: Hash, bytes: Uint8Array): { size: number; hash: Hash } | undefined {
  if (bytes.length !== ROOT_CHUNK_BYTES || taggedHash(ROOT_DOMAIN, bytes) !== root) return undefined
  const view = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  return { size: Number(view.readBigUInt64BE(0)), hash: view.toString('hex', 8) }
}

/** Returns the root that a root chunk hashes to, or undefined if the bytes have the wrong length. */
export function rootOfChunk(bytes: Uint8Array): Hash | undefined {
  return bytes.length === ROOT_CHUNK_BYTES ? taggedHash(ROOT_DOMAIN, bytes) : undefined
}

/** Blocks of content of `size` bytes. */
export function blockCount(size: number): number {
  return Math.ceil(size / BLOCK_BYTES)
}

/** Bytes of block `index` of content of `size` bytes. */
export function blockLength(size: number, index: number): number {
  return Math.min(BLOCK_BYTES, size - index * BLOCK_BYTES)
}

/** Levels of list nodes above the blocks: 0 for content of at most one block. */
export function listDepth(size: number): number {
  let depth = 0
  for (let count = blockCount(size); count > 1; count = Math.ceil(count / LIST_FANOUT)) depth++
  return depth
}

/** Hash of block `index` of a file. */
export function blockHash(file: FileNode, index: number): Hash {
  return file.blocks.count === 0 ? file.hash : file.blocks.at(index)
}

/** True when the file holds that block in its place. */
export function hasBlock(found: FileNode | undefined, index: number, hash: Hash): boolean {
  return found !== undefined && index < blockCount(found.size) && blockHash(found, index) === hash
}

/** Returns the hashes of all blocks, even for a node of one block, which stores no list. */
export function blocksOf({ size, hash, blocks }: FileNode | DirNode): BlockHashes {
  return blockCount(size) === 1 ? BlockHashes.of(Buffer.from(hash, 'hex')) : blocks
}

/** Returns the hash fields of a node. Content of one block needs no list, because its hash is that of the block. */
export function keepBlocks(blocks: BlockHashes): Pick<FileNode, 'hash' | 'blocks'> {
  return { hash: blocks.hash, blocks: blocks.count > 1 ? blocks : NO_BLOCKS }
}

/** A file node from the hashes of its blocks. */
export function makeFile(executable: boolean, size: number, blocks: BlockHashes | Uint8Array): FileNode {
  if (blocks instanceof BlockHashes) return { kind: 'file', executable, size, ...keepBlocks(blocks) }
  if (blockCount(size) !== 1) return makeFile(executable, size, BlockHashes.of(blocks))
  // Most files have one block, and a scan may meet a million of them.
  return { kind: 'file', executable, size, hash: toHex(blocks), blocks: NO_BLOCKS }
}

/** Bytes of an entry in a listing. */
function entryBytes(name: string, node: TreeNode): number {
  return 2 + Buffer.byteLength(name) + (node.kind === 'link' ? 2 + Buffer.byteLength(node.target) : 8 + HASH_BYTES)
}

function kindOf(node: TreeNode): number {
  if (node.kind === 'dir') return KIND_DIR
  if (node.kind === 'link') return KIND_LINK
  return node.executable ? KIND_EXECUTABLE : KIND_FILE
}

/** The listing of a directory, or a part of it: entries one after another in the order of their names. */
export function encodeListing(children: Iterable<readonly [string, TreeNode]>): Buffer {
  let size = 0
  for (const [name, node] of children) size += entryBytes(name, node)
  const bytes = Buffer.allocUnsafe(size)
  let at = 0
  for (const [name, node] of children) {
    bytes[at] = kindOf(node)
    const nameBytes = bytes.write(name, at + 2)
    bytes[at + 1] = nameBytes
    at += 2 + nameBytes
    if (node.kind === 'link') {
      const targetBytes = bytes.write(node.target, at + 2)
      bytes.writeUInt16BE(targetBytes, at)
      at += 2 + targetBytes
    } else {
      bytes.writeUInt32BE(Math.floor(node.size / 2 ** 32), at)
      bytes.writeUInt32BE(node.size >>> 0, at + 4)
      bytes.write(node.hash, at + 8, 'hex')
      at += 8 + HASH_BYTES
    }
  }
  return bytes
}

/**
 * Decodes and checks the listing of a directory `depth` levels below the top. Kinds must be known, names valid and
 * strictly ascending, and sizes safe integers. Symlinks must stay inside the tree.
 *
 * @throws StateError 'bad-chunk' for an invalid listing, or 'limit' beyond `entriesMax`, because entries take far more
 * memory than their encoding
 */
export function decodeListing(
  listing: Uint8Array,
  depth: number,
  entriesMax = Number.POSITIVE_INFINITY
): ListingEntry[] {
  const bytes = Buffer.from(listing.buffer, listing.byteOffset, listing.length)
  const entries: ListingEntry[] = []
  let at = 0
  let last: Buffer | undefined
  const take = (count: number): Buffer => {
    if (at + count > bytes.length)
      throw new StateError('bad-chunk', 'a directory listing ends in the middle of an entry')
    at += count
    return bytes.subarray(at - count, at)
  }
  while (at < bytes.length) {
    if (entries.length >= entriesMax) {
      throw new StateError('limit', `a directory listing has more than ${entriesMax} entries`)
    }
    const head = take(2)
    const kind = head[0]!
    const nameBytes = take(head[1]!)
    if (last !== undefined && Buffer.compare(last, nameBytes) >= 0) {
      throw new StateError('bad-chunk', 'the names of a directory listing are not in order or not distinct')
    }
    last = nameBytes
    const name = decodeText(nameBytes)
    const wrong = name === undefined ? 'it is not valid UTF-8' : checkName(name)
    if (name === undefined || wrong !== undefined) {
      throw new StateError('bad-chunk', `a directory listing has an invalid name: ${wrong}`)
    }
    if (kind === KIND_LINK) {
      const target = decodeText(take(take(2).readUInt16BE(0)))
      const reason = target === undefined ? 'is not valid UTF-8' : checkLinkTarget(target, depth)
      if (target === undefined || reason !== undefined) {
        throw new StateError('bad-chunk', `a directory listing has a symlink whose target ${reason}`)
      }
      entries.push({ name, kind: 'link', target })
      continue
    }
    const size = Number(take(8).readBigUInt64BE(0))
    const hash = take(HASH_BYTES).toString('hex')
    if (!Number.isSafeInteger(size)) throw new StateError('bad-chunk', 'a directory listing has an impossible size')
    if (kind === KIND_DIR) entries.push({ name, kind: 'dir', size, hash })
    else if (kind === KIND_FILE || kind === KIND_EXECUTABLE) {
      entries.push({ name, kind: 'file', executable: kind === KIND_EXECUTABLE, size, hash })
    } else throw new StateError('bad-chunk', `a directory listing has an entry of unknown kind ${kind}`)
  }
  return entries
}

const strictUtf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Decodes UTF-8, or returns undefined if the bytes are invalid. */
export function decodeText(bytes: Uint8Array): string | undefined {
  return orElse(() => strictUtf8.decode(bytes), undefined)
}

/** Returns the problem with an entry's name, or undefined if it is valid. */
export function checkName(name: string): string | undefined {
  if (name === '') return 'it is empty'
  if (name === '.' || name === '..') return 'it is a reference to a directory'
  if (name.includes('/')) return 'it has a slash'
  if (name.includes('\0')) return 'it has a zero byte'
  if (name.length * 3 > NAME_BYTES_MAX && Buffer.byteLength(name) > NAME_BYTES_MAX) {
    return `it is longer than ${NAME_BYTES_MAX} bytes`
  }
  return undefined
}

/**
 * Returns the problem with a symlink's target at `depth`, or undefined if it stays inside the tree. `..` is allowed
 * only at the start. After a name, which may itself be a symlink, it could lead anywhere.
 */
export function checkLinkTarget(target: string, depth: number): string | undefined {
  if (target === '' || Buffer.byteLength(target) > LINK_BYTES_MAX) return 'is empty or too long'
  if (target.includes('\0')) return 'has a zero byte'
  if (target.startsWith('/')) return 'is an absolute path'
  let up = 0
  let named = false
  for (const part of target.split('/')) {
    if (part === '' || part === '.') continue
    if (part !== '..') {
      named = true
      continue
    }
    if (named) return 'has ".." after a name'
    if (++up > depth) return 'leaves the state directory'
  }
  return undefined
}

/** True when both nodes stand for the same entry. */
export function sameNode(a: TreeNode | undefined, b: TreeNode | undefined): boolean {
  if (a === b) return true
  if (a === undefined || b === undefined || a.kind !== b.kind) return false
  if (a.kind === 'link') return a.target === (b as LinkNode).target
  if (a.hash !== (b as FileNode | DirNode).hash || a.size !== (b as FileNode | DirNode).size) return false
  return a.kind === 'dir' || a.executable === (b as FileNode).executable
}

/** The node at `path` ('' is the top), or undefined. */
export function findNode(top: DirNode, path: string): TreeNode | undefined {
  let node: TreeNode = top
  if (path === '') return node
  for (const part of path.split('/')) {
    if (node.kind !== 'dir') return undefined
    const next: TreeNode | undefined = node.children.get(part)
    if (next === undefined) return undefined
    node = next
  }
  return node
}
