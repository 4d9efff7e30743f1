import { EventEmitter } from 'node:events'
import { type AddressInfo, createConnection, Server, type Socket } from 'node:net'
import { constants } from 'node:os'
import { RELAY_V2_HOP_CODEC, RELAY_V2_STOP_CODEC } from '@libp2p/circuit-relay-v2'
import { describe, expect, it, onTestFinished } from 'vitest'
import type { KeyPair } from '../../../src/base/crypto/index.ts'
import { HalfOpenSockets } from '../../../src/network/fairness/half-open.ts'
import { pingByStream } from '../../../src/network/patches/ping.ts'
import { NEEDS_LINUX } from '../../helpers/needs.ts'
import { startAttacker } from '../../unit/network/attacker.ts'
import { createKeyPairs, startCluster, startNode, until } from '../../unit/network/helpers.ts'

const MIB = 1024 * 1024
const LIMITS = {
  maxSilentSockets: 8,
  maxPendingConnections: 8,
  upgradeTimeoutMs: 30_000,
  inboundConnectionsPerSecond: 1000
}

/** What Node calls for each connection, or with the system's error in its place. */
type Listening = Server & { _handle: { onconnection(error: number): void } }

function openSilent(port: number, localAddress: string): { socket: Socket; isClosed: () => boolean } {
  const socket = createConnection({ port, host: '127.0.0.1', localAddress })
  let isClosed = false
  socket.on('error', () => {})
  socket.on('close', () => {
    isClosed = true
  })
  socket.resume()
  onTestFinished(() => void socket.destroy())
  return { socket, isClosed: () => isClosed }
}

it.each(['ws', 'tcp'])('a connection that the system cannot hand over ends no node (%s)', async (kind) => {
  const [pair, good] = createKeyPairs(2) as [KeyPair, KeyPair]
  const listen = kind === 'ws' ? { wsPort: 0, tcpPort: null } : { wsPort: null, tcpPort: 0 }
  const node = await startNode(pair, { listen })
  const address = node.network.addresses()[0] as string
  const { _getActiveHandles: listHandles } = process as unknown as { _getActiveHandles(): unknown[] }
  const server = listHandles().find((handle): handle is Listening => {
    return handle instanceof Server && (handle.address() as AddressInfo).port === Number(address.split('/')[4])
  })
  server?._handle.onconnection(-constants.errno.ENOMEM)
  const newcomer = await startNode(good, { peers: [address] })
  await until('the newcomer', () => node.network.connected().includes(newcomer.network.publicKey))
})

describe('connections that do not finish their handshake', { timeout: 60_000 }, () => {
  it.each(['ws', 'tcp'])(
    'keep nobody out, and those of the address that has most go first (%s)',
    NEEDS_LINUX,
    async (kind) => {
      const [pair, good] = createKeyPairs(2)
      if (pair === undefined || good === undefined) throw new Error('unreachable')
      const listen = kind === 'ws' ? { wsPort: 0, tcpPort: null } : { wsPort: null, tcpPort: 0 }
      const node = await startNode(pair, { listen, limits: LIMITS })
      const address = node.network.addresses()[0] as string
      const port = Number(address.split('/')[4])
      const idle = openSilent(port, '127.0.0.77')
      await new Promise((resolve) => idle.socket.once('connect', resolve))
      const flood = Array.from({ length: 50 }, () => openSilent(port, '127.0.0.66'))
      await until(
        'the limit',
        () => flood.filter(({ isClosed }) => isClosed()).length === 50 - LIMITS.maxPendingConnections + 1
      )
      expect(idle.isClosed()).toBe(false)
      expect(flood.at(-1)?.isClosed()).toBe(false)
      // As many as there is room for wait still, and a newcomer gets in.
      const newcomer = await startNode(good, { peers: [address] })
      await until('the newcomer', () => node.network.connected().includes(good.publicKey))
      expect(newcomer.network.connected()).toEqual([pair.publicKey])
      // A connection that is made does not count any more.
      for (let count = 0; count < 20; count++) flood.push(openSilent(port, '127.0.0.66'))
      await until(
        'the limit again',
        () => flood.filter(({ isClosed }) => !isClosed()).length < LIMITS.maxPendingConnections
      )
      expect(node.network.connected()).toEqual([good.publicKey])
    }
  )
})

it('a member finds a place however many addresses strangers come from', {
  ...NEEDS_LINUX,
  timeout: 60_000
}, async () => {
  const [pair, member] = createKeyPairs(2)
  if (pair === undefined || member === undefined) throw new Error('unreachable')
  const validators = () => [pair.publicKey, member.publicKey]
  const home = await startNode(member, { validators, listen: { host: '127.0.0.77' } })
  const node = await startNode(pair, { validators, peers: [home.address], limits: LIMITS })
  await until('they are connected', () => node.network.connected().length === 1)
  await home.network.stop()
  await until('they are not', () => node.network.connected().length === 0)
  const back = openSilent(node.wsPort, '127.0.0.77')
  await new Promise((resolve) => back.socket.once('connect', resolve))
  const flood = Array.from({ length: 50 }, (_, index) => openSilent(node.wsPort, `127.0.1.${index + 1}`))
  await until(
    'the limit',
    () => flood.filter(({ isClosed }) => isClosed()).length >= flood.length - LIMITS.maxSilentSockets
  )
  expect(back.isClosed()).toBe(false)
})

it('sockets from one network of IPv6 count as those of one address', () => {
  const closed: string[] = []
  const sockets = new HalfOpenSockets(3)
  const add = (remoteAddress: string): void => {
    const socket = Object.assign(new EventEmitter(), { remoteAddress, remotePort: 1 })
    sockets.add(Object.assign(socket, { destroy: () => closed.push(remoteAddress) }) as unknown as Socket, false)
  }
  for (const address of ['2001:db8:1::1', '2001:db8:2::1', '2001:db8:2::2', '2001:db8:2::3']) add(address)
  expect(closed).toEqual(['2001:db8:2::1'])
})

describe('streams before hello', { timeout: 60_000 }, () => {
  it('are few', async () => {
    const [target] = await startCluster(2, { limits: { helloTimeoutMs: 60_000 } })
    if (target === undefined) throw new Error('unreachable')
    await target.network.handle('echo', 1, {}, async (body) => body)
    const attacker = await startAttacker(target, false)
    const protocol = `/hp/${target.options.networkId}/echo/1`
    const first = await Promise.all(Array.from({ length: 6 }, () => attacker.connection.newStream(protocol)))
    const opening = Array.from({ length: 40 }, () => attacker.connection.newStream(protocol))
    // One that is reset immediately may not even seem to be open.
    const rest = (await Promise.allSettled(opening)).flatMap((each) =>
      each.status === 'fulfilled' ? [each.value] : []
    )
    await until('those above the limit are reset', () => rest.filter(({ status }) => status === 'open').length <= 2)
    expect(first.filter(({ status }) => status === 'open')).toHaveLength(6)
  })

  it('are not read, whatever they are for', async () => {
    const [pair] = createKeyPairs(1) as [KeyPair]
    const target = await startNode(pair, { limits: { helloTimeoutMs: 60_000 } })
    const { connection } = await startAttacker(target, false)
    const protocols = ['/meshsub/1.1.0', RELAY_V2_HOP_CODEC, RELAY_V2_STOP_CODEC, '/libp2p/dcutr']
    const streams = await Promise.all(protocols.map((protocol) => connection.newStream(protocol)))
    for (const stream of streams) stream.send(Buffer.alloc(2 * MIB))
    const unsent = (): number[] => streams.map(({ writeBufferLength }) => writeBufferLength)
    // What may go goes within some round trips.
    let left = ''
    for (let still = 0; still < 10; still++) {
      await pingByStream(connection, AbortSignal.timeout(20_000))
      if (unsent().join() !== left) still = 0
      left = unsent().join()
    }
    for (const bytes of unsent()) expect(bytes).toBeGreaterThan(MIB)
  })
})
