import { once } from 'node:events'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { exchange } from '../../../src/adapters/http/exchange.ts'
import { awaitReading } from '../../../src/adapters/http/unread-body.ts'
import { runningNow } from '../../../src/sdk/node/running-clock.ts'
import { makeTempDir } from '../../helpers/cluster.ts'

it.each([
  ['unread', true],
  ['time', false]
])('the wait for a server that reads no more ends with "%s" if its being quiet is %s', async (end, isQuiet) => {
  const connection = { endsWithin: async () => false, countUnread: () => 9 }
  // The pause that a quiet server gets is longer than this deadline.
  expect(await awaitReading(connection, runningNow() + 999, { settle: async () => isQuiet })).toBe(end)
})

it('a server on a unix socket that responds first may pause several times', async () => {
  const path = join(await makeTempDir(), 's')
  const body = Buffer.alloc(1_200_000, 1)
  let [received, allowed, resume] = [0, 0, () => {}]
  const server = createServer((socket) => {
    resume = () => socket.resume()
    socket.once('data', () => socket.write('HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n'))
    socket.on('data', (chunk: Buffer) => {
      received += chunk.filter((byte) => byte === 1).length
      if (received > allowed) socket.pause()
    })
  })
  onTestFinished(() => void server.close())
  await once(server.listen(path), 'listening')
  const skip = () => {
    allowed += body.length / 2
    resume()
  }
  const response = await exchange({ path }, { method: 'PUT', target: '/', headers: [], body }, 60_000, { skip })
  expect(response).toMatchObject({ status: 200 })
  await expect.poll(() => received).toBe(body.length)
})
