import { createConnection } from 'node:net'
import { describe, expect, it, onTestFinished } from 'vitest'
import type { KeyPair } from '../../../src/base/crypto/index.ts'
import { Admission } from '../../../src/network/admission.ts'
import { NetworkError } from '../../../src/network/index.ts'
import type { Peer } from '../../../src/network/peers/link.ts'
import { type Attacker, startAttacker } from '../../unit/network/attacker.ts'
import {
  createKeyPairs,
  fakeParts,
  nextEvent,
  openDeadPort,
  startCluster,
  startNode,
  until,
  waitReady
} from '../../unit/network/helpers.ts'

describe('a node that restricts itself', { timeout: 60_000 }, () => {
  it('takes validators and listed observers, tells others why not, and follows the UNL', async () => {
    const pairs = createKeyPairs(4)
    const [own, validator, observer, other] = pairs as [
      (typeof pairs)[0],
      (typeof pairs)[0],
      (typeof pairs)[0],
      (typeof pairs)[0]
    ]
    const unl = [own.publicKey, validator.publicKey]
    const node = await startNode(own, { validators: () => unl, restrict: true, observers: [observer.publicKey] })
    const overrides = { validators: () => unl, peers: [node.address] }
    const friend = await startNode(validator, overrides)
    const listed = await startNode(observer, overrides)
    await waitReady(node.network, [validator.publicKey, observer.publicKey])
    const stranger = await startNode(other, { validators: () => unl })
    const told = nextEvent(stranger.network, 'peer:refused', ({ by }) => by === 'peer')
    await expect(stranger.network.connect(node.address)).rejects.toThrow(NetworkError)
    expect((await told).reason).toBe(
      'this node takes only validators and the nodes that they admit: a validator can admit you with `hp-p2p peers admit`'
    )
    expect(node.network.connected().sort()).toEqual([validator.publicKey, observer.publicKey].sort())

    // The stranger becomes a validator, the validator leaves.
    const gone = nextEvent(node.network, 'peer:disconnect', ({ publicKey }) => publicKey === validator.publicKey)
    node.network.setMembers([own.publicKey, other.publicKey])
    await gone
    expect(await stranger.network.connect(node.address)).toBe(own.publicKey)
    await waitReady(node.network, [other.publicKey])
    expect(node.network.peer(other.publicKey).inUnl).toBe(true)
    expect(node.network.connected()).not.toContain(friend.network.publicKey)
    expect(node.network.connected()).toContain(listed.network.publicKey)
  })

  it('and a new member that it has refused before meet immediately', async () => {
    const [own, other] = createKeyPairs(2) as [KeyPair, KeyPair]
    const node = await startNode(own, { validators: () => [own.publicKey], restrict: true })
    const stranger = await startNode(other, { validators: () => [own.publicKey], peers: [node.address] })
    await nextEvent(stranger.network, 'peer:refused')
    for (const { network } of [node, stranger]) network.setMembers([own.publicKey, other.publicKey])
    await waitReady(node.network, [other.publicKey])
  })
})

describe('bans', { timeout: 60_000 }, () => {
  it('disconnect a peer immediately and for good, last over a restart, and end when they are lifted', async () => {
    const nodes = await startCluster(3)
    const [a, b] = nodes as [(typeof nodes)[0], (typeof nodes)[0]]
    const key = b.network.publicKey
    const gone = nextEvent(b.network, 'peer:disconnect', ({ publicKey }) => publicKey === a.network.publicKey)
    a.network.ban(key, 'it lies')
    expect(a.network.connected()).not.toContain(key)
    expect(a.network.subscribers('consensus')).not.toContain(key)
    expect((await gone).reason).toContain('it lies')
    await expect(b.network.connect(a.address)).rejects.toThrow()
    expect(a.network.peer(key)).toMatchObject({ connected: false, banReason: 'it lies', lastError: 'it lies' })
    await a.network.stop()

    const again = await startNode(a.keyPair, { ...a.options, listen: { wsPort: a.wsPort } })
    await waitReady(again.network, [nodes[2]?.network.publicKey as string])
    expect(again.network.peer(key).banReason).toBe('it lies')
    expect(again.network.connected()).not.toContain(key)
    // Not what came of a dial.
    expect(again.network.peer(key).lastError).toBe('it lies')
    expect(again.network.unban(key)).toBe(true)
    expect(again.network.unban(key)).toBe(false)
    await waitReady(again.network, [key])
    expect(again.network.peer(key).banReason).toBeNull()
    expect(() => again.network.ban('nonsense')).toThrow(NetworkError)
  })
})

describe('the operator', { timeout: 60_000 }, () => {
  it('sees of each peer what there is, and of absent ones why', async () => {
    const pairs = createKeyPairs(3)
    const keys = pairs.map(({ publicKey }) => publicKey)
    const [one, two, three] = pairs as [(typeof pairs)[0], (typeof pairs)[0], (typeof pairs)[0]]
    const a = await startNode(one, { validators: () => keys })
    const b = await startNode(two, { validators: () => keys, peers: [a.address] })
    const absent = `/ip4/127.0.0.1/tcp/${await openDeadPort()}/ws/p2p/${(await startNode(three)).network.peerId}`
    await expect(b.network.connect(absent)).rejects.toMatchObject({ code: 'unreachable' })
    await waitReady(b.network, [one.publicKey])
    await until('the latency', () => b.network.peer(one.publicKey).latencyMs !== null)
    await b.network.publish('consensus', new Uint8Array(1000))
    await a.network.handle('echo', 1, {}, async (body) => body)
    await b.network.request(one.publicKey, 'echo', new Uint8Array(2000))
    const row = b.network.peer(one.publicKey)
    expect(row).toMatchObject({
      peerId: a.network.peerId,
      inUnl: true,
      connected: true,
      connections: 1,
      role: 'validator',
      address: a.address,
      relayed: false,
      relay: null,
      transport: 'ws',
      direction: 'outbound',
      agent: 'hp-p2p/test',
      seq: 0,
      score: 0,
      lastError: null,
      bannedUntil: null
    })
    expect(row.addresses).toContain(a.address)
    expect(row.bytesOut).toBeGreaterThan(3000)
    expect(row.bytesIn).toBeGreaterThan(2000)
    expect(Math.abs(row.clockOffsetMs as number)).toBeLessThan(1000)
    expect(Date.now() - (row.connectedSince as number)).toBeLessThan(20_000)
    expect(await b.network.ping(one.publicKey)).toBeLessThan(5000)
    await expect(b.network.ping(three.publicKey)).rejects.toMatchObject({ code: 'not-connected' })
    expect(a.network.peer(three.publicKey)).toMatchObject({
      connected: false,
      inUnl: true,
      address: null,
      latencyMs: null
    })
    await until('a reason', () =>
      b.network.peers().every(({ connected, lastError }) => connected || lastError !== null)
    )
  })

  it('has limits on connections of one address and in all', async () => {
    const pairs = createKeyPairs(4)
    const limits = { maxConnectionsPerAddress: 2 }
    const node = await startNode(pairs[0] as (typeof pairs)[0], { limits })
    const others = await Promise.all(pairs.slice(1).map((pair) => startNode(pair)))
    const results = await Promise.allSettled(others.map(({ network }) => network.connect(node.address)))
    expect(results.filter(({ status }) => status === 'fulfilled').length).toBeLessThanOrEqual(2)
    await until('two are connected', () => node.network.connected().length === 2)
    const few = await startNode(createKeyPairs(1)[0] as (typeof pairs)[0], { limits: { maxConnections: 1 } })
    const tried = await Promise.allSettled(others.map(({ network }) => network.connect(few.address)))
    expect(tried.filter(({ status }) => status === 'fulfilled')).toHaveLength(1)
  })

  it('bounds connections that do not finish their handshake', async () => {
    const limits = { maxPendingConnections: 2, upgradeTimeoutMs: 30_000, inboundConnectionsPerSecond: 1000 }
    const [pair, good] = createKeyPairs(2)
    if (pair === undefined || good === undefined) throw new Error('unreachable')
    const node = await startNode(pair, { listen: { wsPort: null, tcpPort: 0 }, limits })
    const [address] = node.network.addresses()
    let closed = 0
    for (let index = 0; index < 6; index++) {
      const socket = createConnection(Number(address?.split('/')[4]), '127.0.0.1')
      onTestFinished(() => void socket.destroy())
      socket.on('error', () => {})
      socket.on('close', () => closed++)
      socket.resume()
      // It begins, and says no more.
      socket.write('\x13/multistream/1.0.0\n')
    }
    await until('those above the limit are closed', () => closed === 4)
  })
})

describe('a node without a place left', { timeout: 60_000 }, () => {
  it('lets a member in all the same, in the place of a stranger', async () => {
    const [own, member] = createKeyPairs(2) as [KeyPair, KeyPair]
    const validators = (): string[] => [own.publicKey, member.publicKey]
    const limits = { maxConnections: 4, maxConnectionsPerAddress: 4, helloTimeoutMs: 60_000 }
    const node = await startNode(own, { validators, limits })
    const strangers: Attacker[] = []
    for (let count = 0; count < 4; count++) strangers.push(await startAttacker(node, false))
    await until('they have all places', () => strangers.every((each) => !each.isCut()))
    const friend = await startNode(member, { validators })
    expect(await friend.network.connect(node.address)).toBe(own.publicKey)
    await until('the newest of them is cut', () => strangers[3]?.isCut() === true)
    expect(strangers.slice(0, 3).some((each) => each.isCut())).toBe(false)
  })

  it('takes one connection of an observer, whatever its key', async () => {
    const [low, high] = createKeyPairs(2) as [KeyPair, KeyPair]
    const node = await startNode(high, { limits: { helloTimeoutMs: 8000 } })
    const observer = await startAttacker(node, true, { pair: low })
    const second = await observer.connectAgain()
    await until('the second one is cut', () => second.status !== 'open')
    expect(observer.isCut()).toBe(false)
  })

  it('gives observers from many addresses the places of those from one', () => {
    const [own, ...keys] = createKeyPairs(6).map(({ publicKey }) => publicKey) as [string, ...string[]]
    const connected: Peer[] = []
    const join = (publicKey: string | undefined, ip: string): Peer => {
      const remoteAddr = { toString: () => `/ip6/${ip}/tcp/1` }
      const peer = { publicKey, primary: { connection: { remoteAddr } } } as Peer
      connected.push(peer)
      return peer
    }
    const out: string[] = []
    const admission = new Admission(
      fakeParts(
        { validators: () => [own], limits: { maxObservers: 3 } },
        {
          peers: {
            keys: () => connected.map(({ publicKey }) => publicKey),
            all: () => connected,
            disconnect: (peer: string) => {
              out.push(peer)
              connected.splice(
                connected.findIndex(({ publicKey }) => publicKey === peer),
                1
              )
            }
          },
          dialer: { postpone: () => {} }
        }
      )
    )
    // One host has all addresses of a /64.
    for (const index of [0, 1, 2]) join(keys[index], `2001:db8::${index + 1}`)
    expect(admission.refuse(keys[3] as string, '/ip6/2001:db8::9/tcp/1')?.code).toBe('full')
    expect(admission.refuse(keys[3] as string, '/ip6/2001:db8:1::1/tcp/1')).toBeNull()
    admission.makeRoomFor(join(keys[3], '2001:db8:1::1'))
    expect(out).toEqual([keys[2]])
    // Two against one: they would push each other out without end.
    expect(admission.refuse(keys[4] as string, '/ip6/2001:db8:1::2/tcp/1')?.code).toBe('full')
    admission.makeRoomFor(join(keys[4], '2001:db8:1::2'))
    expect(out).toEqual([keys[2], keys[4]])
  })
})
