import type { Stream } from '@libp2p/interface'
import { afterEach, expect, it, vi } from 'vitest'
import { repairedYamux } from '../../../src/network/patches/yamux.js'
import { MemoryStream } from '../../helpers/memory-stream.js'

const KIB = 1024
const SYN = 1
const ESTABLISHED = 3

interface Internals {
  rtt: number
  _newStream(id: number, state: number, direction: string): Reader
}

interface Reader {
  recvWindow: number
  recvWindowCapacity: number
  sendWindowUpdate(): void
}

afterEach(() => void vi.useRealTimers())

/** The window after half of it was filled, again and again, each time in `halfMs`. */
function growWindow(roundTripsMs: number[], halfMs: number): number {
  vi.useFakeTimers()
  const connection = new MemoryStream() as never
  const muxer = repairedYamux({ enableKeepAlive: false })().createStreamMuxer(connection) as unknown as Internals
  const stream = muxer._newStream(2, ESTABLISHED, 'inbound')
  for (const roundTripMs of roundTripsMs) {
    muxer.rtt = roundTripMs
    vi.advanceTimersByTime(halfMs)
    stream.recvWindowCapacity = stream.recvWindow / 2
    stream.sendWindowUpdate()
  }
  return stream.recvWindow / KIB
}

it('a window grows on a long line that has room', () => {
  expect(growWindow([200, 200, 200], 100)).toBe(2048)
})

it('a window does not grow with what waits on a thin line', () => {
  expect(growWindow([20, 400, 800], 100)).toBe(256)
})

/** The header of a data frame on the peer's first stream. */
function dataHeader(length: number, flags = 0): Buffer {
  const header = Buffer.from([0, 0, 0, flags, 0, 0, 0, 1, 0, 0, 0, 0])
  header.writeUInt32BE(length, 8)
  return header
}

function acceptStream() {
  const connection = new MemoryStream()
  const muxer = repairedYamux({ enableKeepAlive: false })().createStreamMuxer(connection)
  connection.feed(dataHeader(0, SYN))
  return { connection, stream: muxer.streams[0] as Stream }
}

it('frames arrive in order, wherever the connection cuts them', () => {
  const bytes = Buffer.concat(['one', 'two', 'three'].flatMap((text) => [dataHeader(text.length), Buffer.from(text)]))
  for (let size = 1; size <= bytes.length; size++) {
    const { connection, stream } = acceptStream()
    const got: string[] = []
    stream.addEventListener('message', ({ data }) => got.push(Buffer.from(data.subarray()).toString()))
    for (let at = 0; at < bytes.length; at += size) connection.feed(bytes.subarray(at, at + size))
    expect(got).toEqual(['one', 'two', 'three'])
  }
})

it('small messages keep to the window', () => {
  const { stream } = acceptStream()
  for (let count = 0; count < 300; count++) stream.send(Buffer.alloc(KIB))
  expect(stream.writeBufferLength).toBe((300 - 256) * KIB)
})

it('a frame beyond every window is not buffered', () => {
  const { connection } = acceptStream()
  connection.feed(dataHeader(2 ** 31))
  expect(connection.status).toBe('aborted')
})

it('a frame holds little more memory than its bytes, however it is cut or padded', () => {
  const { connection, stream } = acceptStream()
  const pieces: Uint8Array[] = []
  stream.addEventListener('message', ({ data }) => pieces.push(...(data instanceof Uint8Array ? [data] : data)))
  const padded = Buffer.alloc(64 * KIB)
  padded.set(dataHeader(1))
  connection.feed(padded.subarray(0, 13))
  connection.feed(dataHeader(1000))
  for (let at = 0; at < 1000; at++) connection.feed(padded.subarray(at, at + 1))
  expect(pieces.map(({ buffer }) => buffer.byteLength)).toEqual([1, 1012])
})
