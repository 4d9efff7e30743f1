import { RPC } from '@libp2p/gossipsub/message'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { createKeyPair } from '../../../src/base/crypto/index.ts'
import { splitFrame, withLength } from '../../../src/network/gossip/gossip-frame.ts'
import { Pubsub } from '../../../src/network/gossip/gossipsub.ts'
import { Intake, type IntakeParts } from '../../../src/network/gossip/intake.ts'
import type { Peer } from '../../../src/network/peers/link.ts'
import type { GossipValidation } from '../../../src/network/types.ts'
import { collectGarbage } from '../../helpers/collect-garbage.ts'
import { gossipData, startAttacker } from '../../unit/network/attacker.ts'
import {
  fakeParts,
  NETWORK_ID,
  nextEvent,
  startCluster,
  startNode,
  type TestNode,
  until
} from '../../unit/network/helpers.ts'

const TOPIC = `/hp/${NETWORK_ID}/consensus/1`

function encodeRpc(...texts: string[]): Uint8Array {
  return RPC.encode({ messages: texts.map((text) => ({ topic: TOPIC, data: gossipData('consensus', text) })) })
}

/** What the node has accepted on the topic `consensus`. */
function listen({ network }: TestNode): string[] {
  const got: string[] = []
  network.onGossip('consensus', (content) => {
    const text = Buffer.from(content).toString()
    if (text.startsWith('bad')) return 'reject'
    got.push(text)
    return 'accept'
  })
  return got
}

describe('the cost of a message', () => {
  const HANDLER_MS = 40

  let nowMs = 0
  let cpuMs = 0

  /** @param pauseMs for so long the process does not run, in the middle of the handler */
  async function costOf(validation: GossipValidation, pauseMs = 0): Promise<number> {
    const cpu = vi.spyOn(process, 'cpuUsage').mockImplementation(() => ({ user: 1000 * cpuMs, system: 0 }))
    onTestFinished(() => cpu.mockRestore())
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
    onTestFinished(() => clock.mockRestore())
    const from = 'aa'.repeat(32)
    const peer = { primary: { connection: { remotePeer: {} } } } as Peer
    const intake: Intake = new Intake({
      ...fakeParts<IntakeParts>({}, { peers: { get: () => peer } }),
      topics: { consensus: TOPIC, npl: 'npl' },
      receive: async () => {
        void intake.validate(from, { type: 'unsigned', topic: TOPIC, data: gossipData('consensus', 'vote') })
        // What the node does next.
        nowMs += 1000
        cpuMs += 1000
      }
    })
    intake.on('consensus', () => {
      nowMs += HANDLER_MS + pauseMs
      cpuMs += HANDLER_MS
      return validation
    })
    return await intake.take(from, splitFrame(encodeRpc('vote'))[0]!)
  }

  it('includes its handler, and not the work that follows', async () => {
    const costMs = await costOf('ignore')
    expect(costMs).toBeGreaterThan(HANDLER_MS)
    expect(costMs).toBeLessThan(HANDLER_MS + 1)
  })

  it('leaves out a pause of this node, for which the sender would be ignored for seconds', async () => {
    expect(await costOf('ignore', 600)).toBeCloseTo(HANDLER_MS, 0)
  })

  it('is next to nothing if the peer had to send it', async () => {
    expect(await costOf('uncharged')).toBeLessThan(0.001)
  })
})

describe('gossipsub in a node', { timeout: 60_000 }, () => {
  it('has called the validator when it reports a message as handled', async () => {
    const node = await startNode(createKeyPair())
    const got = listen(node)
    const heardWhenHandled: number[] = []
    const { receive } = Pubsub.prototype
    const spy = vi.spyOn(Pubsub.prototype, 'receive').mockImplementation(async function (this: Pubsub, ...args) {
      await receive.apply(this, args)
      heardWhenHandled.push(got.length)
    })
    onTestFinished(() => spy.mockRestore())
    const stream = await (await startAttacker(node, true)).openGossip()
    stream.send(withLength(encodeRpc('a', 'b', 'c')))
    await until('all are handled', () => heardWhenHandled.length === 3)
    expect(heardWhenHandled).toEqual([1, 2, 3])
  })

  it('has noted a subscription and its end when it reports them as handled', async () => {
    const node = await startNode(createKeyPair())
    const subscribersWhenHandled: number[] = []
    const { receive } = Pubsub.prototype
    const spy = vi.spyOn(Pubsub.prototype, 'receive').mockImplementation(async function (this: Pubsub, ...args) {
      await receive.apply(this, args)
      subscribersWhenHandled.push(this.subscribers(TOPIC).length)
    })
    onTestFinished(() => spy.mockRestore())
    const stream = await (await startAttacker(node, true)).openGossip()
    for (const subscribe of [true, false])
      stream.send(withLength(RPC.encode({ subscriptions: [{ topic: TOPIC, subscribe }] })))
    await until('both are handled', () => subscribersWhenHandled.length === 2)
    expect(subscribersWhenHandled).toEqual([1, 0])
  })

  it('takes a message of which a forger has sent a copy behind the forgeries that got it banned', async () => {
    const [target, friend] = (await startCluster(2)) as [TestNode, TestNode]
    const got = listen(target)
    const banned = nextEvent(target.network, 'peer:banned')
    const stream = await (await startAttacker(target, true)).openGossip()
    stream.send(withLength(encodeRpc('bad 1', 'bad 2', 'bad 3', 'bad 4', 'bad 5', 'vote')))
    await banned
    await friend.network.publish('consensus', Buffer.from('before'))
    await friend.network.publish('consensus', Buffer.from('vote'))
    await until('both have come', () => got.length === 2)
    expect(got).toEqual(['before', 'vote'])
  })

  it('keeps only the id of an ignored vote', async () => {
    const COUNT = 6000
    const node = await startNode(createKeyPair(), { limits: { outsiderGossipShare: 1, outsiderGossipBurstMs: 1e6 } })
    let handled = 0
    node.network.onGossip('consensus', () => {
      handled++
      return 'ignore'
    })
    const stream = await (await startAttacker(node, true)).openGossip()
    const measureHeapAfter = async (count: number): Promise<number> => {
      for (let sent = handled; sent < count; sent += 1000) {
        stream.send(withLength(encodeRpc(...Array.from({ length: 1000 }, (_, index) => `vote ${sent + index}`))))
      }
      await until('all are handled', () => handled === count, 50_000)
      collectGarbage()
      return process.memoryUsage().heapUsed
    }
    const before = await measureHeapAfter(2000)
    // An id takes about 150 bytes, and gossipsub's record of a validation result 320 more.
    expect(((await measureHeapAfter(2000 + COUNT)) - before) / COUNT).toBeLessThan(320)
  })

  it('is replaced without the loss of a message when the clock is put back', async () => {
    const [author, reader] = (await startCluster(2)) as [TestNode, TestNode]
    const got = listen(reader)
    const stops = vi.spyOn(Pubsub.prototype, 'stop')
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() - 86_400_000 })
    onTestFinished(() => {
      vi.useRealTimers()
      stops.mockRestore()
    })
    const sent: string[] = []
    for (let after = 0; after < 3; after += stops.mock.calls.length >= 2 ? 1 : 0) {
      sent.push(`message ${sent.length}`)
      expect(author.network.subscribers('consensus')).toEqual([reader.network.publicKey])
      await author.network.publish('consensus', Buffer.from(sent.at(-1)!))
      await new Promise((resolve) => setTimeout(resolve, 10))
    }
    vi.useRealTimers()
    await until('the last one', () => got.includes(sent.at(-1)!))
    expect([...new Set(got)]).toEqual(sent)
  })
})
