import { randomBytes } from 'node:crypto'
import { circuitRelayTransport, RELAY_V2_HOP_CODEC } from '@libp2p/circuit-relay-v2'
import { identify } from '@libp2p/identify'
import type { Connection, PeerId, Stream } from '@libp2p/interface'
import type { TransportManager } from '@libp2p/interface-internal'
import { noise } from '@libp2p/noise'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'
import { onTestFinished } from 'vitest'
import { createKeyPair, type KeyPair } from '../../../src/base/crypto/index.ts'
import type { PublicKey } from '../../../src/base/model/index.ts'
import { toPrivateKey, toPublicKey } from '../../../src/network/addresses/peer-id.ts'
import { repairedWebSockets } from '../../../src/network/patches/websockets.ts'
import { HELLO_PROTOCOL } from '../../../src/network/peers/hello.ts'
import type { Topic } from '../../../src/network/types.ts'
import { sayHello } from '../../helpers/say-hello.ts'
import { varint } from '../../helpers/varint.ts'
import { NETWORK_ID, type TestNode } from './helpers.ts'

export interface Attacker {
  publicKey: PublicKey
  connection: Connection
  /** A stream on which gossipsub of the target listens. */
  openGossip(): Promise<Stream>
  /** Subscribes to the topics, consensus unless given; the stream on which the target sends them, of which nothing is read. */
  neglectGossip(topics?: Topic[]): Promise<Stream>
  isCut(): boolean
  /** Asks the target to be its relay. */
  reserve(): Promise<{ limit: unknown; ttlMs: number }>
  /** One more connection beside the others, with a hello of its own. */
  connectAgain(): Promise<Connection>
  dial(address: string): Promise<Connection>
}

const GOSSIP_PROTOCOL = '/meshsub/1.1.0'

interface Circuit {
  reservationStore: {
    addRelay(
      peer: PeerId,
      type: 'configured'
    ): Promise<{ details: { reservation: { limit?: unknown; expire: bigint } } }>
  }
}

/**
 * A libp2p node of no manners that dials the target; with `hello` it passes hello first. With `onReserve` it says that it is a
 * relay, and never answers who wants to use it.
 */
export async function startAttacker(
  target: TestNode,
  hello: boolean,
  options: { relay?: boolean; pair?: KeyPair; onReserve?: () => void } = {}
): Promise<Attacker> {
  const { pair = createKeyPair(), onReserve } = options
  const node = await createLibp2p({
    privateKey: toPrivateKey(pair),
    transports: [repairedWebSockets(), tcp(), ...(options.relay === true ? [circuitRelayTransport()] : [])],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    connectionMonitor: { enabled: false },
    services: { identify: identify() }
  })
  onTestFinished(() => void node.stop())
  if (onReserve !== undefined) await node.handle(RELAY_V2_HOP_CODEC, onReserve)
  const connection = await node.dial(multiaddr(target.address))
  const instance = randomBytes(16).toString('hex')
  const greet = async (on: Connection, alone: boolean): Promise<void> => {
    const self = { networkId: NETWORK_ID, publicKey: pair.publicKey, description: target.options.node.describe() }
    const stream = await on.newStream(HELLO_PROTOCOL)
    const relay = onReserve !== undefined
    await sayHello(stream, self, toPublicKey(on.remotePeer) as PublicKey, { instance, alone, relay })
  }
  if (hello) await greet(connection, true)
  return {
    publicKey: pair.publicKey,
    connection,
    openGossip: () => connection.newStream(GOSSIP_PROTOCOL),
    neglectGossip: async (topics = ['consensus']) => {
      const received = new Promise<Stream>((resolve) => {
        void node.handle(GOSSIP_PROTOCOL, (stream) => {
          stream.pause()
          resolve(stream)
        })
      })
      const subscriptions = topics.map((topic) => {
        return field(1, Buffer.concat([Buffer.from([8, 1]), field(2, Buffer.from(`/hp/${NETWORK_ID}/${topic}/1`))]))
      })
      const rpc = Buffer.concat(subscriptions)
      const own = await connection.newStream(GOSSIP_PROTOCOL)
      own.send(Buffer.concat([varint(rpc.length), rpc]))
      return await received
    },
    isCut: () => connection.status !== 'open',
    connectAgain: async () => {
      const another = await node.dial(multiaddr(target.address), { force: true })
      await greet(another, false)
      return another
    },
    dial: (address) => node.dial(multiaddr(address), { signal: AbortSignal.timeout(5000) }),
    reserve: async () => {
      const { transportManager } = (node as unknown as { components: { transportManager: TransportManager } })
        .components
      const circuit = transportManager.getTransports().find((each) => 'reservationStore' in each) as unknown as Circuit
      const { details } = await circuit.reservationStore.addRelay(connection.remotePeer, 'configured')
      const { limit, expire } = details.reservation
      return { limit, ttlMs: Number(expire) * 1000 - Date.now() }
    }
  }
}

/**
 * A libp2p node that listens and knows no protocol of ours, as one of another version.
 *
 * @param onHello it takes the stream for hello and never says a word
 */
export async function startStranger(onHello?: () => void): Promise<{ publicKey: PublicKey; address: string }> {
  const pair = createKeyPair()
  const node = await createLibp2p({
    privateKey: toPrivateKey(pair),
    addresses: { listen: ['/ip4/127.0.0.1/tcp/0/ws'] },
    transports: [repairedWebSockets()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    connectionMonitor: { enabled: false },
    services: { identify: identify() }
  })
  onTestFinished(() => void node.stop())
  if (onHello !== undefined) await node.handle(HELLO_PROTOCOL, onHello)
  return { publicKey: pair.publicKey, address: String(node.getMultiaddrs()[0]) }
}

function field(number: number, body: Uint8Array): Buffer {
  return Buffer.concat([varint(number * 8 + 2), varint(body.length), body])
}

/** A length-prefixed gossipsub RPC with one message on a topic. */
export function gossipFrame(topic: 'consensus' | 'npl', data: Uint8Array, extra: Uint8Array = Buffer.alloc(0)): Buffer {
  const message = Buffer.concat([field(2, data), field(4, Buffer.from(`/hp/${NETWORK_ID}/${topic}/1`)), extra])
  const rpc = field(2, message)
  return Buffer.concat([varint(rpc.length), rpc])
}

/** Our own header before the content. */
export function gossipData(topic: 'consensus' | 'npl', content: string | Uint8Array): Buffer {
  return Buffer.concat([Buffer.from([topic === 'consensus' ? 1 : 2, 0, 0, 0, 0]), Buffer.from(content)])
}
