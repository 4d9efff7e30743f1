/** Compresses the static files of a program's web page with Brotli or gzip, and caches the results by content hash. */
import { promisify } from 'node:util'
import { brotliCompress, constants, gzip } from 'node:zlib'
import Negotiator from 'negotiator'
import { BoundedMap } from '../../base/util/collections/index.ts'
import { Mutex } from '../../base/util/mutex.ts'
import type { PageFile } from './types.ts'

const TEXT = /^text\/|[/+](json|xml|javascript|wasm)$|^font\/(ttf|otf)$/
/** A smaller file fits into one packet anyway. */
const FILE_BYTES = { least: 1024, most: 16 * 1024 * 1024 }
const KEPT = { files: 4096, bytes: 32 * 1024 * 1024 }
/** Brotli's default takes seconds for a large bundle. */
const BROTLI = { params: { [constants.BROTLI_PARAM_QUALITY]: 5 } }

const COMPRESS = {
  br: (bytes: Uint8Array) => promisify(brotliCompress)(bytes, BROTLI),
  gzip: (bytes: Uint8Array) => promisify(gzip)(bytes)
}

export type Coding = keyof typeof COMPRESS

export const isCompressible = (type: string, bytes: number): boolean =>
  TEXT.test(type) && bytes >= FILE_BYTES.least && bytes <= FILE_BYTES.most

/** The package's types lack the option that breaks a tie. */
type Preferring = { encoding(offered: string[], options: { preferred: string[] }): string | undefined }

/** The coding that the caller prefers, or null for the file as it is (RFC 9110, 12.5.3). */
export function chooseCoding(acceptEncoding = ''): Coding | null {
  const offered = ['br', 'gzip', 'identity']
  const negotiator: Preferring = new Negotiator({ headers: { 'accept-encoding': acceptEncoding } })
  const best = negotiator.encoding(offered, { preferred: offered })
  return best === 'br' || best === 'gzip' ? best : null
}

/** Compresses each file once, and one at a time, because the ledger store uses the same thread pool. */
export class CompressedFiles {
  readonly #kept = new BoundedMap<string, Buffer>(KEPT.files, { max: KEPT.bytes, of: ({ length }) => length })
  readonly #mutex = new Mutex()

  /** Resolves with null if a deploy has replaced the file. */
  async get(file: PageFile, coding: Coding): Promise<PageFile | null> {
    const key = `${coding} ${file.hash}`
    const packed = this.#kept.get(key) ?? (await this.#mutex.run(() => this.#compress(key, file, coding)))
    if (packed === null) return null
    this.#kept.set(key, packed)
    return { bytes: packed.length, hash: file.hash, read: async (at, length) => packed.subarray(at, at + length) }
  }

  async #compress(key: string, file: PageFile, coding: Coding): Promise<Buffer | null> {
    const known = this.#kept.get(key)
    if (known !== undefined) return known
    const bytes = await file.read(0, file.bytes)
    const packed = bytes && (await COMPRESS[coding](bytes))
    if (packed !== null) this.#kept.set(key, packed)
    return packed
  }
}
