import { describe, expect, it } from 'vitest'
import type { ConfigApproval } from '../../../src/base/model/index.ts'
import { approve, pendingChanges } from '../../../src/operator/membership.ts'
import type { NodeView } from '../../../src/operator/node-view.ts'
import { add, createRig, key, remove, SELF, synced, TIP, unlOf } from './operator-rig.ts'

const threshold = (value: number): ConfigApproval => ({ kind: 'set', name: 'threshold', value })
const ask = (node: NodeView, wanted: ConfigApproval, force = false) => approve(node, { wish: wanted, force })
const NEVER = Number.POSITIVE_INFINITY

describe('a change counts only validators that will vote', () => {
  it('a new validator must not be silent, unless it would be needed and speak', async () => {
    const four = await createRig({ unl: unlOf(4), peers: synced(1, 2, 3, 4) })
    four.facts[key(4)] = { nonVotingReasons: ['journal-lost'] }
    expect((await ask(four.node, add(4))).change?.heldBack).toMatch(/4444… abstains: its journal is gone/)
    const one = await createRig({ unl: unlOf(1), peers: synced(4) })
    one.facts[key(4)] = { nonVotingReasons: ['journal-lost'] }
    await ask(one.node, add(4))
    expect(one.node.approvals.own).toEqual([add(4)])
  })

  it.each([
    [{ nonVotingReasons: ['no-state' as const] }, /lacks the agreed state/],
    [{ nonVotingReasons: ['no-program' as const] }, /lacks the deployed program/],
    [{ nonVotingReasons: ['lock-unreadable' as const] }, /abstains: /],
    [{ nonVotingReasons: ['other' as const] }, /only a newer release knows/],
    [{ isResponsive: false }, /stopped answering/],
    [{ heardAgoMs: NEVER }, /sends no votes/],
    [{ heardAgoMs: NEVER, seq: TIP - 9 }, /at ledger 91 of 100/]
  ])('a connected validator with %j does not count', async (facts, words) => {
    const rig = await createRig({ unl: unlOf(4), peers: synced(1, 2, 3) })
    rig.facts[key(3)] = facts
    await expect(ask(rig.node, remove(1))).rejects.toThrow(words)
    await expect(ask(rig.node, threshold(100))).rejects.toThrow(words)
    expect(await ask(rig.node, remove(3))).toMatchObject({ outcome: 'pending', notes: [] })
  })

  it('a validator counts if it is heard, however old its status, or if it has only just connected', async () => {
    const { node, facts } = await createRig({ unl: unlOf(4), peers: { ...synced(1, 2), [key(3)]: 7 } })
    facts[key(2)] = { heardAgoMs: NEVER, connectedSince: Date.now() }
    expect(await ask(node, threshold(100))).toMatchObject({ outcome: 'pending' })
  })

  it('a validator that has yet to speak on this ledger counts by its last proposal', async () => {
    const { node, facts } = await createRig({ unl: unlOf(4), peers: synced(1, 2, 3) })
    facts[key(3)] = { heardAgoMs: NEVER }
    node.approvals.hear(key(3), TIP, [])
    expect(await ask(node, threshold(100))).toMatchObject({ outcome: 'pending' })
  })

  it('validators that speak only because they are needed fall silent in a larger UNL, and so does this node', async () => {
    const { node, facts, status } = await createRig({ unl: unlOf(3), peers: synced(1, 2, 3) })
    facts[key(1)] = { nonVotingReasons: ['journal-lost'] }
    status.nonVotingReasons = ['ledgers-lost']
    await expect(ask(node, add(3))).rejects.toThrow(/need 3 of \d validators to close a ledger, and only 2 would vote/)
  })

  it('a validator without its journal is not left alone', async () => {
    const { node, facts } = await createRig({ unl: unlOf(2), peers: synced(1) })
    facts[key(1)] = { nonVotingReasons: ['journal-lost'] }
    await expect(ask(node, remove(0))).rejects.toThrow(/0 would vote/)
  })
})

it('a validator counts as heard only since it connected', async () => {
  const { node, facts, peers } = await createRig({ unl: unlOf(4), peers: synced(1, 2, 3) })
  peers[key(3)] = 50
  facts[key(3)] = { connectedSince: Date.now() - 1000, heardAgoMs: 4000 }
  await expect(ask(node, threshold(100))).rejects.toThrow(/3333… is not in sync/)
})

describe('between the approval and its ledger', () => {
  it('an approval is held back while it would halt the network, and proposed again afterwards', async () => {
    const { node, peers } = await createRig({ unl: unlOf(4), peers: synced(1, 2, 3) })
    const roundtime: ConfigApproval = { kind: 'set', name: 'roundtimeMs', value: 500 }
    await ask(node, remove(1))
    await ask(node, roundtime)
    delete peers[key(3)]
    expect(node.approvals.own).toEqual([roundtime])
    node.approvals.hear(key(2), TIP, [remove(1)])
    expect(pendingChanges(node)[0]).toMatchObject({
      own: true,
      supporters: [key(2)],
      heldBack: expect.stringMatching(/3333… is not connected/)
    })
    peers[key(3)] = TIP
    expect(node.approvals.own).toEqual([remove(1), roundtime])
    expect(pendingChanges(node)[0]?.supporters).toEqual([SELF, key(2)])
  })

  it("an invitation's holder is approved only while it is in sync and the new quorum votes", async () => {
    const { node, peers } = await createRig({ unl: unlOf(2), peers: synced(1, 2) })
    node.approvals.addSources({ approvals: () => [add(2)] })
    expect(node.approvals.own).toEqual([add(2)])
    peers[key(2)] = 50
    expect(node.approvals.own).toEqual([])
    peers[key(2)] = TIP
    delete peers[key(1)]
    expect(node.approvals.own).toEqual([])
  })

  it('a new validator that has gone is not added, even where the quorum could do without it', async () => {
    const { node, peers } = await createRig({ unl: unlOf(4), peers: synced(1, 2, 3, 4) })
    await ask(node, add(4))
    delete peers[key(4)]
    expect(node.approvals.own).toEqual([])
    // Nor does that approval stand in the way of another.
    expect(await ask(node, threshold(100))).toMatchObject({
      outcome: 'pending',
      notes: [expect.stringContaining('would need every validator')]
    })
  })

  it('an approval that is safe only together with another waits until that one is in force', async () => {
    const { node, agreed } = await createRig({ unl: unlOf(4), peers: synced(1, 2) })
    await ask(node, remove(3))
    await ask(node, threshold(100))
    expect(node.approvals.own).toEqual([remove(3)])
    agreed.unl = unlOf(3)
    await node.approvals.ledgerClosed({ config: agreed })
    expect(node.approvals.own).toEqual([threshold(100)])
  })

  it('approvals that are safe one by one and all together are not proposed if a part of them is unsafe', async () => {
    const { node, peers } = await createRig({ unl: unlOf(5), peers: synced(1, 2, 3, 4) })
    for (const index of [1, 2, 4]) await ask(node, remove(index))
    delete peers[key(4)]
    expect(node.approvals.own).toEqual([remove(1), remove(4)])
  })

  it('the worst of the other removals is the one that takes a voter', async () => {
    const { node, peers } = await createRig({ unl: unlOf(5), peers: synced(1, 2, 3, 4) })
    for (const index of [1, 2, 3]) await ask(node, remove(index))
    delete peers[key(1)]
    expect(node.approvals.own).toEqual([remove(1), remove(2)])
  })

  it('a forced approval is never held back, also after a restart, until it is approved without force', async () => {
    const { node, peers, restart } = await createRig({ unl: unlOf(4), peers: synced(1, 2) })
    await ask(node, remove(1), true)
    const restarted = await restart()
    expect(restarted.approvals.own).toEqual([remove(1)])
    peers[key(3)] = TIP
    await ask(restarted, remove(1))
    delete peers[key(3)]
    expect(restarted.approvals.own).toEqual([])
    expect((await restart()).approvals.own).toEqual([])
  })
})
