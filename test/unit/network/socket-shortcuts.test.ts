import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { addShortcuts } from '../../../src/network/patches/socket-shortcuts.js'
import { until } from './helpers.js'

async function openPair() {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const writer = connect((server.address() as AddressInfo).port, '127.0.0.1')
  const [[reader]] = (await Promise.all([once(server, 'connection'), once(writer, 'connect')])) as [[Socket], unknown]
  onTestFinished(() => {
    writer.destroy()
    reader.destroy()
    server.close()
  })
  const got: Buffer[] = []
  reader.on('data', (chunk) => got.push(chunk))
  addShortcuts(writer)
  addShortcuts(reader)
  return { writer, reader, got }
}

it('writes and reads small data without the stream', async () => {
  const { writer, reader, got } = await openPair()
  writer._write = () => expect.fail('the stream was written to')
  reader.read = () => null
  writer.write(Buffer.from('vote'))
  await until('it arrives', () => got.length === 1)
  expect(got[0]?.toString()).toBe('vote')
})

it('keeps the order, and tells the writer to wait, when the reader pauses', async () => {
  const { writer, reader, got } = await openPair()
  reader.pause()
  const sent: Buffer[] = []
  const send = (bytes: number): boolean => writer.write(sent[sent.push(randomBytes(bytes)) - 1] as Buffer)
  while (send(300_001)) expect(sent.length).toBeLessThan(1000)
  await until('the paused reader holds data', () => reader.readableLength > 0)
  expect(got).toEqual([])
  // These writes come while the kernel has room again, and earlier data still waits in the stream.
  reader.on('data', () => sent.length < 1200 && writer.writable && send(7))
  reader.resume()
  await once(writer, 'drain')
  writer.end()
  await once(reader, 'end')
  expect(Buffer.concat(got).equals(Buffer.concat(sent))).toBe(true)
})

it('lets no write overtake a corked one', async () => {
  const { writer, reader, got } = await openPair()
  writer.cork()
  writer.write('first ')
  writer.write(Buffer.from('second'))
  writer.end()
  await once(reader, 'end')
  expect(Buffer.concat(got).toString()).toBe('first second')
})

it('reports a connection that the peer has reset', async () => {
  const { writer, reader } = await openPair()
  reader.resetAndDestroy()
  const failed = once(writer, 'error')
  for (let count = 0; count < 3; count++) writer.write(Buffer.from('vote'))
  expect((await failed)[0].code).toMatch(/EPIPE|ECONNRESET/)
})
