/**
 * Buffers an upload of unknown length on disk. The contract must know a file's size before its first byte, but Go, Java
 * and `fetch` send a stream without Content-Length. The file is unlinked at once, so even a kill leaves no data behind.
 */
import { randomUUID } from 'node:crypto'
import { type FileHandle, open, unlink } from 'node:fs/promises'
import { join } from 'node:path'
import { withOpen } from '../../base/util/files.ts'
import { HttpError } from '../http/errors.ts'
import type { Exchange } from '../http/exchange.ts'

/** Ten times the libraries' default for a file. */
const BYTES_MAX = 2 ** 30
/** The limit on a body's chunks applies to each piece, so small pieces let a client send a file line by line. */
const WRITE_BYTES = 16 * 1024
const MEASURE_BYTES = 1024 * 1024

export interface SpoolDisk {
  folder: string
  /** The free space that the node itself does not need. */
  spareBytes(): number
}

export interface FileBody {
  size: number
  pieces(pieceBytes: number): AsyncIterable<Buffer>
}

const needsLength = (why: string): HttpError =>
  new HttpError(411, 'length_required', `${why}: send this upload with Content-Length`)

export async function* readPieces(file: FileHandle, size: number, pieceBytes: number): AsyncGenerator<Buffer> {
  for (let position = 0; position < size; position += pieceBytes) {
    const buffer = Buffer.allocUnsafe(Math.min(pieceBytes, size - position))
    const { bytesRead } = await file.read({ buffer, position })
    if (bytesRead < buffer.length) throw new Error('a buffered body cannot be read back')
    yield buffer
  }
}

/**
 * Runs `work` as soon as the body's size is known.
 *
 * @param checkSize throws if a body of at least this size is refused
 */
export async function withFileBody(
  exchange: Exchange,
  disk: SpoolDisk,
  work: (body: FileBody) => Promise<void>,
  checkSize = (_: number): void => {}
): Promise<void> {
  const length = exchange.header('content-length') ?? ''
  checkSize(Number(length))
  if (/^\d{1,15}$/.test(length)) return await work({ size: Number(length), pieces: (bytes) => exchange.pieces(bytes) })
  if (!/^chunked$/i.test(exchange.header('transfer-encoding') ?? '')) throw needsLength('the body has no known end')
  const path = join(disk.folder, `upload-${randomUUID()}.tmp`)
  await withOpen(open(path, 'wx+', 0o600), async (file) => {
    await unlink(path)
    let size = 0
    for await (const piece of exchange.pieces(WRITE_BYTES)) {
      if (size % MEASURE_BYTES < WRITE_BYTES && disk.spareBytes() < MEASURE_BYTES)
        throw needsLength("the node's disk has no room to buffer a stream")
      size += piece.length
      checkSize(size)
      if (size > BYTES_MAX) throw needsLength('the node buffers at most 1 GiB of a stream')
      await file.appendFile(piece)
    }
    await work({ size, pieces: (bytes) => readPieces(file, size, bytes) })
  })
}
