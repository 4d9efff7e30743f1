/** The caller's side of yamux. Its streams keep to their windows, so that large inputs reach the protocols above. */
import { EventEmitter, once } from 'node:events'
import { Pipe, pump } from './pipe.ts'

export const YAMUX = '/yamux/1.0.0'
export const TYPE = { data: 0, window: 1, ping: 2, goAway: 3 }
export const FLAG = { none: 0, open: 1, accept: 2, finish: 4, reset: 8 }
const FIRST_WINDOW = 256 * 1024
const FRAME_MAX = 60_000

/** @param content the data, or the number that other types carry in place of a length */
export function yamuxFrame(type: number, flags: number, stream: number, content: Uint8Array | number): Buffer {
  const head = Buffer.alloc(12)
  head.writeUInt8(type, 1)
  head.writeUInt16BE(flags, 2)
  head.writeUInt32BE(stream, 4)
  head.writeUInt32BE(typeof content === 'number' ? content : content.length, 8)
  return typeof content === 'number' ? head : Buffer.concat([head, content])
}

export class Yamux {
  readonly below: Pipe
  readonly #streams = new Map<number, { pipe: Pipe; window: number }>()
  readonly #events = new EventEmitter()

  constructor(below: Pipe) {
    this.below = below
    pump(
      () => this.#readFrame(),
      () => {
        for (const { pipe } of this.#streams.values()) pipe.close()
        this.#events.emit('change')
      }
    )
  }

  async open(): Promise<Pipe> {
    const id = 2 * this.#streams.size + 1
    const pipe = new Pipe(async (bytes) => {
      for (let at = 0; at < bytes.length && !pipe.isClosed;) {
        const piece = bytes.subarray(at, at + Math.min(stream.window, FRAME_MAX))
        at += piece.length
        stream.window -= piece.length
        if (piece.length > 0) await this.below.write(yamuxFrame(TYPE.data, FLAG.none, id, piece))
        else await once(this.#events, 'change')
      }
    })
    const stream = { pipe, window: FIRST_WINDOW }
    this.#streams.set(id, stream)
    if (this.below.isClosed) pipe.close()
    await this.below.write(yamuxFrame(TYPE.window, FLAG.open, id, 0))
    return pipe
  }

  /** The streams that the node opens get no answer. */
  async #readFrame(): Promise<void> {
    const head = await this.below.read(12)
    const [type, flags, length] = [head.readUInt8(1), head.readUInt16BE(2), head.readUInt32BE(8)]
    const data = await this.below.read(type === TYPE.data ? length : 0)
    const stream = this.#streams.get(head.readUInt32BE(4))
    if (stream === undefined) return
    if (type === TYPE.window) stream.window += length
    stream.pipe.push(data)
    if (flags & (FLAG.finish | FLAG.reset)) stream.pipe.close()
    this.#events.emit('change')
  }
}
