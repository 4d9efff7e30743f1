/** The layers of the two peer ports, from TCP up to each protocol that the node says it speaks. */
import { randomBytes } from 'node:crypto'
import protobuf from 'protobufjs/minimal.js'
import { networkIdOf } from '../../../src/base/codec/index.ts'
import { Verdict } from '../../../src/base/codec/pb/network.ts'
import { describeNetwork } from '../../../src/engine/peers/genesis.ts'
import { encodeHello, HELLO_PROTOCOL } from '../../../src/network/peers/hello.ts'
import { frame, gossipFrame } from '../../helpers/hostile-peer.ts'
import { REQUESTS } from '../../helpers/peer-attacks.ts'
import { type Caller, type Layer, type Message, message } from './layer.ts'
import { Noise, record } from './noise.ts'
import {
  agree,
  FRAME,
  field,
  MULTISTREAM,
  overWebSocket,
  type Pipe,
  prefixed,
  UPGRADE,
  webSocketFrame
} from './pipe.ts'
import { FLAG, TYPE, YAMUX, Yamux, yamuxFrame } from './yamux.ts'

const NOISE = '/noise'
const IDENTIFY = '/ipfs/id/1.0.0'
/** A number and some bytes, for a protocol that has no sample here. */
const ANY_PROTOBUF = Buffer.concat([Uint8Array.of(8, 1), field(2, Buffer.alloc(32, 7))])

const line = (text: string, wrap: Message['frame'] = (bytes) => bytes): Message =>
  message(`${text}\n`, 'text', (body) => wrap(prefixed(body)))
const greeting = (): Message[] => [line(MULTISTREAM), line(NOISE), message(new Noise().first, 'bytes', record)]

/** Callers take turns at the two ports. */
const dial = async (caller: Caller): Promise<Pipe> =>
  caller.number % 2 === 0 ? caller.dial('tcpport') : overWebSocket(await caller.dial('peerport'))

async function beginNoise(caller: Caller): Promise<{ pipe: Pipe; noise: Noise }> {
  const pipe = await agree(await dial(caller), NOISE)
  return { pipe, noise: await new Noise().begin(pipe) }
}

async function encrypt(caller: Caller): Promise<Pipe> {
  const { pipe, noise } = await beginNoise(caller)
  return noise.finish(pipe, caller.keys)
}

const multiplex = async (caller: Caller): Promise<Yamux> => new Yamux(await agree(await encrypt(caller), YAMUX))

function helloOf({ subject: { genesis, wireVersion }, keys }: Caller): Message[] {
  const hello = encodeHello({
    ...describeNetwork(genesis),
    role: 'observer',
    seq: 0,
    lcl: '00'.repeat(32),
    protocolVersion: wireVersion,
    agent: 'fuzzer',
    networkId: networkIdOf(genesis),
    publicKey: keys.publicKey,
    addresses: [],
    timeMs: Date.now(),
    instance: randomBytes(16).toString('hex'),
    alone: true,
    relay: false,
    observed: ''
  })
  return [hello, Verdict.encode({ accepted: true, code: 'ok', reason: '' })].map((body) =>
    message(body, 'protobuf', frame)
  )
}

/** Connects as an observer that has passed hello. */
async function enter(caller: Caller): Promise<Yamux> {
  const yamux = await multiplex(caller)
  const stream = await agree(await yamux.open(), HELLO_PROTOCOL)
  for (const { body } of helloOf(caller)) await stream.write(frame(body))
  await stream.readPrefixed()
  await stream.readPrefixed()
  return yamux
}

/** Hello takes the stream 1. */
const YAMUX_FRAMES = [
  yamuxFrame(TYPE.ping, FLAG.open, 0, 7),
  yamuxFrame(TYPE.window, FLAG.open, 3, 1024),
  yamuxFrame(TYPE.data, FLAG.none, 3, prefixed(Buffer.from(`${MULTISTREAM}\n`))),
  yamuxFrame(TYPE.data, FLAG.open | FLAG.finish, 5, prefixed(Buffer.from(`${MULTISTREAM}\n`))),
  yamuxFrame(TYPE.window, FLAG.open | FLAG.reset, 7, 0),
  yamuxFrame(TYPE.window, FLAG.none, 3, 1)
].map((bytes) => message(bytes, 'bytes'))

const TRANSPORT_LAYERS: Layer[] = [
  {
    name: 'peer tcp',
    answer: NOISE,
    open: async (caller) => ({ pipe: await caller.dial('tcpport'), messages: greeting() })
  },
  {
    name: 'peer upgrade',
    answer: 'HTTP/1.1 101',
    open: async (caller) => ({ pipe: await caller.dial('peerport'), messages: [message(UPGRADE, 'text')] })
  },
  {
    name: 'peer frames',
    async open(caller) {
      const pipe = await caller.dial('peerport')
      await overWebSocket(pipe)
      const messages = [
        message('ping', 'bytes', (body) => webSocketFrame(body, FRAME.ping)),
        line(MULTISTREAM, (body) => webSocketFrame(body, FRAME.begun)),
        line(NOISE, (body) => webSocketFrame(body, FRAME.continued)),
        message('text', 'text', (body) => webSocketFrame(body, FRAME.text))
      ]
      return { pipe, messages }
    }
  },
  {
    name: 'peer websocket',
    answer: NOISE,
    open: async (caller) => ({ pipe: await overWebSocket(await caller.dial('peerport')), messages: greeting() })
  },
  {
    name: 'noise',
    answer: '',
    async open(caller) {
      const { pipe, noise } = await beginNoise(caller)
      const identity = message(noise.identity(caller.keys), 'protobuf', (body) => noise.third(body))
      return {
        pipe,
        messages: [identity, ...[MULTISTREAM, YAMUX].map((text) => line(text, (body) => noise.seal(body)))]
      }
    }
  },
  {
    name: 'muxer choice',
    answer: YAMUX,
    open: async (caller) => ({
      pipe: await encrypt(caller),
      messages: [MULTISTREAM, '/other', YAMUX].map((text) => line(text))
    })
  },
  {
    name: 'yamux',
    answer: MULTISTREAM,
    open: async (caller) => ({ pipe: await agree(await encrypt(caller), YAMUX), messages: YAMUX_FRAMES })
  },
  {
    name: 'yamux after hello',
    open: async (caller) => ({ pipe: (await enter(caller)).below, messages: YAMUX_FRAMES })
  },
  {
    name: 'protocol choice',
    answer: HELLO_PROTOCOL,
    async open(caller) {
      const pipe = await (await multiplex(caller)).open()
      return { pipe, messages: [MULTISTREAM, '/other', HELLO_PROTOCOL].map((text) => line(text)) }
    }
  },
  {
    name: 'hello',
    answer: 'ok',
    async open(caller) {
      const pipe = await agree(await (await multiplex(caller)).open(), HELLO_PROTOCOL)
      return { pipe, messages: helloOf(caller) }
    }
  }
]

function sampleOf(protocol: string, name: string, networkId: string): Message {
  if (protocol.startsWith('/hp/')) return message(REQUESTS[name]?.() ?? ANY_PROTOBUF, 'protobuf', frame)
  if (protocol.includes('ping')) return message(Buffer.alloc(32, 1), 'bytes')
  // A relay's type 0 asks for a reservation.
  if (protocol.endsWith('/hop')) return message(Uint8Array.of(8, 0), 'protobuf', prefixed)
  if (!protocol.includes('sub/')) return message(ANY_PROTOBUF, 'protobuf', prefixed)
  const rpc = protobuf.Reader.create(gossipFrame(networkId, 'consensus', ANY_PROTOBUF)).bytes()
  const subscription = field(1, Uint8Array.of(8, 1), field(2, Buffer.from(`/hp/${networkId}/consensus/1`)))
  return message(Buffer.concat([subscription, rpc]), 'protobuf', prefixed)
}

/** Asks the node for its protocols, so that a new one is fuzzed without an entry here. */
async function listProtocols(caller: Caller): Promise<string[]> {
  const stream = await agree(await (await enter(caller)).open(), IDENTIFY)
  const reader = protobuf.Reader.create(await stream.readPrefixed())
  caller.socket?.destroy()
  const protocols: string[] = []
  while (reader.pos < reader.len) {
    const tag = reader.uint32()
    if (tag >>> 3 === 3) protocols.push(reader.string())
    else reader.skipType(tag & 7)
  }
  if (!protocols.includes(HELLO_PROTOCOL)) throw new Error('the node has not named its protocols')
  return protocols.filter((protocol) => protocol !== HELLO_PROTOCOL).sort()
}

export async function findPeerLayers(asking: Caller): Promise<Layer[]> {
  const networkId = networkIdOf(asking.subject.genesis)
  const protocols = (await listProtocols(asking)).map((protocol): Layer => {
    const short = protocol.replace(`/${networkId}`, '')
    return {
      name: `protocol ${short}`,
      async open(caller) {
        // Every third caller skips hello. A node that is started again has another network id.
        const yamux = await (caller.number % 3 === 2 ? multiplex(caller) : enter(caller))
        const ownId = networkIdOf(caller.subject.genesis)
        const pipe = await agree(await yamux.open(), protocol.replace(networkId, ownId))
        return { pipe, messages: [sampleOf(protocol, short.split('/')[2] ?? '', ownId)] }
      }
    }
  })
  return [...TRANSPORT_LAYERS, ...protocols]
}
