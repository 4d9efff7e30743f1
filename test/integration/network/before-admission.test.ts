/** What a caller gets from a node's peer port before its handshake, before a protocol is agreed, and before hello. */
import { once } from 'node:events'
import { createConnection, Socket } from 'node:net'
import { identify } from '@libp2p/identify'
import { type Connection, type Stream, type StreamMuxer, stop } from '@libp2p/interface'
import { noise } from '@libp2p/noise'
import { ping } from '@libp2p/ping'
import { tcp } from '@libp2p/tcp'
import { lpStream } from '@libp2p/utils'
import { webSockets } from '@libp2p/websockets'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'
import { describe, expect, it, onTestFinished } from 'vitest'
import { WebSocket } from 'ws'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { assemble } from '../../../src/network/assemble.ts'
import { Network } from '../../../src/network/network.ts'
import { pingConnection } from '../../../src/network/patches/ping.ts'
import { socketOf } from '../../../src/network/patches/socket.ts'
import { HELLO_PROTOCOL } from '../../../src/network/peers/hello.ts'
import { sayHello } from '../../helpers/say-hello.ts'
import { startAttacker } from '../../unit/network/attacker.ts'
import { startNode, type TestNode, until } from '../../unit/network/helpers.ts'

const KIB = 1024
const HEADER = '\x13/multistream/1.0.0\n'
const LIST = '\x03ls\n'
const UPGRADE = `GET / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${'A'.repeat(22)}==\r\n\r\n`
/** No timeout ends a socket in these tests, unless they say so. */
const PATIENT = { upgradeTimeoutMs: 600_000, helloTimeoutMs: 600_000 }

type Overrides = Parameters<typeof startNode>[1]
const start = (more: Overrides = {}) => startNode(createKeyPair(), { limits: PATIENT, listen: { tcpPort: 0 }, ...more })
const tcpAddressOf = ({ network }: TestNode): string => network.addresses().find((each) => !each.includes('/ws')) ?? ''
const portOf = (address: string): number => Number(address.split('/')[4])

/** Sends the bytes, and returns all that the node has answered when it closes the socket. */
async function answerTo(port: number, ...chunks: (string | Buffer)[]): Promise<string> {
  const socket = createConnection(port, '127.0.0.1').on('error', () => {})
  onTestFinished(() => void socket.destroy())
  let answer = ''
  socket.on('data', (data) => (answer += data.toString('latin1')))
  for (const chunk of chunks) socket.write(chunk)
  await until('the node closes the socket', () => socket.closed)
  return answer
}

function frame(opcode: number, body: Buffer, length = body.length): Buffer {
  const size = length < 126 ? [length] : [127, 0, 0, 0, 0, 0, length >> 16, (length >> 8) & 0xff, length & 0xff]
  return Buffer.concat([Buffer.of(0x80 | opcode, 0x80 | (size[0] as number), ...size.slice(1), 0, 0, 0, 0), body])
}

const repeated = (chunk: Buffer, times: number): Buffer => Buffer.concat(Array(times).fill(chunk))
const count = (text: string, part: string): number => text.split(part).length - 1

/** A stream on which no protocol is proposed yet. */
async function openBare(connection: Connection): Promise<Stream> {
  return await (connection as unknown as { muxer: StreamMuxer }).muxer.createStream()
}

/** The node's own end of a socket. */
function acceptedEndOf({ localPort }: Socket): Socket {
  const { _getActiveHandles: listHandles } = process as unknown as { _getActiveHandles(): unknown[] }
  return listHandles().find((handle) => handle instanceof Socket && handle.remotePort === localPort) as Socket
}

describe('before its handshake, a socket', () => {
  it('gets a few replies, however many lines it sends', async () => {
    const node = await start()
    const lines = Buffer.from(HEADER.repeat(1000))
    const overWs = await answerTo(node.wsPort, UPGRADE, frame(2, lines))
    const overTcp = await answerTo(portOf(tcpAddressOf(node)), lines)
    for (const answer of [overWs, overTcp]) expect(count(answer, 'multistream')).toBeLessThanOrEqual(16)
  })

  it('is closed when it has sent too much, in whatever form', async () => {
    const { wsPort } = await start()
    await answerTo(wsPort, UPGRADE, frame(2, Buffer.alloc(200 * KIB, 0xff), 1000 * KIB))
    await answerTo(wsPort, UPGRADE, repeated(frame(9, Buffer.alloc(100)), 2000))
    await answerTo(wsPort, UPGRADE, repeated(frame(2, Buffer.alloc(0)), 30_000))
    await answerTo(wsPort, 'POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 999999999\r\n\r\n')
    await answerTo(wsPort, UPGRADE, frame(2, Buffer.alloc(100, 0xff)))
  })

  it('is closed when its handshake comes in countless pieces', async () => {
    const socket = new WebSocket(`ws://127.0.0.1:${(await start()).wsPort}`)
    await once(socket, 'open')
    socket.send(Buffer.from(`${HEADER}\x07/noise\n\xff\xff`, 'latin1'))
    await once(socket, 'message')
    for (let piece = 0; piece < 2000; piece++) socket.send(Buffer.of(0))
    await once(socket, 'close')
  })

  it('gets one answer to plain HTTP', async () => {
    const answer = await answerTo((await start()).wsPort, 'GET / HTTP/1.1\r\nHost: x\r\n\r\n'.repeat(5))
    expect(count(answer, 'HTTP/1.1 400')).toBe(1)
  })

  it('has one deadline for all its steps, which ends with the handshake', async () => {
    const node = await start({ limits: { ...PATIENT, upgradeTimeoutMs: 5000 } })
    const { connection } = await startAttacker(node, true)
    const stalled = ['', 'GET / HT', UPGRADE].map((text) => answerTo(node.wsPort, text))
    await Promise.all([...stalled, ...['', HEADER].map((text) => answerTo(portOf(tcpAddressOf(node)), text))])
    expect(await pingConnection(connection, AbortSignal.timeout(20_000))).toBeGreaterThan(0)
  })
})

describe('before its protocol is agreed, a stream', () => {
  it('gets a few replies, and is reset alone', async () => {
    const { connection } = await startAttacker(await start(), false)
    const stream = await openBare(connection)
    let answer = ''
    stream.addEventListener('message', ({ data }) => (answer += Buffer.from(data.subarray()).toString()))
    stream.send(Buffer.from(HEADER + LIST.repeat(5000)))
    await until('the reset', () => stream.status !== 'open')
    expect(count(answer, '/hp/hello/1')).toBeLessThan(16)
    expect(connection.status).toBe('open')
  })

  it('may not arrive in countless pieces, also while it waits for hello', async () => {
    const { connection } = await startAttacker(await start(), false)
    const [bare, waiting] = [await openBare(connection), await connection.newStream('/meshsub/1.1.0')]
    bare.send(Buffer.of(0xff, 0x07))
    for (let piece = 0; piece < 300; piece++) for (const stream of [bare, waiting]) stream.send(Buffer.of(0x41))
    await until('the resets', () => bare.status !== 'open' && waiting.status !== 'open')
  })

  it('may bring its first data right behind its proposal, and any amount later', async () => {
    const node = await start()
    await node.network.handle('size', 1, { maxRequestBytes: 1024 * KIB }, async (body) => Buffer.from(`${body.length}`))
    const stream = await openBare((await startAttacker(node, true)).connection)
    const protocol = `/hp/${node.options.networkId}/size/1\n`
    const proposal = Buffer.from(HEADER + String.fromCharCode(protocol.length) + protocol)
    const frames = lpStream(stream)
    stream.send(Buffer.concat([proposal, Buffer.of(0x81, 0x80, 0x20, 0), Buffer.alloc(512 * KIB)]))
    for (const _ of ['header', 'agreement']) await frames.read()
    expect(Buffer.from((await frames.read()).subarray(1)).toString()).toBe(`${512 * KIB}`)
  })
})

describe('before hello', () => {
  it('a handler gets no stream, whoever has registered it', async () => {
    const node = await start()
    await node.network.stop()
    const parts = await assemble({ ...node.options, listen: { ...node.options.listen, wsPort: node.wsPort } })
    const network = new Network(parts)
    onTestFinished(() => network.stop())
    const served: string[] = []
    await parts.endpoint.node.handle(
      '/webrtc-signaling/0.0.1',
      (_, { remotePeer }) => void served.push(`${remotePeer}`)
    )
    await network.start()
    const [early, admitted] = [await startAttacker(node, false), await startAttacker(node, true)]
    await early.connection.newStream('/webrtc-signaling/0.0.1')
    await admitted.connection.newStream('/webrtc-signaling/0.0.1')
    await until('the admitted peer is served', () => served.length > 0)
    await pingConnection(early.connection, AbortSignal.timeout(20_000))
    expect(served).toHaveLength(1)
  })

  it('a closed network offers a stranger only the ways in, and does not name itself', async () => {
    const { options } = await start()
    const node = await start({
      restrict: true,
      node: { ...options.node, invitation: () => Buffer.of(), enter: () => 'no', introduce: async () => {} }
    })
    const { connection } = await startAttacker(node, false)
    const frames = lpStream(await openBare(connection))
    for (const line of [HEADER, LIST]) await frames.write(Buffer.from(line.slice(1)))
    await frames.read()
    const listed = Buffer.from((await frames.read()).subarray()).toString()
    expect(listed.match(/\/[ -~]+/g)).toEqual([
      '/hp/entry/1',
      '/hp/hello/1',
      '/hp/introduce/1',
      '/hp/join/1',
      '/hp/knock/1'
    ])
    await expect(connection.newStream('/ipfs/ping/1.0.0')).rejects.toThrow()
  })

  it('a stock libp2p peer connects to an open network by each transport, identifies the node and pings it', async () => {
    const node = await start()
    for (const address of [node.address, tcpAddressOf(node)]) {
      const stock = await createLibp2p({
        transports: [webSockets(), tcp()],
        connectionEncrypters: [noise()],
        streamMuxers: [yamux()],
        services: { identify: identify({ runOnConnectionOpen: false }), ping: ping() }
      })
      onTestFinished(() => stop(stock))
      const connection = await stock.dial(multiaddr(address))
      expect((await stock.services.identify.identify(connection)).agentVersion).toBe('hp-p2p/test')
      expect(await stock.services.ping.ping(connection.remotePeer)).toBeGreaterThanOrEqual(0)
    }
  })
})

it('a peer that ignores the close does not keep the socket of a closed connection', async () => {
  const node = await start()
  const { connection, publicKey } = await startAttacker(node, false)
  const socket = socketOf(connection) as Socket
  const accepted = acceptedEndOf(socket)
  const stream = await connection.newStream(HELLO_PROTOCOL)
  const self = { networkId: '77'.repeat(32), publicKey: publicKey, description: node.options.node.describe() }
  // The node refuses this hello and closes gracefully. This end of the WebSocket never answers that.
  Object.assign(socket, { end: () => socket, destroy: () => socket })
  Reflect.get(connection, 'maConn').websocket.close = () => {}
  onTestFinished(() => void Socket.prototype.destroy.call(socket))
  await sayHello(stream, self, node.keyPair.publicKey).catch(() => {})
  await stream.close()
  await until('the node closes the socket', () => accepted.destroyed)
})

it('a node that shuts out untrusted peers keeps its validators, and takes the others again later', async () => {
  const validator = createKeyPair()
  const node = await start({ validators: () => [validator.publicKey] })
  const [member, observer] = [await startAttacker(node, true, { pair: validator }), await startAttacker(node, true)]
  node.network.shutOutUntrusted(600_000)
  await until('the observer is cut', observer.isCut)
  await expect(startAttacker(node, true)).rejects.toThrow()
  await member.connectAgain()
  expect(node.network.connected()).toEqual([validator.publicKey])
  node.network.shutOutUntrusted(0)
  await startAttacker(node, true)
})
