import { describe, expect, it, vi } from 'vitest'
import { createKeyPairs, nextEvent, startCluster, startNode, until, waitReady } from '../../unit/network/helpers.ts'

describe('a cluster', () => {
  it('finds itself through one address, and all gossip reaches all', { timeout: 60_000 }, async () => {
    const nodes = await startCluster(4)
    const got = nodes.map(() => new Set<string>())
    nodes.forEach(({ network }, index) => {
      network.onGossip('consensus', (content, from) => {
        got[index]?.add(`${from} ${Buffer.from(content)}`)
        return 'accept'
      })
    })
    for (let round = 0; round < 25; round++) {
      for (const { network } of nodes) await network.publish('consensus', Buffer.from(`round ${round}`.padEnd(900)))
      for (const { network } of nodes) await network.publish('consensus', Buffer.from(`${network.publicKey} ${round}`))
    }
    // Equal content of two nodes counts as one message.
    const own = (index: number): number => [...(got[index] ?? [])].filter((each) => !each.includes('round')).length
    await until('all messages at all nodes', () => nodes.every((_, index) => own(index) === 75))
    for (const { network } of nodes) {
      const peers = network.peers()
      expect(peers).toHaveLength(3)
      for (const peer of peers) {
        expect(peer).toMatchObject({ connected: true, inUnl: true, score: 0, role: 'validator', agent: 'hp-p2p/test' })
        expect(peer.bytesIn).toBeGreaterThan(0)
        expect(peer.bytesOut).toBeGreaterThan(0)
      }
    }
  })

  it('sends a repeat to one peer only, in order with other messages', { timeout: 60_000 }, async () => {
    const [sender, ...receivers] = (await startCluster(3)).map(({ network }) => network)
    const got = receivers.map((network) => {
      const texts: string[] = []
      network.onGossip('consensus', (content) => {
        texts.push(Buffer.from(content).toString())
        return 'ignore'
      })
      return texts
    })
    void sender!.publish('consensus', Buffer.from('first'))
    sender!.repeatTo(receivers[1]!.publicKey, 'consensus', Buffer.from('repeat'))
    void sender!.publish('consensus', Buffer.from('last'))
    await until('both have the last message', () => got.every((texts) => texts.includes('last')))
    expect(got).toEqual([
      ['first', 'last'],
      ['first', 'repeat', 'last']
    ])
  })

  it('has a stopped node back after its restart, with gossip both ways', { timeout: 60_000 }, async () => {
    const nodes = await startCluster(4)
    const victim = nodes[2]
    const first = nodes[0]
    if (victim === undefined || first === undefined) throw new Error('unreachable')
    const others = nodes.filter((node) => node !== victim)
    const gone = others.map(({ network }) => nextEvent(network, 'peer:disconnect'))
    await victim.network.stop()
    await Promise.all(gone)
    expect(first.network.peers().find((peer) => peer.publicKey === victim.keyPair.publicKey)?.connected).toBe(false)
    const back = others.map(({ network }) =>
      nextEvent(network, 'peer:ready', (event) => event.publicKey === victim.keyPair.publicKey)
    )
    // It remembers the others from its peer store: no address is configured.
    const again = await startNode(victim.keyPair, {
      ...victim.options,
      peers: [],
      listen: { wsPort: victim.wsPort }
    })
    await Promise.all(back)
    await waitReady(
      again.network,
      others.map(({ network }) => network.publicKey)
    )
    const arrived = new Promise<string>((resolve) => {
      again.network.onGossip('npl', (content) => {
        resolve(Buffer.from(content).toString())
        return 'accept'
      })
    })
    await first.network.publish('npl', Buffer.from('welcome back'))
    expect(await arrived).toBe('welcome back')
  })

  it('forgets messages also once the clock was put back', { timeout: 60_000 }, async () => {
    const [first, second] = await startCluster(2)
    if (first === undefined || second === undefined) throw new Error('unreachable')
    let count = 0
    second.network.onGossip('npl', () => {
      count++
      return 'accept'
    })
    const contents = Array.from({ length: 400 }, (_, index) => Buffer.from(`message ${index}`))
    for (const content of contents) await first.network.publish('npl', content)
    await until('all messages', () => count === contents.length)
    const published: Promise<unknown>[] = []
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() - 86_400_000 })
    try {
      // One that both still know would be known for two minutes more: each is sent again once.
      await until('one of them again', () => {
        const content = contents.pop()
        if (content !== undefined) published.push(first.network.publish('npl', content))
        return count > 400
      })
      await Promise.all(published)
    } finally {
      vi.useRealTimers()
    }
  })

  it('keeps one connection for each pair when all dial all at one time', { timeout: 60_000 }, async () => {
    const pairs = createKeyPairs(4)
    const keys = pairs.map((pair) => pair.publicKey)
    const nodes = await Promise.all(pairs.map((pair) => startNode(pair, { validators: () => keys })))
    await Promise.all(
      nodes.flatMap(({ network }) =>
        nodes.filter((node) => node.network !== network).map((node) => network.connect(node.address).catch(() => {}))
      )
    )
    await Promise.all(nodes.map(({ network }) => waitReady(network, keys)))
    await until('one connection a pair', () =>
      nodes.every(({ network }) => network.peers().every((peer) => peer.connections === 1))
    )
    await Promise.all(nodes.map(({ network }) => waitReady(network, keys)))
    const got = nodes.map(() => 0)
    nodes.forEach(({ network }, index) => {
      network.onGossip('consensus', () => {
        got[index] = (got[index] ?? 0) + 1
        return 'accept'
      })
    })
    for (const { network } of nodes) await network.publish('consensus', Buffer.from(network.publicKey))
    await until('gossip from all to all', () => got.every((count) => count === 3))
  })
})
