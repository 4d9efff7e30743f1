/** Loads the native BLAKE3 library, or falls back to JavaScript on a machine for which no native build is installed. */
import { createRequire } from 'node:module'
import { blake3 as portableBlake3 } from '@noble/hashes/blake3.js'
import { orElse } from '../util/thrown.ts'

export interface Blake3Hasher {
  reset(): void
  update(data: Uint8Array): unknown
  digest(format: 'hex'): string
  digestBuffer(): Buffer
}

export interface Blake3Library {
  blake3(data: Uint8Array): Buffer
  Blake3Hasher: new () => Blake3Hasher
}

const asBuffer = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)

class PortableHasher implements Blake3Hasher {
  #state = portableBlake3.create()

  reset(): void {
    this.#state = portableBlake3.create()
  }

  update(data: Uint8Array): void {
    this.#state.update(data)
  }

  digest(): string {
    return this.digestBuffer().toString('hex')
  }

  digestBuffer(): Buffer {
    return asBuffer(this.#state.clone().digest())
  }
}

export const PORTABLE_BLAKE3: Blake3Library = {
  blake3: (data) => asBuffer(portableBlake3(data)),
  Blake3Hasher: PortableHasher
}

const native = orElse(() => createRequire(import.meta.url)('@napi-rs/blake-hash') as Blake3Library, null)

export const BLAKE3: Blake3Library = native ?? PORTABLE_BLAKE3

/** What the operator should know about this machine's BLAKE3. */
export const BLAKE3_WARNINGS: readonly string[] =
  native === null
    ? [
        `no build of @napi-rs/blake-hash for ${process.platform} on ${process.arch} could be loaded, so this node hashes in JavaScript, which is much slower. Install hp-p2p again on this machine, with its optional dependencies`
      ]
    : []
