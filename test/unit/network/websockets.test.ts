import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import { setImmediate as turn } from 'node:timers/promises'
import { inspect } from 'node:util'
import { type Libp2p, type MultiaddrConnection, stop, type Upgrader } from '@libp2p/interface'
import { defaultLogger } from '@libp2p/logger'
import { noise } from '@libp2p/noise'
import { type WebSocketsComponents, webSockets } from '@libp2p/websockets'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { repairedWebSockets } from '../../../src/network/patches/websockets.ts'
import { findFreePort } from '../../helpers/ports.ts'
import { startNode, until } from './helpers.ts'

type CreateTransport = ReturnType<typeof repairedWebSockets>

const POLICY_VIOLATION = 1008
const TOO_BIG = 1009

/** The sockets that the unpatched library has dialled with the global class. */
const dialled: WebSocket[] = []

class NotedWebSocket extends WebSocket {
  constructor(url: string) {
    super(url)
    this.on('error', () => {})
    dialled.push(this)
  }
}

beforeEach(() => void vi.stubGlobal('WebSocket', NotedWebSocket))
afterEach(() => {
  for (const socket of dialled.splice(0)) socket.terminate()
  vi.unstubAllGlobals()
})

const addressOf = (port: number) => multiaddr(`/ip4/127.0.0.1/tcp/${port}/ws`)

async function startLibp2p(transport: CreateTransport, listen: string[] = []): Promise<Libp2p> {
  const node = await createLibp2p({
    addresses: { listen },
    transports: [transport],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    connectionMonitor: { enabled: false }
  })
  onTestFinished(() => stop(node))
  return node
}

/** Returns the port, and the sockets that are open. */
async function listen(server: Server): Promise<{ port: number; open: Set<Socket> }> {
  const open = new Set<Socket>()
  server.on('connection', (socket: Socket) => {
    open.add(socket)
    socket.on('error', () => {})
    socket.once('close', () => open.delete(socket))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => {
    for (const socket of open) socket.destroy()
    server.close()
  })
  return { port: (server.address() as AddressInfo).port, open }
}

const createSilentServer = (): Server => createServer((socket) => void socket.resume())

function createMuteWebSocketServer(): Server {
  const server = createHttpServer()
  new WebSocketServer({ server })
  return server
}

/** The transport alone, with an upgrader that hands over the bare connection. */
function createBare(create: CreateTransport) {
  const transport = create({ logger: defaultLogger(), events: new EventTarget() } as unknown as WebSocketsComponents)
  const upgrader = { upgradeOutbound: async (connection: unknown) => connection } as unknown as Upgrader
  const dial = async (port: number, signal = new AbortController().signal) =>
    (await transport.dial(addressOf(port), { upgrader, signal })) as unknown as MultiaddrConnection
  return { transport, dial }
}

/** A client of the transport's listener, and the listener's end of that connection. */
async function accept(create: CreateTransport, upgrade = async (_: MultiaddrConnection) => {}, headers = {}) {
  const accepted: MultiaddrConnection[] = []
  const upgradeInbound = (connection: MultiaddrConnection) => {
    accepted.push(connection)
    return upgrade(connection)
  }
  const listener = createBare(create).transport.createListener({ upgrader: { upgradeInbound } as unknown as Upgrader })
  await listener.listen(addressOf(0))
  onTestFinished(() => listener.close())
  const client = new WebSocket(`ws://127.0.0.1:${String(listener.getAddrs()[0]).split('/')[4]}`, { headers })
  onTestFinished(() => client.terminate())
  await once(client, 'open')
  const connection = accepted[0] as MultiaddrConnection & { websocket: WebSocket }
  return { client, connection, socket: connection.websocket }
}

describe('unpatched, @libp2p/websockets', () => {
  it('shows nothing of a reverse proxy’s headers', async () => {
    const { connection } = await accept(webSockets(), undefined, { 'X-Forwarded-For': '203.0.113.7' })
    expect(String(connection.remoteAddr)).toMatch(/^\/ip4\/127\.0\.0\.1\//)
    expect(inspect(connection, { depth: 3 })).not.toContain('203.0.113.7')
  })

  it('cannot dial without a global WebSocket', async () => {
    vi.stubGlobal('WebSocket', undefined)
    await expect(createBare(webSockets()).dial(await findFreePort())).rejects.toThrow('WebSocket is not')
  })

  it('leaves the socket of a failed handshake open', async () => {
    const { port } = await listen(createMuteWebSocketServer())
    const controller = new AbortController()
    const dial = (await startLibp2p(webSockets())).dial(addressOf(port), { signal: controller.signal })
    await until('the socket is open', () => dialled[0]?.readyState === WebSocket.OPEN)
    const close = vi.spyOn(dialled[0] as WebSocket, 'close')
    controller.abort()
    await expect(dial).rejects.toThrow()
    await turn()
    expect([close.mock.calls, dialled[0]?.readyState]).toEqual([[], WebSocket.OPEN])
  })

  it('takes a large message in many fragments', async () => {
    const { client, connection } = await accept(webSockets())
    for (let count = 1; count <= 100; count++) client.send(Buffer.alloc(20_000), { fin: count === 100 })
    await until('it has arrived', () => connection.readBufferLength === 2_000_000)
  })
})

describe('a dial', () => {
  it('needs no global WebSocket, and fails with an error', async () => {
    vi.stubGlobal('WebSocket', undefined)
    const failure = createBare(repairedWebSockets()).dial(await findFreePort())
    await expect(failure).rejects.toBeInstanceOf(Error)
    await expect(failure).rejects.toThrow('ECONNREFUSED')
  })

  it.each([
    ['does not answer', createSilentServer],
    ['accepts the WebSocket and says nothing', createMuteWebSocketServer]
  ])('leaves no socket to a server that %s', async (_what, create) => {
    const server = create()
    let dials = 0
    server.on('connection', () => dials++)
    const { port, open } = await listen(server)
    await startNode(createKeyPair(), {
      peers: [addressOf(port).toString()],
      limits: { dialTimeoutMs: 200, redialMinMs: 10, redialMaxMs: 10 }
    })
    await until('some dials', () => dials >= 5)
    await until('only the last one is open', () => open.size <= 1)
  })
})

it('abort() of a connection closes the sockets at both ends, dialled and accepted', async () => {
  const listener = await startLibp2p(repairedWebSockets(), ['/ip4/127.0.0.1/tcp/0/ws'])
  const dialler = await startLibp2p(repairedWebSockets())
  for (const side of [dialler, listener]) {
    await dialler.dial(listener.getMultiaddrs())
    await until('both see the connection', () => listener.getConnections().length === 1)
    const other = side === dialler ? listener : dialler
    side.getConnections()[0]?.abort(new Error('cut'))
    await until('the other side sees the end', () => other.getConnections().length === 0)
  }
})

it.each([
  ['unpatched, waits for its peer to read', webSockets, 'closing'],
  ['is aborted', repairedWebSockets, 'aborted']
])('an accepted WebSocket whose handshake fails %s', async (_, create, status) => {
  const { connection } = await accept(create(), async (connection) => {
    connection.writableNeedsDrain = true
    // The unpatched library leaves the rejection of this call unhandled, when the peer hangs up.
    const close = connection.close.bind(connection)
    connection.close = () => close().catch(() => {})
    throw new Error('no handshake')
  })
  expect(connection.status).toBe(status)
})

it('an invalid frame ends its connection, and not the process', async () => {
  const { client } = await accept(repairedWebSockets())
  ;(client as unknown as { _socket: Socket })._socket.write(Buffer.from([0xff, 0x80, 0, 0, 0, 0]))
  expect((await once(client, 'close'))[0]).toBe(1002)
})

describe.each([
  ['is too large', TOO_BIG, 1, 1024 * 1024 + 1],
  ['comes in many fragments', POLICY_VIOLATION, 100, 1]
])('a stranger whose message %s is cut', (_, code, fragments, bytes) => {
  async function sendUntilClosed(socket: WebSocket): Promise<number> {
    const closed = once(socket, 'close')
    for (let count = 0; count < fragments; count++) socket.send(Buffer.alloc(bytes), { fin: false }, () => {})
    return (await closed)[0]
  }

  it('when it has dialled', async () => {
    const { client } = await accept(repairedWebSockets())
    expect(await sendUntilClosed(client)).toBe(code)
  })

  it('when it was dialled', async () => {
    const server = createHttpServer()
    const accepted = once(new WebSocketServer({ server }), 'connection')
    await createBare(repairedWebSockets()).dial((await listen(server)).port)
    expect(await sendUntilClosed((await accepted)[0])).toBe(code)
  })
})
