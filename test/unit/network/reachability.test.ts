import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { DialBackResult } from '../../../src/base/codec/pb/network.ts'
import type { PublicKey } from '../../../src/base/model/index.ts'
import { activeNow } from '../../../src/base/util/active-clock.ts'
import type { Peer } from '../../../src/network/peers/link.ts'
import { NatStatus } from '../../../src/network/reach/nat-status.ts'
import { Reachability } from '../../../src/network/reach/reachability.ts'
import { createKeyPairs, fakeParts, until } from './helpers.ts'

function peerOf(publicKey: PublicKey, observed = '/ip4/8.8.4.4/tcp/1'): Peer {
  return { publicKey, primary: { relayed: false, connection: { direction: 'outbound' } }, hello: { observed } } as Peer
}

/** A node that these peers see at an address that is not of its machine; `reaches` is what each says. */
function start(peers: PublicKey[], kept: PublicKey[], reaches: (peer: PublicKey) => boolean, observed?: string) {
  const table = peers.map((peer) => peerOf(peer, observed))
  const request = async (peer: PublicKey) => DialBackResult.encode({ reached: [reaches(peer)] })
  const nat = new NatStatus(fakeParts({}, {}))
  const reachability = new Reachability(
    fakeParts(
      { validators: () => kept },
      {
        nat,
        client: { request },
        peers: { all: () => table, get: (key) => table.find(({ publicKey }) => publicKey === key) },
        endpoint: { listening: () => ['/ip4/192.0.2.1/tcp/1'] },
        portMapper: { addresses: () => [] }
      }
    )
  )
  return Object.assign(reachability, { table, nat })
}

describe('whether others can dial this node', () => {
  const [member, ...strangers] = createKeyPairs(6).map(({ publicKey }) => publicKey) as [PublicKey, ...PublicKey[]]

  it.each([true, false])('is for members to say, whatever strangers do: %s', async (truth) => {
    const reachability = start([...strangers, member], [member], (peer) => (peer === member ? truth : !truth))
    await until('it is decided', () => {
      reachability.check()
      return reachability.nat.state !== 'unknown'
    })
    expect(reachability.nat.state).toBe(truth ? 'public' : 'private')
  })

  it('is for strangers to say where there is nobody else', async () => {
    const reachability = start(strangers, [member], () => true)
    await until('it is decided', () => {
      reachability.check()
      return reachability.nat.state === 'public'
    })
  })
  it('is not for a member beside it to say alone, whom no router keeps from it', async () => {
    const reachability = start([...strangers, member], [member], (peer) => peer === member)
    reachability.table.splice(
      0,
      Number.POSITIVE_INFINITY,
      peerOf(member, '/ip4/192.168.1.7/tcp/1'),
      ...strangers.map((peer) => peerOf(peer))
    )
    await until('strangers are heard too', () => {
      reachability.check()
      return reachability.nat.state === 'private'
    })
  })

  it('is not asked while the node comes back, unless a router is between them', () => {
    const asked: PublicKey[] = []
    const ask = (observed: string): void => start([member], [member], (peer) => asked.push(peer) > 0, observed).check()
    ask('/ip4/127.0.0.1/tcp/1')
    expect(asked).toEqual([])
    ask('/ip4/8.8.4.4/tcp/1')
    expect(asked).toEqual([member])
  })

  it.each([
    ['/ip4/127.0.0.1/tcp/1', 0, []],
    ['/ip4/127.0.0.1/tcp/1', 60_000, [member]],
    ['/ip4/8.8.4.4/tcp/1', 0, [member]]
  ])(
    'is shown by a connection accepted at %s, %i ms old, if that is new and no router is between',
    (observed, ageMs, expected) => {
      vi.useFakeTimers({ toFake: ['performance'] })
      onTestFinished(() => void vi.useRealTimers())
      const asked: PublicKey[] = []
      const reachability = start([member], [member], (peer) => asked.push(peer) < 0, observed)
      vi.advanceTimersByTime(100_000)
      const connection = { direction: 'inbound', maConn: { socket: { localPort: 1 } } }
      Object.assign(reachability.table[0]!.primary, { connection, verifiedMs: activeNow() - ageMs })
      reachability.check()
      expect([asked, reachability.nat.state]).toEqual([expected, expected.length === 0 ? 'public' : 'unknown'])
    }
  )

  it('is judged again by dial-backs, however many peers have once dialled it', async () => {
    vi.useFakeTimers({ toFake: ['performance'] })
    onTestFinished(() => void vi.useRealTimers())
    const members = createKeyPairs(9).map(({ publicKey }) => publicKey)
    const reachability = start(members, members, () => false, '/ip4/127.0.0.1/tcp/1')
    vi.advanceTimersByTime(100_000)
    const connection = { direction: 'inbound', maConn: { socket: { localPort: 1 } } }
    for (const { primary } of reachability.table) Object.assign(primary, { connection, verifiedMs: activeNow() })
    reachability.check()
    expect(reachability.nat.state).toBe('public')
    vi.advanceTimersByTime(300_000)
    for (let second = 0; second < 20; second++) {
      reachability.check()
      await new Promise(setImmediate)
      vi.advanceTimersByTime(1000)
    }
    expect(reachability.nat.state).toBe('private')
  })

  it('is not asked of a third member once two agree, nor of a member again because it was away', async () => {
    const members = createKeyPairs(3).map(({ publicKey }) => publicKey) as [PublicKey, ...PublicKey[]]
    const asked: PublicKey[] = []
    const reachability = start(members, members, (peer) => asked.push(peer) > 0)
    const { table } = reachability
    await until('two have answered', () => {
      reachability.check()
      return asked.length === 2
    })
    await new Promise((resolve) => setImmediate(resolve))
    const [back] = table.splice(0, 1) as [Peer]
    reachability.check()
    table.push(back)
    reachability.check()
    expect(asked).toHaveLength(2)
  })

  it('asks no peer more often than peers allow, though it fails immediately or this machine changes its addresses', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })
    onTestFinished(() => void vi.useRealTimers())
    const asked = new Map<PublicKey, number>()
    const reachability = start([member, ...strangers], [member, ...strangers], (peer) => {
      asked.set(peer, (asked.get(peer) ?? 0) + 1)
      if (peer !== member) return false
      throw new Error('it fails')
    })
    for (let second = 0; second < 100; second++) {
      if (second > 50) reachability.reset()
      reachability.check()
      await vi.advanceTimersByTimeAsync(1000)
    }
    expect(Math.max(...asked.values())).toBeLessThanOrEqual(20)
  })
})
