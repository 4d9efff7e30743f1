/**
 * The layers of a connection to a node, each as a pipe of bytes on top of the one below. They are written here by the
 * specifications, because the libraries cannot be made to send wrong bytes or to stop half way.
 */
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { varint } from '../../helpers/varint.ts'

/** A pipe keeps this much of what nobody reads. */
const UNREAD_MAX = 1024 * 1024

/** The node has closed or refused, which is its right. */
export class Closed extends Error {}

export class Pipe {
  readonly write: (bytes: Uint8Array) => Promise<void>
  /** All bytes that have arrived. */
  received = 0
  isClosed = false
  #unread = Buffer.alloc(0)
  #wake = (): void => {}

  /** @param write resolves when the bytes have left, or never will */
  constructor(write: (bytes: Uint8Array) => Promise<void>) {
    this.write = write
  }

  push(bytes: Uint8Array): void {
    this.received += bytes.length
    if (this.#unread.length < UNREAD_MAX) this.#unread = Buffer.concat([this.#unread, bytes])
    this.#wake()
  }

  close(): void {
    this.isClosed = true
    this.#wake()
  }

  async read(length: number): Promise<Buffer> {
    while (this.#unread.length < length) await this.#more()
    const bytes = this.#unread.subarray(0, length)
    this.#unread = this.#unread.subarray(length)
    return bytes
  }

  /** Reads up to and including the text. */
  async readThrough(text: string): Promise<string> {
    while (!this.#unread.includes(text)) await this.#more()
    return String(await this.read(this.#unread.indexOf(text) + text.length))
  }

  /** Reads bytes that follow their length as a varint. */
  async readPrefixed(): Promise<Buffer> {
    let length = 0
    for (let scale = 1; ; scale *= 128) {
      const byte = (await this.read(1)).readUInt8()
      length += (byte & 0x7f) * scale
      if (byte < 0x80) return await this.read(length)
    }
  }

  async #more(): Promise<void> {
    if (this.isClosed) throw new Closed('the node has closed the connection')
    await new Promise<void>((resolve) => {
      this.#wake = resolve
    })
  }
}

/** Repeats `step`, which reads from the layer below, until that closes. */
export function pump(step: () => Promise<void>, close: () => void): void {
  const loop = async (): Promise<never> => {
    for (;;) await step()
  }
  loop().catch(close)
}

export async function overSocket(socket: Socket): Promise<Pipe> {
  const pipe = new Pipe((bytes) => new Promise((resolve) => socket.write(bytes, () => resolve())))
  socket.on('error', () => {})
  socket.on('data', (bytes: Buffer) => pipe.push(bytes))
  socket.on('close', () => pipe.close()).on('end', () => pipe.close())
  await Promise.race([once(socket, 'connect'), once(socket, 'close')]).catch(() => {})
  if (socket.destroyed) throw new Closed('the node has refused the connection')
  return pipe
}

export const UPGRADE =
  'GET / HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n'

/** The first byte of a WebSocket frame (RFC 6455). */
export const FRAME = { text: 0x81, binary: 0x82, begun: 0x02, continued: 0x80, close: 0x88, ping: 0x89 }

/** A client's frame, with a mask of zeros. */
export function webSocketFrame(body: Uint8Array, first: number = FRAME.binary): Buffer {
  const lengthBytes = body.length < 126 ? 0 : body.length < 65_536 ? 2 : 8
  const head = Buffer.alloc(6 + lengthBytes)
  head[0] = first
  head[1] = 0x80 | { 0: body.length, 2: 126, 8: 127 }[lengthBytes]
  if (lengthBytes === 2) head.writeUInt16BE(body.length, 2)
  if (lengthBytes === 8) head.writeUInt32BE(body.length, 6)
  return Buffer.concat([head, body])
}

/** Upgrades the connection. Each write is one message. */
export async function overWebSocket(below: Pipe): Promise<Pipe> {
  await below.write(Buffer.from(UPGRADE))
  if (!(await below.readThrough('\r\n\r\n')).startsWith('HTTP/1.1 101')) throw new Closed('the upgrade was refused')
  const pipe = new Pipe((bytes) => below.write(webSocketFrame(bytes)))
  const readFrame = async (): Promise<void> => {
    const [first, short = 0] = await below.read(2)
    const long = short < 126 ? null : await below.read(short === 126 ? 2 : 8)
    const body = await below.read(long === null ? short : short === 126 ? long.readUInt16BE() : long.readUInt32BE(4))
    if (first === FRAME.close) pipe.close()
    else if (first !== FRAME.ping) pipe.push(body)
  }
  pump(readFrame, () => pipe.close())
  return pipe
}

export const prefixed = (body: Uint8Array): Buffer => Buffer.concat([varint(body.length), body])
export const MULTISTREAM = '/multistream/1.0.0'

/** Agrees on a protocol by multistream-select. */
export async function agree(pipe: Pipe, protocol: string): Promise<Pipe> {
  await pipe.write(Buffer.concat([MULTISTREAM, protocol].map((line) => prefixed(Buffer.from(`${line}\n`)))))
  await pipe.readPrefixed()
  if (String(await pipe.readPrefixed()) !== `${protocol}\n`) throw new Closed(`the node does not offer ${protocol}`)
  return pipe
}

/** A protobuf field of bytes. */
export const field = (number: number, ...body: Uint8Array[]): Buffer =>
  Buffer.concat([varint(number * 8 + 2), prefixed(Buffer.concat(body))])
