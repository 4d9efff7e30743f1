import { randomBytes } from 'node:crypto'
import { connect, type Socket } from 'node:net'
import { describe, expect, it } from 'vitest'
import { WebSocket } from 'ws'
import { checkOneChain } from '../../helpers/chain.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { Cluster } from '../../helpers/cluster.ts'
import { watchMemory } from '../../helpers/memory-watch.ts'
import { HOST } from '../../helpers/ports.ts'
import { PATIENCE_MS } from '../../helpers/wait.ts'

const MIB = 1024 * 1024
/** What one node may need beyond its memory at rest while it is attacked. */
const MEMORY_BYTES = 250 * MIB

/** Sends the bytes over TCP; resolves when the node has closed the connection, or took all and says nothing more. */
function sendRaw(port: number, bytes: Uint8Array): Promise<void> {
  return new Promise((resolve) => {
    const socket = connect(port, HOST)
    const timer = setTimeout(() => socket.destroy(), 3000)
    socket.on('error', () => {})
    socket.on('close', () => {
      clearTimeout(timer)
      resolve()
    })
    socket.on('data', () => {})
    socket.write(bytes)
  })
}

/** Sends messages over a WebSocket; resolves with the close code, 0 when the node had not closed it in time. */
function sendMessages(port: number, messages: (string | Uint8Array)[], timeoutMs = PATIENCE_MS): Promise<number> {
  return new Promise((resolve) => {
    const socket = new WebSocket(`ws://${HOST}:${port}`, { perMessageDeflate: false })
    const timer = setTimeout(() => {
      resolve(0)
      socket.terminate()
    }, timeoutMs)
    socket.on('error', () => {})
    socket.on('open', () => {
      for (const message of messages) socket.send(message, () => {})
    })
    socket.on('close', (code) => {
      clearTimeout(timer)
      resolve(code)
    })
  })
}

/** Connections that are opened and never say a word. */
async function openSilent(port: number, count: number): Promise<Socket[]> {
  const sockets = Array.from({ length: count }, () => connect(port, HOST).on('error', () => {}))
  await Promise.all(sockets.map((socket) => new Promise((resolve) => socket.once('connect', resolve))))
  return sockets
}

describe('garbage on the ports of a node', () => {
  it('neither stops the ledgers nor the service, and memory stays bounded', async () => {
    const cluster = await Cluster.start({ contract: 'echo', config: { pubmaxsize: MIB } })
    const node = cluster.node(0)
    const { pubport, peerport, tcpport } = node.ports
    const user = await cluster.connect(0)
    await user.ask('before\n')
    const memoryGrowth = watchMemory([node])

    const silent = (await Promise.all([pubport, peerport, tcpport].map((port) => openSilent(port, 60)))).flat()
    onCleanup(async () => {
      for (const socket of silent) socket.destroy()
    })
    const garbage = [
      randomBytes(MIB),
      Buffer.alloc(8 * MIB),
      Buffer.from('GET / HTTP/1.1\r\nHost: x\r\n\r\n'),
      Buffer.from(`GET / HTTP/1.1\r\nX: ${'y'.repeat(100_000)}\r\n\r\n`),
      Buffer.from('\x13/multistream/1.0.0\n\x07/noise\n\xff\xff', 'latin1'),
      Buffer.from([0xff, 0xff, 0xff, 0xff, 0x0f])
    ]
    const helo = {
      type: 'helo',
      challenge: '00'.repeat(32),
      pubkey: '11'.repeat(32),
      timestamp: 1,
      sig: '22'.repeat(64)
    }
    const raw = [pubport, peerport, tcpport].flatMap((port) => garbage.map((bytes) => sendRaw(port, bytes)))
    const toPeers = [
      [randomBytes(100_000)],
      [randomBytes(16 * MIB)],
      ['\x13/multistream/1.0.0\n', randomBytes(70_000)]
    ].map((messages) => sendMessages(peerport, messages, 8000))
    const toUsers = [
      sendMessages(pubport, [randomBytes(100)]),
      sendMessages(pubport, ['{"type":"helo"}']),
      sendMessages(pubport, [JSON.stringify(helo)]),
      sendMessages(pubport, ['['.repeat(4000)]),
      sendMessages(pubport, [randomBytes(16 * MIB)])
    ]
    const codes = await Promise.all(toUsers)
    await Promise.all([...raw, ...toPeers])
    expect(codes).toEqual([4000, 4000, 4001, 4000, expect.any(Number)])
    // 1006: cut in the middle of the message.
    expect([1009, 4000, 1006]).toContain(codes[4])

    const tooLarge = await cluster.connect(0)
    tooLarge.send(Buffer.alloc(2 * MIB))
    await cluster.waitUntil('the close', () => tooLarge.closes.length > 0)
    expect(tooLarge.closes[0]).toMatch(/^1009 /)

    expect(await user.ask('after\n')).toBe('AFTER\n')
    expect(await (await cluster.connect(0)).ask('a newcomer\n')).toBe('A NEWCOMER\n')
    await cluster.closeLedgers(3, user, 'more\n')
    await cluster.waitUntilReady()
    expect(memoryGrowth()).toBeLessThan(MEMORY_BYTES)
    expect(node.log().filter(({ level }) => level >= 50)).toEqual([])
    await cluster.stopAll()
    await checkOneChain(cluster.nodes)
  })
})
