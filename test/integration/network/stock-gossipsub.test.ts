import { randomBytes } from 'node:crypto'
import { type GossipsubOpts, gossipsub, StrictNoSign, TopicValidatorResult } from '@libp2p/gossipsub'
import { identify } from '@libp2p/identify'
import type { StreamMessageEvent } from '@libp2p/interface'
import { noise } from '@libp2p/noise'
import { webSockets } from '@libp2p/websockets'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'
import { describe, expect, it, onTestFinished } from 'vitest'
import { blake3, createKeyPair } from '../../../src/base/crypto/index.ts'
import { toPrivateKey } from '../../../src/network/addresses/peer-id.ts'
import { HELLO_PROTOCOL } from '../../../src/network/peers/hello.ts'
import type { Topic } from '../../../src/network/types.ts'
import { sayHello } from '../../helpers/say-hello.ts'
import { gossipData, gossipFrame, startAttacker } from '../../unit/network/attacker.ts'
import { NETWORK_ID, startNode, type TestNode, until, waitReady } from '../../unit/network/helpers.ts'

type Score = { deliveryRecords: { queue: { length: number } } }

const TOPICS = ['consensus', 'npl'] as const
const MIB = 1024 * 1024
const nameOf = (topic: Topic): string => `/hp/${NETWORK_ID}/${topic}/1`

/** js-libp2p and gossipsub as they come, with the signature policy and message id of protocols/network.md. */
async function startStockPeer(options: Partial<GossipsubOpts> = {}) {
  const pair = createKeyPair()
  const msgIdFn = ({ data }: { data: Uint8Array }) => blake3(data).subarray(0, 20)
  const node = await createLibp2p({
    privateKey: toPrivateKey(pair),
    addresses: { listen: ['/ip4/127.0.0.1/tcp/0/ws'] },
    transports: [webSockets()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    connectionMonitor: { enabled: false },
    services: { identify: identify(), pubsub: gossipsub({ globalSignaturePolicy: StrictNoSign, msgIdFn, ...options }) }
  })
  onTestFinished(async () => {
    // gossipsub's stop would wait for a peer that reads nothing.
    for (const connection of node.getConnections()) connection.abort(new Error('the test is over'))
    await node.stop()
  })
  const { pubsub } = node.services
  for (const topic of TOPICS) pubsub.subscribe(nameOf(topic))
  const asTarget = { address: String(node.getMultiaddrs()[0]) } as TestNode
  return { node, pubsub, publicKey: pair.publicKey, asTarget }
}

it('a stock js-libp2p peer and a node hear each other on both topics', { timeout: 60_000 }, async () => {
  const { network, address, options } = await startNode(createKeyPair())
  const { node, pubsub, publicKey } = await startStockPeer()
  const [atNode, atPeer]: [string[], string[]] = [[], []]
  for (const topic of TOPICS) {
    network.onGossip(topic, (content, from) => {
      atNode.push(`${topic} ${Buffer.from(content)} ${from}`)
      return 'accept'
    })
  }
  pubsub.addEventListener('message', ({ detail }) => atPeer.push(`${detail.topic} ${Buffer.from(detail.data)}`))
  pubsub.subscribe('a topic of its own')

  const connection = await node.dial(multiaddr(address))
  const self = { networkId: NETWORK_ID, publicKey, description: options.node.describe() }
  await sayHello(await connection.newStream(HELLO_PROTOCOL), self, network.publicKey)
  await waitReady(network, [publicKey])
  await until('it knows the subscriptions', () =>
    TOPICS.every((each) => pubsub.getSubscribers(nameOf(each)).length > 0)
  )

  for (const topic of TOPICS) {
    await pubsub.publish(nameOf(topic), gossipData(topic, 'in'))
    await network.publish(topic, Buffer.from('out'))
  }
  await until('the messages of the peer have arrived', () => atNode.length >= 2)
  // Nothing orders messages of different topics, or a repeated one against the published ones.
  expect(atNode.sort()).toEqual([`consensus in ${publicKey}`, `npl in ${publicKey}`])
  // A stock peer may later gossip this one back.
  network.repeatTo(publicKey, 'npl', Buffer.from('again'))
  await until('the messages of the node have arrived', () => atPeer.length >= 3)
  expect(atPeer.sort()).toEqual(
    [
      `${nameOf('consensus')} ${gossipData('consensus', 'out')}`,
      `${nameOf('npl')} ${gossipData('npl', 'out')}`,
      `${nameOf('npl')} ${gossipData('npl', 'again')}`
    ].sort()
  )
  expect(network.peer(publicKey)).toMatchObject({ connected: true, score: 0 })
})

describe('unpatched, gossipsub', { timeout: 60_000 }, () => {
  it('reads on while its validator is busy', async () => {
    const { pubsub, asTarget } = await startStockPeer({ awaitRpcHandler: true, awaitRpcMessageHandler: true })
    let validated = 0
    pubsub.topicValidators.set(nameOf('npl'), () => {
      validated++
      return new Promise<TopicValidatorResult>(() => {})
    })
    const stream = await (await startAttacker(asTarget, false)).openGossip()
    // More than the largest window of yamux.
    for (let count = 0; count < 20; count++) stream.send(gossipFrame('npl', Buffer.alloc(MIB, count)))
    await until('all is taken', () => stream.writeBufferLength === 0 && validated > 0)
    expect(validated).toBe(1)
  })

  it('keeps a record of each validation result, and none of a message whose result never comes, whose copies it drops', async () => {
    const { pubsub, asTarget } = await startStockPeer()
    const validated: string[] = []
    pubsub.topicValidators.set(nameOf('npl'), (_, { data }) => {
      validated.push(Buffer.from(data).toString())
      return validated.at(-1) === 'ignored' ? TopicValidatorResult.Ignore : new Promise<TopicValidatorResult>(() => {})
    })
    const { deliveryRecords } = (pubsub as unknown as { score: Score }).score
    const stream = await (await startAttacker(asTarget, false)).openGossip()
    for (const text of ['ignored', 'open', 'open', 'last']) stream.send(gossipFrame('npl', Buffer.from(text)))
    await until('the last one', () => validated.includes('last') && deliveryRecords.queue.length > 0)
    expect(validated).toEqual(['ignored', 'open', 'last'])
    // One is of the result, and one of the copy.
    expect(deliveryRecords.queue.length).toBe(2)
  })

  it('lets a vote wait behind the party line', async () => {
    const { pubsub, asTarget } = await startStockPeer({ D: 0, Dlo: 0, Dout: 0, Dscore: 0 })
    const stream = await (await startAttacker(asTarget, false)).neglectGossip([...TOPICS])
    await until('it is subscribed', () => pubsub.getSubscribers(nameOf('npl')).length === 1)
    await until('the stream is in use', () => stream.readBufferLength > 0)
    const [vote, ...talk] = [randomBytes(100), ...Array.from({ length: 4 }, () => randomBytes(MIB / 2))]
    for (const words of talk) await pubsub.publish(nameOf('npl'), words)
    await pubsub.publish(nameOf('consensus'), vote)
    const received: Uint8Array[] = []
    stream.addEventListener('message', ({ data }: StreamMessageEvent) => received.push(data.subarray()))
    stream.resume()
    await until('the vote has come', () => Buffer.concat(received).includes(vote))
    expect(Buffer.concat(received).indexOf(vote)).toBeGreaterThan(2 * MIB)
  })

  it('keeps a backlog for each slow peer, whatever their sum', async () => {
    const options = { D: 0, Dlo: 0, Dout: 0, Dscore: 0, maxOutboundBufferSize: 2 * MIB }
    const { node, pubsub, asTarget } = await startStockPeer(options)
    for (let count = 0; count < 3; count++) {
      const stream = await (await startAttacker(asTarget, false)).neglectGossip()
      await until('the stream is in use', () => stream.readBufferLength > 0)
    }
    await until('they are subscribed', () => pubsub.getSubscribers(nameOf('consensus')).length === 3)
    await pubsub.publish(nameOf('consensus'), randomBytes(2 * MIB))
    const streams = node.getConnections().flatMap((connection) => connection.streams)
    expect(streams.reduce((sum, stream) => sum + stream.writeBufferLength, 0)).toBeGreaterThan(4 * MIB)
  })
})
