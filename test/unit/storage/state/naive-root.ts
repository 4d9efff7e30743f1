/** The root as protocols/state.md defines it. This shares nothing with src/storage/state, and remembers nothing. */
import fs from 'node:fs'
import path from 'node:path'
import { blake3 } from '../../../../src/base/crypto/index.ts'

function cut(bytes: Buffer, length: number): Buffer[] {
  return Array.from({ length: Math.ceil(bytes.length / length) }, (_, at) =>
    bytes.subarray(at * length, (at + 1) * length)
  )
}

function number(value: number, length: number): Buffer {
  return Buffer.from(value.toString(16).padStart(2 * length, '0'), 'hex')
}

/** Each level is its hashes, one after another. The last has one hash, unless there is no block. */
export function naiveLevels(blocks: Buffer): Buffer[] {
  if (blocks.length <= 32) return [blocks]
  const hashes = cut(blocks, 1024 * 32).map((list) =>
    blake3(Buffer.concat([Buffer.from('hp-p2p/state-list/1\0'), list]))
  )
  return [blocks, ...naiveLevels(Buffer.concat(hashes))]
}

export function hashContent(content: Uint8Array): string {
  const blocks = Buffer.concat(cut(Buffer.from(content), 65_536).map((block) => blake3(block)))
  return (content.length === 0 ? blake3(content) : naiveLevels(blocks).at(-1)!).toString('hex')
}

function sizeAndHash(content: Buffer): Buffer {
  return Buffer.concat([number(content.length, 8), Buffer.from(hashContent(content), 'hex')])
}

function kindAndRest(file: string): [number, Buffer] {
  const stat = fs.lstatSync(file)
  if (stat.isFile()) return [stat.mode & 0o100 ? 1 : 0, sizeAndHash(fs.readFileSync(file))]
  if (stat.isDirectory()) return [2, sizeAndHash(listing(file))]
  const target = fs.readlinkSync(file, 'buffer')
  return [3, Buffer.concat([number(target.length, 2), target])]
}

function listing(dir: string): Buffer {
  const entries = fs
    .readdirSync(dir, 'buffer')
    .sort(Buffer.compare)
    .flatMap((name) => {
      const [kind, rest] = kindAndRest(path.join(dir, name.toString()))
      return [number(kind, 1), number(name.length, 1), name, rest]
    })
  return Buffer.concat(entries)
}

export function naiveRoot(dir: string): string {
  return blake3(Buffer.concat([Buffer.from('hp-p2p/state-root/1\0'), sizeAndHash(listing(dir))])).toString('hex')
}
