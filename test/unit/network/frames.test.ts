import { setImmediate as turn } from 'node:timers/promises'
import { lpStream } from '@libp2p/utils'
import { expect, it } from 'vitest'
import { encodeVarint } from '../../../src/network/wire/chunks.ts'
import { Deadline } from '../../../src/network/wire/deadline.ts'
import { FRAME_MESSAGE, FrameReader, writeFrame } from '../../../src/network/wire/frames.ts'
import { MemoryStream } from '../../helpers/memory-stream.ts'

const never = new Deadline(Number.POSITIVE_INFINITY)
const frameOf = (content: Uint8Array) => Uint8Array.from([...encodeVarint(content.length), ...content])

it('keeps frames in order, whether they come alone, together or cut', async () => {
  // The content of the first frame looks like a frame itself.
  const contents = [frameOf(new Uint8Array(128)), new Uint8Array(130).fill(2), new Uint8Array(130).fill(3)]
  const bytes = Buffer.concat(contents.map(frameOf))
  for (const cuts of [[132, 264], [2, 132], [1, 2, 132], [264], [133]]) {
    const stream = new MemoryStream()
    const reader = new FrameReader(stream as never)
    const first = reader.readBytes(130, never)
    for (const [index, start] of [0, ...cuts].entries()) stream.feed(bytes.subarray(start, cuts[index]))
    expect([await first, await reader.readBytes(130, never), await reader.readBytes(130, never)]).toEqual(contents)
    expect(reader.bufferedBytes).toBe(0)
  }
})

it('refuses a frame beyond the limit that comes alone', async () => {
  const stream = new MemoryStream()
  const read = new FrameReader(stream as never).readBytes(129, never)
  stream.feed(frameOf(new Uint8Array(130)))
  await expect(read).rejects.toMatchObject({ code: 'too-large' })
})

it('pauses a stream that nobody reads, which the helpers of libp2p do not', async () => {
  const [ours, stock] = [new MemoryStream(), new MemoryStream()]
  new FrameReader(ours)
  lpStream(stock)
  for (const stream of [ours, stock]) stream.feed(new Uint8Array(1024 * 1024))
  await turn()
  expect([ours.readStatus, stock.readStatus]).toEqual(['paused', 'readable'])
})

it('a writer waits each time that the stream is full, and fails when the stream ends meanwhile', async () => {
  const stream = new MemoryStream()
  stream.onMuxerNeedsDrain()
  const first = writeFrame(stream, FRAME_MESSAGE, Uint8Array.of(1), never)
  stream.onMuxerDrain()
  await first
  stream.onMuxerNeedsDrain()
  const second = writeFrame(stream, FRAME_MESSAGE, Uint8Array.of(2), never)
  expect(await Promise.race([second, turn('waits')])).toBe('waits')
  stream.onRemoteReset()
  await expect(second).rejects.toMatchObject({ code: 'closed' })
})
