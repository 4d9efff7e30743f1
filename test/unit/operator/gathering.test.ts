import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { GATHER_MS } from '../../../src/operator/gathering.ts'
import { addValidators, approve, pendingChanges } from '../../../src/operator/membership.ts'
import { add, createRig, key, remove, synced, TIP, unlOf } from './operator-rig.ts'

beforeEach(() => void vi.useFakeTimers({ toFake: ['performance'] }))
afterEach(() => void vi.useRealTimers())

async function found(peers = {}) {
  const rig = await createRig({ unl: unlOf(1), peers })
  rig.config.network.restrict = true
  await addValidators(rig.node, { keys: [1, 2, 3].map(key) })
  return rig
}

it('a founder admits three nodes at once, and proposes them together when the last is ready', async () => {
  const { node, peers, candidates } = await found()
  expect([...candidates]).toEqual([1, 2, 3].map(key))
  for (const index of [1, 2, 3]) {
    expect(node.approvals.own).toEqual([])
    vi.advanceTimersByTime(GATHER_MS - 1)
    peers[key(index)] = TIP
  }
  expect(node.approvals.own).toEqual([add(1), add(2), add(3)])
})

it('a node that never gets ready is left behind after a while, and the reason is shown', async () => {
  const { node, facts, peers } = await found(synced(1, 2))
  peers[key(3)] = TIP
  facts[key(3)] = { nonVotingReasons: ['unconfirmed'] }
  expect(pendingChanges(node).map(({ heldBack }) => heldBack)).toEqual([
    expect.stringMatching(/3333… another 30 s/),
    expect.stringMatching(/3333… another 30 s/),
    expect.stringMatching(/3333… has not shown that it computes the agreed results/)
  ])
  vi.advanceTimersByTime(GATHER_MS)
  expect(node.approvals.own).toEqual([add(1), add(2)])
})

it("an observer that keeps only an observer's history is not proposed, and the remedy is shown", async () => {
  const { node, facts } = await found(synced(1, 2, 3))
  facts[key(3)] = { nonVotingReasons: ['observer-history'] }
  expect(pendingChanges(node).at(-1)?.heldBack).toMatch(/3333… keeps only 5000 ledgers.*"history".*"full"/)
  vi.advanceTimersByTime(GATHER_MS)
  expect(node.approvals.own).toEqual([add(1), add(2)])
})

it('a node that comes and goes cannot prolong the wait', async () => {
  const { node, peers } = await found(synced(1, 2))
  for (let passedMs = 0; passedMs < GATHER_MS; passedMs += 10_000) {
    delete peers[key(2)]
    expect(node.approvals.own).toEqual([])
    peers[key(2)] = TIP
    expect(node.approvals.own).toEqual([])
    vi.advanceTimersByTime(10_000)
  }
  expect(node.approvals.own).toEqual([add(1), add(2)])
})

it('a node that took long to catch up gives the others as long again', async () => {
  const { node, peers } = await found({ [key(1)]: 0 })
  vi.advanceTimersByTime(10 * GATHER_MS)
  peers[key(1)] = TIP
  expect(node.approvals.own).toEqual([])
  vi.advanceTimersByTime(10 * GATHER_MS - 1)
  expect(node.approvals.own).toEqual([])
  vi.advanceTimersByTime(1)
  expect(node.approvals.own).toEqual([add(1)])
})

it('the time between a join and the first run does not count as catching up', async () => {
  const { node, peers } = await found({ [key(1)]: 0 })
  delete peers[key(1)]
  expect(node.approvals.own).toEqual([])
  vi.advanceTimersByTime(1000 * GATHER_MS)
  peers[key(1)] = TIP
  expect(node.approvals.own).toEqual([])
  vi.advanceTimersByTime(GATHER_MS)
  expect(node.approvals.own).toEqual([add(1)])
})

it('naming a validator among several keys withdraws the approval of its removal', async () => {
  const { node } = await createRig({ unl: unlOf(4), peers: synced(1, 2, 3, 4) })
  await approve(node, { wish: remove(1) })
  const results = await addValidators(node, { keys: [1, 2, 4].map(key) })
  expect(results.map(({ outcome }) => outcome)).toEqual(['taken-back', 'in-force', 'pending'])
  expect(node.approvals.own).toEqual([add(4)])
})

it('withdrawing an approval shuts its node out, and ends the wait for it', async () => {
  const { node, candidates } = await found(synced(1, 2))
  expect(await approve(node, { wish: remove(3) })).toMatchObject({ outcome: 'taken-back' })
  expect([...candidates]).toEqual([key(1), key(2)])
  expect(node.approvals.own).toEqual([add(1), add(2)])
})

it('one bad key approves and admits nobody, and neither does an observer', async () => {
  const { node, config, candidates, status } = await createRig({ unl: unlOf(1), peers: synced(1) })
  config.network.restrict = true
  await expect(addValidators(node, { keys: [key(1), `01${'00'.repeat(31)}`] })).rejects.toThrow('small order')
  status.isValidator = false
  expect(await addValidators(node, { keys: [key(1)] })).toMatchObject([{ outcome: 'not-counted' }])
  expect([node.approvals.additions, [...candidates]]).toEqual([[], []])
})
