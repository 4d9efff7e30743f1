/**
 * Encodes the index, the saved scan cache of the state directory and the snapshot. The file holds a magic text, the
 * boot id, both trees and a BLAKE3 checksum. A file that is damaged or from another boot is ignored.
 */

import { readFile } from 'node:fs/promises'
import { blake3 } from '../../../base/crypto/index.ts'
import { replaceFile } from '../../../base/util/durable-file.ts'
import { Pacer } from '../../../base/util/pacer.ts'
import { blockCount, type DirNode, type FileNode, HASH_BYTES, makeFile, sameNode, type TreeNode } from '../tree/tree.ts'
import {
  isTrackedDir,
  NOTHING_TRACKED,
  TRUSTS,
  type Tracked,
  type TrackedDir,
  type TrackedFile,
  updateTracked
} from './tracked.ts'

/** The results of the last scans. They are saved so that a restart reads only the files that changed. */
export interface ScanIndex {
  state: TrackedDir | undefined
  snapshot: TrackedDir | undefined
}

export const NO_INDEX: ScanIndex = { state: undefined, snapshot: undefined }

const MAGIC = 'hp-p2p state index 1\n'
const SUM_BYTES = 32
const PART_BYTES = 256 * 1024
const KIND_FILE = 0
const KIND_EXECUTABLE = 1
const KIND_LINK = 2
const KIND_DIR = 3
const KIND_NONE = 4

export async function saveIndex(file: string, index: ScanIndex, bootId: string): Promise<number> {
  const writer = new ByteWriter()
  const pacer = new Pacer()
  writer.text(MAGIC)
  writer.text(bootId)
  for (const side of [index.state, index.snapshot]) {
    if (side === undefined) writer.byte(KIND_NONE)
    else await writeDir(writer, side, pacer)
  }
  const body = writer.finish()
  await replaceFile(file, Buffer.concat([body, blake3(body)]), { durable: false })
  return body.length
}

export async function loadIndex(file: string, bootId: string): Promise<ScanIndex> {
  const bytes = await readFile(file).catch(() => null)
  if (bytes === null) return NO_INDEX
  const body = bytes.subarray(0, Math.max(0, bytes.length - SUM_BYTES))
  if (!blake3(body).equals(bytes.subarray(body.length))) return NO_INDEX
  const reader = new ByteReader(body)
  if (reader.text() !== MAGIC || reader.text() !== bootId) return NO_INDEX
  const pacer = new Pacer()
  const readSide = (similar?: DirNode) => (reader.byte() === KIND_NONE ? undefined : readDir(reader, pacer, similar))
  const state = await readSide()
  return { state, snapshot: await readSide(state?.node) }
}

async function writeDir(writer: ByteWriter, dir: TrackedDir, pacer: Pacer): Promise<void> {
  writer.byte(KIND_DIR)
  writer.number(dir.children.size)
  for (const [name, child] of dir.children) {
    if (pacer.due()) await pacer.pause()
    writer.text(name)
    if (isTrackedDir(child)) await writeDir(writer, child, pacer)
    else writeFile(writer, child)
  }
}

function writeFile(writer: ByteWriter, file: TrackedFile): void {
  const { node } = file
  if (node.kind === 'link') {
    writer.byte(KIND_LINK)
    writer.text(node.target)
  } else {
    writer.byte(node.executable ? KIND_EXECUTABLE : KIND_FILE)
    writer.number(node.size)
    if (blockCount(node.size) === 1) writer.bytes(Buffer.from(node.hash, 'hex'))
    else for (const piece of node.blocks.pieces) writer.bytes(piece)
  }
  writer.byte(TRUSTS.indexOf(file.trust))
  writer.bigint(file.ino)
  writer.bigint(file.mtimeNs)
  writer.bigint(file.ctimeNs)
}

/** The snapshot mostly equals the state, so it shares the nodes of the state's directory `similar` to save memory. */
async function readDir(reader: ByteReader, pacer: Pacer, similar: DirNode | undefined): Promise<TrackedDir> {
  const children: [string, Tracked][] = []
  const count = reader.number()
  let isSame = count === similar?.children.size
  while (children.length < count) {
    if (pacer.due()) await pacer.pause()
    const name = reader.text()
    const kind = reader.byte()
    const other = similar?.children.get(name)
    const child =
      kind === KIND_DIR
        ? await readDir(reader, pacer, other?.kind === 'dir' ? other : undefined)
        : readEntry(reader, kind, other)
    isSame &&= child.node === other
    children.push([name, child])
  }
  return updateTracked(NOTHING_TRACKED, children, pacer, isSame ? similar : undefined)
}

function readEntry(reader: ByteReader, kind: number, other: TreeNode | undefined): TrackedFile {
  const read = kind === KIND_LINK ? { kind: 'link' as const, target: reader.text() } : readFileNode(reader, kind)
  const node = other?.kind === read.kind && sameNode(other, read) ? other : read
  const trust = TRUSTS[reader.byte()] ?? 'never'
  return { node, ino: reader.bigint(), mtimeNs: reader.bigint(), ctimeNs: reader.bigint(), trust }
}

function readFileNode(reader: ByteReader, kind: number): FileNode {
  const size = reader.number()
  return makeFile(kind === KIND_EXECUTABLE, size, reader.bytes(blockCount(size) * HASH_BYTES))
}

class ByteWriter {
  #parts: Buffer[] = []
  #part = Buffer.allocUnsafe(PART_BYTES)
  #at = 0

  #room(count: number): Buffer {
    if (this.#at + count > this.#part.length) {
      this.#parts.push(this.#part.subarray(0, this.#at))
      this.#part = Buffer.allocUnsafe(Math.max(PART_BYTES, count))
      this.#at = 0
    }
    return this.#part
  }

  byte(value: number): void {
    this.#room(1)[this.#at++] = value
  }

  number(value: number): void {
    this.#room(8).writeDoubleBE(value, this.#at)
    this.#at += 8
  }

  bigint(value: bigint): void {
    this.#room(8).writeBigInt64BE(BigInt.asIntN(64, value), this.#at)
    this.#at += 8
  }

  bytes(value: Uint8Array): void {
    this.#room(value.length).set(value, this.#at)
    this.#at += value.length
  }

  text(value: string): void {
    const bytes = Buffer.from(value)
    this.#room(2).writeUInt16BE(bytes.length, this.#at)
    this.#at += 2
    this.bytes(bytes)
  }

  finish(): Buffer {
    return Buffer.concat([...this.#parts, this.#part.subarray(0, this.#at)])
  }
}

/** Reads bytes whose checksum has been verified. */
class ByteReader {
  readonly #bytes: Buffer
  readonly #view: DataView
  #at = 0

  constructor(bytes: Buffer) {
    this.#bytes = bytes
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  }

  byte(): number {
    return this.#bytes.readUInt8(this.#at++)
  }

  number(): number {
    this.#at += 8
    return this.#bytes.readDoubleBE(this.#at - 8)
  }

  bigint(): bigint {
    this.#at += 8
    return this.#view.getBigInt64(this.#at - 8)
  }

  bytes(count: number): Uint8Array {
    this.#at += count
    return new Uint8Array(this.#bytes.subarray(this.#at - count, this.#at))
  }

  text(): string {
    const length = this.#bytes.readUInt16BE(this.#at)
    this.#at += 2 + length
    return this.#bytes.toString('utf8', this.#at - length, this.#at)
  }
}
