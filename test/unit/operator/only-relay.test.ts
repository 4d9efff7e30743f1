/** The verdict as a running node draws it from its peers, and as the guard of changes and `doctor` use it. */
import { describe, expect, it } from 'vitest'
import { findAbsentees } from '../../../src/operator/diagnosis/absentees.ts'
import { examineQuorum } from '../../../src/operator/diagnosis/quorum.ts'
import { approve } from '../../../src/operator/membership.ts'
import { quorumStatus } from '../../../src/operator/node-view.ts'
import { judgeNode, reachesQuorum } from '../../../src/operator/resilience/topology.ts'
import { STATUS } from './admin-api/fake-source.ts'
import { createRig, key, remove, SELF, synced, TIP, unlOf } from './operator-rig.ts'

const RELAY = key(1)

/** This node and all other validators reach each other only through validator 1. */
async function createStar(size: number) {
  const unl = unlOf(size)
  const rig = await createRig({ unl, peers: Object.fromEntries(unl.slice(1).map((each) => [each, TIP])) })
  for (const each of unl.slice(2)) {
    const carries = unl.filter((other) => other !== each && other !== RELAY)
    rig.facts[each] = { relayed: true, relay: RELAY, relays: [{ relay: RELAY, carries, isUsable: true }] }
  }
  return rig
}

it('doctor warns of the only relay, and names the remedy', async () => {
  const { node } = await createStar(4)
  const status = { ...STATUS, publicKey: SELF, quorum: quorumStatus(node), resilience: judgeNode(node, false) }
  expect(examineQuorum(status)).toMatchObject([
    { name: 'quorum', state: 'ok' },
    { state: 'warning', found: expect.stringContaining(RELAY), advice: expect.stringContaining('second node') }
  ])
})

describe('the removal of the only relay', () => {
  it('is refused in a closed network, unless the relay stays admitted', async () => {
    const { node, config } = await createStar(3)
    config.network.restrict = true
    await expect(approve(node, { wish: remove(1) })).rejects.toThrow(/would halt.*shut out their relay 1111/)
    config.network.observers = [RELAY]
    expect(await approve(node, { wish: remove(1) })).toMatchObject({ outcome: 'pending', notes: [] })
  })

  it('passes in an open network, where it goes on relaying', async () => {
    const { node } = await createStar(3)
    expect(await approve(node, { wish: remove(1) })).toMatchObject({ outcome: 'pending', notes: [] })
  })

  it('is refused if the relay is the guest of the removed validator', async () => {
    const { node, config, guests, facts } = await createStar(3)
    config.network.restrict = true
    facts[key(2)] = { relayed: true, relay: key(9), relays: [{ relay: key(9), carries: [SELF], isUsable: true }] }
    guests.lists.list = () => [{ key: key(9), host: key(1) }]
    await expect(approve(node, { wish: remove(1) })).rejects.toThrow(/shut out their relay 9999/)
  })

  it('is refused with advice that works if the second relay is its guest', async () => {
    const { node, config, guests, facts, network } = await createStar(3)
    config.network.restrict = true
    const spare = { relay: key(9), carries: [], isUsable: true }
    network.relayUses = () => [spare]
    facts[key(2)] = { ...facts[key(2)], relays: [{ relay: RELAY, carries: [SELF], isUsable: true }, spare] }
    guests.lists.list = () => [{ key: key(9), host: RELAY }]
    await expect(approve(node, { wish: remove(1) })).rejects.toThrow(/peers admit <dir> 9999/)
    guests.lists.list = () => [RELAY, SELF].map((host) => ({ key: key(9), host }))
    expect(await approve(node, { wish: remove(1) })).toMatchObject({ outcome: 'pending' })
  })

  it('is held back if the second relay is lost after the approval', async () => {
    const { node, config, facts } = await createStar(3)
    config.network.restrict = true
    const relayed = facts[key(2)] ?? {}
    facts[key(2)] = {}
    await approve(node, { wish: remove(1) })
    facts[key(2)] = relayed
    expect(node.approvals.own).toEqual([])
  })

  it('passes with a note if the links of the others are not known', async () => {
    const { node, config, facts } = await createRig({ unl: unlOf(3), peers: synced(1, 2) })
    config.network.restrict = true
    facts[key(1)] = facts[key(2)] = { relays: undefined as never }
    expect((await approve(node, { wish: remove(0) })).notes).toEqual([expect.stringContaining('not known')])
  })
})

describe('a node with too few connections', () => {
  it('has a quorum through a validator that forwards, but not while that one may have yet to notice a loss', async () => {
    const { node, facts, network } = await createRig({ unl: unlOf(4), peers: synced(1) })
    facts[key(1)] = { unreached: [] }
    expect(reachesQuorum(node)).toBe(false)
    network.sinceLossMs = (validator) => (validator === undefined ? 0 : 60_000)
    expect(reachesQuorum(node)).toBe(true)
    expect(judgeNode(node, false).closes).toBeNull()
    for (const index of [2, 3]) node.approvals.hear(key(index), TIP, [])
    expect(judgeNode(node, false)).toMatchObject({ closes: true, needs: [{ publicKey: key(1), as: 'relay' }] })
    expect(findAbsentees(node, false)).toEqual([])
  })

  it('believes a ledger that has closed since the last loss of a link, but not an old one that it has fetched', async () => {
    const { node, network, status } = await createRig({ unl: unlOf(4), peers: synced(1) })
    network.sinceLossMs = () => 3_600_000
    expect([reachesQuorum(node), judgeNode(node, false).closes]).toEqual([true, true])
    status.tip.timeMs -= 600_000
    expect([reachesQuorum(node), judgeNode(node, false).closes]).toEqual([false, false])
  })
})

describe('while a missing path may explain a halt', () => {
  const RELAYED = '/ip4/203.0.113.1/tcp/22860/ws/p2p/12D3KooWLq4fFJ6pJBqUzMKvFpfYmcDUxzXKx5qGkRz8rTqzXq1d/p2p-circuit'
  it.each([
    ['this node is behind NAT', { state: 'private', source: 'peers' }, []],
    ['this node may have moved', { state: 'unknown', source: 'peers' }, []],
    ['nobody has come in by its announced address', { state: 'public', source: 'announce' }, []],
    ['the other node needs a relay', { state: 'public', source: 'peers' }, [RELAYED]]
  ])('because %s, the remedy is `peers connect`, and never a restore', async (_, reach, addresses) => {
    const { node, network, facts } = await createRig({ unl: unlOf(2) })
    network.reachability = () => reach
    facts[key(1)] = { addresses }
    const [{ remedy = '' } = {}] = findAbsentees(node, true)
    expect(remedy).toMatch(/peers connect.*DNS name/)
    expect(remedy).not.toMatch(/restore|recover/)
  })
})
