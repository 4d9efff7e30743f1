import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { UserWebSocket, unfinishedBytesOf } from '../../../src/users/server/web-socket.ts'

/** The server's end of a new connection, and a way to make it read exactly these bytes at once. */
async function accept(): Promise<{ ws: UserWebSocket; read: (bytes: Buffer) => void }> {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0, WebSocket: UserWebSocket })
  await once(server, 'listening')
  const client = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`)
  const [accepted] = await Promise.all([once(server, 'connection'), once(client, 'open')])
  const [ws, { socket }] = accepted as [UserWebSocket, IncomingMessage & { socket: Socket }]
  onTestFinished(() => {
    client.terminate()
    ws.terminate()
    server.close()
  })
  return { ws, read: (bytes) => void socket.emit('data', bytes) }
}

/** A client's binary frame of 100 bytes, with a mask of zeros. */
function encodeFrame(isLast: boolean): Buffer {
  return Buffer.concat([Buffer.from([isLast ? 0x82 : 0x02, 0x80 | 100]), Buffer.alloc(4 + 100)])
}

it('unpatched, ws goes on with the messages of its last read after a pause', async () => {
  const { ws, read } = await accept()
  let messages = 0
  ws.on('message', () => {
    messages++
    ws.pause()
  })
  read(Buffer.concat([encodeFrame(true), encodeFrame(true), encodeFrame(true)]))
  expect(messages).toBe(3)
})

it('unpatched, ws holds an incomplete message, and no public member tells its size', async () => {
  const { ws, read } = await accept()
  const readNumbers = () =>
    [...Object.keys(ws), ...Object.getOwnPropertyNames(WebSocket.prototype)]
      .filter((name) => !name.startsWith('_') && typeof Reflect.get(ws, name) === 'number')
      .map((name) => [name, Reflect.get(ws, name)])
  const before = readNumbers()
  expect(unfinishedBytesOf(ws.receiver)).toBe(0)
  read(encodeFrame(false))
  expect(readNumbers()).toEqual(before)
  expect(unfinishedBytesOf(ws.receiver)).toBeGreaterThanOrEqual(100)
})
