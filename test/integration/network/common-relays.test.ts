import { once } from 'node:events'
import { createServer } from 'node:http'
import { type AddressInfo, createServer as createTcpServer } from 'node:net'
import { describe, expect, it, onTestFinished } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { assemble } from '../../../src/network/assemble.ts'
import { toPeerId } from '../../../src/network/index.ts'
import { Network } from '../../../src/network/network.ts'
import { diagnose } from '../../../src/operator/diagnosis/missing-peers.ts'
import { findFreePort, HOST } from '../../helpers/ports.ts'
import { openDeadPort, startNode, type TestNode, until } from '../../unit/network/helpers.ts'

const RELAY = { reachability: 'public' } as const
const PATIENCE_MS = 50_000
const relaysOf = ({ network }: TestNode): string[] => network.reachability().relays.map(({ publicKey }) => publicKey)
const at = (port: number, host = '127.0.0.1'): string => `/ip4/${host}/tcp/${port}/ws`

it('two public validators without a direct path meet at a relay that neither had chosen', async () => {
  const pairs = [createKeyPair(), createKeyPair()]
  const keys = pairs.map(({ publicKey }) => publicKey)
  const validators = () => keys
  const starting = pairs.map(async (pair) => {
    // The other validator is shut out, as by a firewall.
    const own = await startNode(createKeyPair(), { ...RELAY, restrict: true, observers: [pair.publicKey] })
    const announce = [at(await openDeadPort())]
    const node = await startNode(pair, { validators, announce, relayCount: 1, peers: [own.address] })
    await until('its own relay', () => relaysOf(node).includes(own.network.publicKey))
    return node
  })
  const [one, other] = (await Promise.all(starting)) as [TestNode, TestNode]
  const common = await startNode(createKeyPair(), RELAY)
  for (const { network } of [one, other]) await network.connect(common.address)
  await until('the pair', () => one.network.peer(other.network.publicKey).connected, PATIENCE_MS)
  expect(one.network.peer(other.network.publicKey).relay).toBe(common.network.publicKey)
  expect(one.network.addresses().join()).not.toContain('p2p-circuit')
})

it('a closed relay ends the circuits of a node that it admits no longer, and opens no new one', async () => {
  const [inviter, visitor] = [createKeyPair(), createKeyPair()]
  const guests = new Set([inviter.publicKey, visitor.publicKey])
  const relay = await startNode(createKeyPair(), { ...RELAY, restrict: true })
  relay.options.node.isGuest = (key) => guests.has(key)
  const hidden = await startNode(inviter, { listen: { wsPort: null }, peers: [relay.address] })
  await until('its relayed address', () => hidden.network.addresses().length > 0)
  const [address = ''] = hidden.network.addresses()
  const { network } = await startNode(visitor, { listen: { wsPort: null } })
  expect(await network.connect(address)).toBe(inviter.publicKey)
  guests.delete(visitor.publicKey)
  relay.network.reviewGuests([])
  await until('the end of the circuit', () => network.connected().length === 0)
  await expect(network.connect(address)).rejects.toThrow()
})

it('a node dials the address that follows a silent one', async () => {
  const silent = createTcpServer((socket) => socket.on('error', () => {}).resume()).listen(0, '127.0.0.1')
  onTestFinished(() => void silent.close())
  await once(silent, 'listening')
  const peer = await startNode(createKeyPair())
  const peers = [peer.address.replace(at(peer.wsPort), at((silent.address() as AddressInfo).port)), peer.address]
  const { network } = await startNode(createKeyPair(), { peers, limits: { dialTimeoutMs: 1000 } })
  await until('the second address', () => network.connected().length > 0, PATIENCE_MS)
})

it('libp2p is not asked to redial a relay by itself', async () => {
  const relay = await startNode(createKeyPair(), RELAY)
  const before = await startNode(createKeyPair())
  await before.network.stop()
  const parts = await assemble({ ...before.options, peers: [relay.address] })
  const network = new Network(parts)
  onTestFinished(() => network.stop())
  await network.start()
  await until('the reservation', () => parts.relays.held().length > 0)
  const { tags } = await parts.endpoint.node.peerStore.get(toPeerId(relay.network.publicKey))
  expect([...tags.keys()].join()).not.toContain('keep-alive')
})

describe('connecting to an address of a connected peer', () => {
  it('fails where nothing answers, and keeps the connection', async () => {
    const [node, peer] = [
      await startNode(createKeyPair()),
      await startNode(createKeyPair(), { listen: { tcpPort: 0 } })
    ]
    const { publicKey, peerId } = peer.network
    await node.network.connect(peer.address)
    const { connectedSince } = node.network.peer(publicKey)
    await expect(node.network.connect(`${at(await openDeadPort())}/p2p/${peerId}`)).rejects.toThrow(/cannot connect/)
    for (const address of peer.network.addresses()) expect(await node.network.connect(address)).toBe(publicKey)
    await until('one connection', () => node.network.peer(publicKey).connections === 1)
    expect(node.network.peer(publicKey).connectedSince).toBe(connectedSince)
  })

  it('fails at a dead address of a connected relay', async () => {
    const relay = await startNode(createKeyPair(), RELAY)
    const hidden = await startNode(createKeyPair(), { listen: { wsPort: null }, peers: [relay.address] })
    await until('its relayed address', () => hidden.network.addresses().length > 0)
    const [address = ''] = hidden.network.addresses()
    const { network } = await startNode(createKeyPair(), { listen: { wsPort: null } })
    expect(await network.connect(address)).toBe(hidden.network.publicKey)
    const dead = address.replace(at(relay.wsPort), at(await openDeadPort()))
    await expect(network.connect(dead)).rejects.toThrow(/cannot connect/)
  })
})

it('a node says what came of each address of a missing validator, until that is connected', async () => {
  const missing = createKeyPair()
  const validators = () => [missing.publicKey]
  const web = createServer((_, response) => response.end()).listen(0, '127.0.0.1')
  onTestFinished(() => void web.close())
  await once(web, 'listening')
  const [relay, other] = [await startNode(createKeyPair(), RELAY), await startNode(createKeyPair())]
  const outcomes = {
    [at(await findFreePort(), HOST)]: 'port-closed',
    [at(await openDeadPort())]: 'broken-off',
    [at((web.address() as AddressInfo).port)]: 'not-a-node',
    [at(other.wsPort)]: 'wrong-node',
    [`${relay.address}/p2p-circuit`]: 'no-reservation'
  }
  const peers = Object.keys(outcomes).map((address) => `${address}/p2p/${toPeerId(missing.publicKey)}`)
  const { network, address } = await startNode(createKeyPair(), { validators, peers })
  const look = () => diagnose(network.peer(missing.publicKey), [])
  await expect
    .poll(() => Object.fromEntries(look().tried.map((dial) => [dial.address, dial.outcome])), { timeout: PATIENCE_MS })
    .toEqual(outcomes)
  expect(look().remedy).toContain('"peerport"')
  await startNode(missing, { validators, peers: [address] })
  await until('its return', () => network.peer(missing.publicKey).connected)
  expect(look().tried).toEqual([])
})
