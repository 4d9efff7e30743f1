import type { Stream, StreamMuxerFactory } from '@libp2p/interface'
import { type YamuxMuxerInit, yamux } from '@libp2p/yamux'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { repairedYamux } from '../../../src/network/patches/yamux.ts'
import { MemoryStream } from '../../helpers/memory-stream.ts'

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

type CreateYamux = (init: YamuxMuxerInit) => () => StreamMuxerFactory

afterEach(() => void vi.useRealTimers())

/** The window after half of it was filled, again and again, each time in `halfMs`. */
function growWindow(roundTripsMs: number[], halfMs: number, create: CreateYamux = repairedYamux): number {
  vi.useFakeTimers()
  const connection = new MemoryStream() as never
  const muxer = create({ enableKeepAlive: false })().createStreamMuxer(connection) as unknown as Internals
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

function acceptStream(create: CreateYamux = repairedYamux) {
  const connection = new MemoryStream()
  const muxer = create({ enableKeepAlive: false })().createStreamMuxer(connection)
  connection.feed(dataHeader(0, SYN))
  return { connection, muxer, stream: muxer.streams[0] as Stream }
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

describe('streams that are opened and reset at once', () => {
  const RST = 8
  const burst = (count: number): Buffer => Buffer.concat(Array(count).fill(dataHeader(0, SYN | RST)))

  it('have no bound in the library', () => {
    const { connection, muxer } = acceptStream(yamux)
    muxer.addEventListener('stream', () => {})
    connection.feed(burst(1100))
    expect(muxer.status).toBe('open')
  })

  it('end the connection only if there are too many in one turn of the event loop', async () => {
    const { connection, muxer } = acceptStream()
    muxer.addEventListener('stream', () => {})
    for (let turn = 0; turn < 3; turn++) {
      connection.feed(burst(500))
      await new Promise(setImmediate)
    }
    expect(muxer.status).toBe('open')
    connection.feed(burst(1100))
    expect(muxer.status).not.toBe('open')
  })
})

/** The window after ten frames of one byte. */
function windowAfterSmallFrames(create: CreateYamux): number {
  vi.useFakeTimers()
  const { connection, muxer, stream } = acceptStream(create)
  Object.assign(muxer, { rtt: 20 })
  for (let count = 0; count < 10; count++) connection.feed(Buffer.concat([dataHeader(1), Buffer.of(0)]))
  return (stream as unknown as Reader).recvWindow / KIB
}

it('a window does not grow with small frames', () => {
  expect(windowAfterSmallFrames(repairedYamux)).toBe(256)
})

it('a frame beyond every window is not buffered', () => {
  const { connection } = acceptStream()
  connection.feed(dataHeader(2 ** 31))
  expect(connection.status).toBe('aborted')
})

/** The sizes of the buffers that a stream is given for a padded frame of one byte, and for a frame in 1000 pieces. */
function buffersOfCutFrames(create: CreateYamux): number[] {
  const { connection, stream } = acceptStream(create)
  const pieces: Uint8Array[] = []
  stream.addEventListener('message', ({ data }) => pieces.push(...(data instanceof Uint8Array ? [data] : data)))
  const padded = Buffer.alloc(64 * KIB)
  padded.set(dataHeader(1))
  connection.feed(padded.subarray(0, 13))
  connection.feed(dataHeader(1000))
  for (let at = 0; at < 1000; at++) connection.feed(padded.subarray(at, at + 1))
  return pieces.map(({ buffer }) => buffer.byteLength)
}

it('a frame holds little more memory than its bytes, however it is cut or padded', () => {
  expect(buffersOfCutFrames(repairedYamux)).toEqual([1, 1012])
})

/** Opens a stream on a connection that is closing. The microtasks run here, where their errors can be seen. */
async function openWhileClosing(create: CreateYamux): Promise<Stream> {
  const connection = new MemoryStream()
  const muxer = create({ enableKeepAlive: false })().createStreamMuxer(connection)
  await connection.close()
  const tasks: (() => void)[] = []
  const queue = vi.spyOn(globalThis, 'queueMicrotask').mockImplementation((task) => void tasks.push(task))
  const opening = muxer.createStream()
  queue.mockRestore()
  for (const task of tasks) task()
  return await opening
}

it('a stream that is opened on a closing connection is aborted, and the process goes on', async () => {
  expect((await openWhileClosing(repairedYamux)).status).toBe('aborted')
})

function muxClosed(create: CreateYamux) {
  const connection = new MemoryStream()
  connection.abort(new Error('a bad record'))
  return create({ enableKeepAlive: false })().createStreamMuxer(connection)
}

async function abortWhileClosing(create: CreateYamux): Promise<Stream> {
  const { connection, muxer, stream } = acceptStream(create)
  await connection.close()
  muxer.abort(new Error('no hello came'))
  return stream
}

it('a connection that has closed with its handshake gets no muxer', () => {
  expect(() => muxClosed(repairedYamux)).toThrow('has closed right after its handshake')
})

it('a closing connection can be aborted, with its streams', async () => {
  expect((await abortWhileClosing(repairedYamux)).status).toBe('aborted')
})

describe('unpatched, @libp2p/yamux', () => {
  it('takes a closed connection for open', () => {
    expect(muxClosed(yamux).status).toBe('open')
  })

  it('throws when a closing connection is aborted', async () => {
    await expect(abortWhileClosing(yamux)).rejects.toThrow('Cannot write to a stream that is closed')
  })

  it('throws in a microtask for a stream on a closing connection', async () => {
    await expect(openWhileClosing(yamux)).rejects.toThrow('Cannot write to a stream that is closed')
  })

  it('grows a window with what waits on a thin line', () => {
    expect(growWindow([20, 400, 800], 100, yamux)).toBeGreaterThan(256)
  })

  it('keeps every piece of a frame, and the whole chunk around it', () => {
    expect(buffersOfCutFrames(yamux)).toEqual(Array(1001).fill(64 * KIB))
  })
})
