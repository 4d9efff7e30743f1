import { createServer as createHttpServer } from 'node:http'
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import { it, onTestFinished } from 'vitest'
import { WebSocketServer } from 'ws'
import { createKeyPair } from '../../../src/crypto/index.js'
import { startNode, until } from './helpers.js'

function createMuteWebSocketServer(): Server {
  const server = createHttpServer()
  new WebSocketServer({ server })
  return server
}

it.each([
  ['does not answer', () => createServer((socket) => void socket.resume())],
  ['accepts the WebSocket and says nothing', createMuteWebSocketServer]
])('a failed dial leaves no socket to a server that %s', { timeout: 60_000 }, async (_what, create) => {
  const server = create()
  const open = new Set<Socket>()
  let dials = 0
  server.on('connection', (socket: Socket) => {
    dials++
    open.add(socket)
    socket.on('error', () => {})
    socket.once('close', () => open.delete(socket))
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => {
    for (const socket of open) socket.destroy()
    server.close()
  })
  const { port } = server.address() as AddressInfo
  await startNode(createKeyPair(), {
    peers: [`/ip4/127.0.0.1/tcp/${port}/ws`],
    limits: { dialTimeoutMs: 200, redialMinMs: 10, redialMaxMs: 10 }
  })
  await until('some dials', () => dials >= 5)
  await until('only the last one is open', () => open.size <= 1)
})
