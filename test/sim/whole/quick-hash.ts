import { createBLAKE3 } from 'hash-wasm'
import { BLAKE3 as native } from '../../../src/base/crypto/blake3-library.ts'

/** Above this the native code is faster, below it the call into it takes most of the time. */
const SMALL_BYTES = 4096

const hasher = await createBLAKE3()

/** BLAKE3-256 of `data`, 32 bytes. */
export function quickHash(data: Uint8Array): Buffer {
  if (data.length > SMALL_BYTES) return native.blake3(data)
  const hash = hasher.init().update(data).digest('binary')
  return Buffer.from(hash.buffer, hash.byteOffset, hash.length)
}

/** In place of the node's BLAKE3. */
export const QUICK_HASH = { ...native, blake3: quickHash }
