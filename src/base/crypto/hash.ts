/**
 * The BLAKE3 hashes of the node. Most hashed values are small, so these functions reuse one hasher and one buffer. That
 * is safe because each of them runs to its end synchronously.
 */

import type { Hash } from '../model/index.ts'
import { BLAKE3 } from './blake3-library.ts'

/** The shared hasher returns strings, because a Buffer made by native code is costly to collect. */
const shared = new BLAKE3.Blake3Hasher()
/** Small parts are gathered here, because a call into native code takes longer than a copy. */
const scratch = new Uint8Array(4096)

/** BLAKE3-256 of `data`, 32 bytes. */
export function blake3(data: Uint8Array): Buffer {
  return BLAKE3.blake3(data)
}

export const CHECKSUM_BYTES = 8

/** The start of BLAKE3 over the parts, to detect damage. */
export function checksumOf(...parts: Uint8Array[]): Buffer {
  return Buffer.from(hashParts(0, parts).slice(0, 2 * CHECKSUM_BYTES), 'hex')
}

/** BLAKE3-256 of `data` as 64 hex digits. */
export function blake3Hex(data: Uint8Array): Hash {
  shared.reset()
  shared.update(data)
  return shared.digest('hex')
}

/** BLAKE3-256 over the ASCII `domain`, a zero byte and the parts, as 64 hex digits. The parts must be self-delimiting. */
export function taggedHash(domain: string, ...parts: Uint8Array[]): Hash {
  for (let index = 0; index < domain.length; index++) scratch[index] = domain.charCodeAt(index)
  scratch[domain.length] = 0
  return hashParts(domain.length + 1, parts)
}

/** @param prefixBytes how many bytes of `scratch` come before the parts */
function hashParts(prefixBytes: number, parts: Uint8Array[]): Hash {
  let length = prefixBytes
  shared.reset()
  for (const part of parts) {
    if (length + part.length <= scratch.length) {
      scratch.set(part, length)
      length += part.length
    } else {
      shared.update(scratch.subarray(0, length))
      shared.update(part)
      length = 0
    }
  }
  shared.update(scratch.subarray(0, length))
  return shared.digest('hex')
}

/** A BLAKE3-256 hasher for data that comes in pieces. */
export function createHasher(): { update(data: Uint8Array): void; digest(): Buffer } {
  const hasher = new BLAKE3.Blake3Hasher()
  return { update: (data) => void hasher.update(data), digest: () => hasher.digestBuffer() }
}
