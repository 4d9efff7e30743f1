import { describe, expect, it, vi } from 'vitest'
import type { KeyPair } from '../../../src/base/crypto/index.ts'
import { chooseForwards } from '../../../src/network/gossip/forwarding.ts'
import type { Peer } from '../../../src/network/peers/link.ts'
import { StatusExchange, type StatusExchangeParts } from '../../../src/network/protocols/status-exchange.ts'
import type { PeerStatus } from '../../../src/network/types.ts'
import {
  createKeyPairs,
  fakeParts,
  nextEvent,
  startCluster,
  startNode,
  type TestNode,
  until,
  waitReady
} from '../../unit/network/helpers.ts'

/** On a loaded machine a timeout would choose another path, and on a fast one the requests would exceed their rate. */
const limits = {
  dialTimeoutMs: 60_000,
  helloTimeoutMs: 60_000,
  upgradeTimeoutMs: 60_000,
  doubtPeerAfterMs: 60_000,
  requestsPerSecond: 1e6
}

/** What the node has been given on the topic `consensus`. */
function listen({ network }: TestNode): string[] {
  const got: string[] = []
  network.onGossip('consensus', (content) => {
    got.push(Buffer.from(content).toString())
    return 'accept'
  })
  return got
}

describe('a relayed connection', { timeout: 120_000 }, () => {
  it('is replaced by a direct one without the loss of a message, a request or an answer under way', async () => {
    const pairs = createKeyPairs(3)
    const keys = pairs.map(({ publicKey }) => publicKey)
    const validators = (): string[] => keys
    const [one, two, three] = pairs as [(typeof pairs)[0], (typeof pairs)[0], (typeof pairs)[0]]
    const relay = await startNode(three, { validators, limits, reachability: 'public' })
    const peers = [relay.address]
    // Believed to be out of reach: others come through the relay first, and find then that they can dial it.
    const target = await startNode(two, { validators, limits, peers, reachability: 'private' })
    // The target's status may wait for `statusIntervalMs`. Until then the relay would hand out only the direct address.
    await until('the relay knows the relayed address', () =>
      relay.network.peer(two.publicKey).addresses.some((address) => address.includes('/p2p-circuit'))
    )
    const node = await startNode(one, { validators, limits, peers, listen: { wsPort: null } })
    let isDirect = false
    node.network.on('peer:direct', ({ publicKey }) => {
      isDirect ||= publicKey === two.publicKey
    })
    const met = await nextEvent(node.network, 'peer:connect', ({ publicKey }) => publicKey === two.publicKey)
    expect(met.address).toContain('/p2p-circuit')
    const got = [listen(node), listen(target)] as const
    // Both sides publish, and a message reaches only the subscribers that its author knows.
    await Promise.all([node, target].map(({ network }) => waitReady(network, keys)))
    await target.network.handle('echo', 1, {}, async (body) => body)
    await target.network.handle('slow', 1, {}, async function* () {
      for (let index = 0; index < 40; index++) {
        yield Buffer.from(`${index}`)
        await new Promise((resolve) => setTimeout(resolve, 50))
      }
    })
    const slow = (async () => {
      let count = 0
      for await (const _ of node.network.requestStream(two.publicKey, 'slow', Buffer.from('x'))) count++
      return count
    })()
    let sent = 0
    const isSettled = (): boolean =>
      [node, target].every(({ network }) => {
        const other = network === node.network ? two.publicKey : one.publicKey
        const { relayed, connections } = network.peer(other)
        return relayed === false && connections === 1
      })
    for (let after = 0; after < 100; after += isSettled() ? 1 : 0) {
      const text = `${sent++}`.padEnd(500)
      await Promise.all([
        node.network.publish('consensus', Buffer.from(`node ${text}`)),
        target.network.publish('consensus', Buffer.from(`target ${text}`)),
        node.network.request(two.publicKey, 'echo', Buffer.from(text))
      ])
    }
    expect(isDirect).toBe(true)
    await until('all that was sent', () => got.every((list) => list.length >= sent))
    expect(new Set(got[0])).toEqual(new Set(Array.from({ length: sent }, (_, i) => `target ${`${i}`.padEnd(500)}`)))
    expect(new Set(got[1])).toEqual(new Set(Array.from({ length: sent }, (_, i) => `node ${`${i}`.padEnd(500)}`)))
    expect(got.map((list) => list.length)).toEqual([sent, sent])
    expect(await slow).toBe(40)
    // The relay goes, and the two go on.
    await relay.network.stop()
    await node.network.publish('consensus', Buffer.from('without the relay'))
    await until('the last one', () => got[1].includes('without the relay'))
  })
})

describe('nodes that cannot reach each other', { timeout: 60_000 }, () => {
  it('get each other’s gossip from those who reach both, once', async () => {
    // A chain: each reaches its neighbours alone.
    const nodes = await startCluster(4, { limits })
    const got = nodes.map(listen)
    const cuts = [
      [0, 2],
      [0, 3],
      [1, 3]
    ] as const
    for (const [a, b] of cuts) {
      const [first, second] = [nodes[a] as TestNode, nodes[b] as TestNode]
      first.network.ban(second.network.publicKey, 'a cut')
      second.network.ban(first.network.publicKey, 'a cut')
    }
    // A list from the start of the cluster may have the right length and the wrong members.
    const knowsCuts = (node: TestNode, peer: TestNode, ...cut: TestNode[]): boolean =>
      node.network.peer(peer.network.publicKey).unreached.join() === cut.map(({ network }) => network.publicKey).join()
    const [a, b, c, d] = nodes as [TestNode, TestNode, TestNode, TestNode]
    await until(
      'the cuts are known',
      () => knowsCuts(b, a, c, d) && knowsCuts(c, d, a, b) && knowsCuts(b, c, a) && knowsCuts(c, b, d)
    )
    for (let index = 0; index < 50; index++) {
      for (const [at, { network }] of nodes.entries()) await network.publish('consensus', Buffer.from(`${at} ${index}`))
    }
    await until('all messages at all nodes', () => got.every((list) => list.length >= 150))
    for (const [at, list] of got.entries()) {
      const others = [0, 1, 2, 3].filter((each) => each !== at)
      expect(list).toHaveLength(150)
      expect(new Set(list)).toEqual(new Set(others.flatMap((o) => Array.from({ length: 50 }, (_, i) => `${o} ${i}`))))
    }
    expect(nodes.every(({ network }) => network.peers().every(({ score }) => score === 0))).toBe(true)
  })

  it('get each other’s gossip by IHAVE if no validator forwards it', async () => {
    const [one, two, three] = createKeyPairs(3) as [KeyPair, KeyPair, KeyPair]
    const middle = await startNode(one, { relay: 'off' })
    const hidden = { peers: [middle.address], listen: { wsPort: null } }
    const [author, reader] = [await startNode(two, hidden), await startNode(three, hidden)]
    listen(middle)
    const got = listen(reader)
    await vi.waitFor(async () => {
      await author.network.publish('consensus', Buffer.from('vote'), { resend: true })
      expect(got).toContain('vote')
    }, 50_000)
    expect(reader.network.connected()).toEqual([one.publicKey])
  })

  it('are offered no gossip that the node between them has withdrawn', async () => {
    const [one, two, three] = createKeyPairs(3) as [KeyPair, KeyPair, KeyPair]
    const middle = await startNode(one, { relay: 'off' })
    const hidden = { peers: [middle.address], listen: { wsPort: null } }
    const [author, reader] = [await startNode(two, hidden), await startNode(three, hidden)]
    middle.network.onGossip('consensus', (content) => {
      // The next tick comes after the offer, and before any heartbeat.
      if (Buffer.from(content).toString() === 'stale') process.nextTick(() => middle.network.withdraw('consensus'))
      return 'accept'
    })
    const got = listen(reader)
    const publish = (text: string) => author.network.publish('consensus', Buffer.from(text), { resend: true })
    const subscribers = () => [middle, author].map(({ network }) => network.subscribers('consensus').length)
    await vi.waitFor(() => expect(subscribers()).toEqual([2, 1]), 50_000)
    await publish('stale')
    await vi.waitFor(async () => {
      await publish('fresh')
      expect(got).toContain('fresh')
    }, 50_000)
    expect(got).not.toContain('stale')
  })

  it('say so to each member that they meet: it may have forgotten what it was told before', () => {
    const [member, absent, observer] = createKeyPairs(3).map(({ publicKey }) => publicKey) as [string, string, string]
    const told: string[] = []
    const request = async (peer: string, name: string): Promise<Uint8Array> => {
      if (name === 'status') told.push(peer)
      throw new Error('no answer')
    }
    const status: PeerStatus = {
      seq: 0,
      lcl: '',
      role: 'validator',
      agent: '',
      addresses: [],
      relay: false,
      unreached: [absent]
    }
    const parts = fakeParts<StatusExchangeParts>(
      { validators: () => [member, absent] },
      { client: { request }, liveness: { unreached: [absent] }, selfInfo: { status: () => status } }
    )
    new StatusExchange(parts)
    for (const publicKey of [member, observer]) parts.peers.events.emit('connect', { publicKey } as Peer)
    expect(told).toEqual([member])
  })

  it('are helped by few of many, by other ones each time', () => {
    const members = createKeyPairs(21).map(({ publicKey }) => publicKey)
    const [x, y, ...others] = members as [string, string, ...string[]]
    const turns = new Map<string, number>()
    for (let message = 0; message < 300; message++) {
      const id = Buffer.from([message * 7, message * 31, message, 0].map((byte) => byte & 0xff))
      const helpers = others.filter((self) => {
        const peers = members.filter((each) => each !== self).map((publicKey) => ({ publicKey, unreached: [] }))
        return chooseForwards(self, { publicKey: x, unreached: [y] }, peers, members, id).includes(y)
      })
      expect(helpers).toHaveLength(3)
      for (const helper of helpers) turns.set(helper, (turns.get(helper) ?? 0) + 1)
    }
    expect(turns.size).toBeGreaterThan(10)
    const nobody = chooseForwards(others[0] as string, { publicKey: x, unreached: [] }, [], members, Buffer.alloc(20))
    expect(nobody).toEqual([])
  })
})
