/** A frame splitter with bounded overhead, which replaces the decoders of Noise and yamux (see ../patches). */

const EMPTY = new Uint8Array(0)

export interface Framing {
  headerBytes: number
  /** The size of the frame whose header is at `offset`, including that header. Throws if the header is invalid. */
  sizeOf(bytes: Uint8Array, offset: number): number
}

/**
 * Splits a byte stream into frames. A frame within one chunk is passed on without a copy. Any other frame is gathered in
 * a single buffer, so that time and memory follow the bytes received, however finely a peer cuts them.
 */
export class Splitter {
  readonly #framing: Framing
  readonly #onFrame: (frame: Uint8Array) => void
  #partial = EMPTY
  #filled = 0

  constructor(framing: Framing, onFrame: (frame: Uint8Array) => void) {
    this.#framing = framing
    this.#onFrame = onFrame
  }

  push(chunk: Uint8Array): void {
    for (let at = 0; at < chunk.length;) {
      const size = this.#filled === 0 ? this.#sizeOf(chunk, at, chunk.length) : this.#partialSize
      const piece =
        at === 0 && size - this.#filled >= chunk.length ? chunk : chunk.subarray(at, at + size - this.#filled)
      at += piece.length
      if (piece.length === size) this.#onFrame(piece)
      else this.#gather(piece, size)
    }
  }

  /** Until a header is complete, its own size stands for that of the frame. */
  #sizeOf(bytes: Uint8Array, start: number, end: number): number {
    const { headerBytes, sizeOf } = this.#framing
    return end - start < headerBytes ? headerBytes : sizeOf(bytes, start)
  }

  get #partialSize(): number {
    return this.#sizeOf(this.#partial, 0, this.#filled)
  }

  #gather(piece: Uint8Array, size: number): void {
    const filled = this.#filled + piece.length
    if (filled > this.#partial.length) {
      const larger = new Uint8Array(Math.min(size, 4 * filled))
      larger.set(this.#partial)
      this.#partial = larger
    }
    this.#partial.set(piece, this.#filled)
    this.#filled = filled
    if (filled < this.#partialSize) return
    const frame = this.#partial
    this.#partial = EMPTY
    this.#filled = 0
    this.#onFrame(frame)
  }
}
