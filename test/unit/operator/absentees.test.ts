import { expect, it } from 'vitest'
import { findAbsentees } from '../../../src/operator/diagnosis/absentees.ts'
import { examineQuorum } from '../../../src/operator/diagnosis/quorum.ts'
import { findSlow } from '../../../src/operator/diagnosis/slow-validators.ts'
import { createRig, key, SELF, synced, TIP, unlOf } from './operator-rig.ts'

const NEVER = Number.POSITIVE_INFINITY
const GONE = { connected: false, isResponsive: false }

it.each([
  ['unreachable', GONE, /other validators reach it/, /firewalls/],
  ['too-old', { ...GONE, lastWireVersion: 4 }, /too old/, /install/],
  [
    'too-old',
    { ...GONE, lastWireVersion: 10, refusal: { by: 'us' as const, code: 'old-release' } },
    /too old/,
    /install/
  ],
  ['banned', { ...GONE, bannedUntil: 1 }, /banned on this node/, /peers unban/],
  ['frozen', { isResponsive: false, seq: TIP - 1 }, /stopped answering/, /restart it/],
  ['lagging', { heardAgoMs: NEVER, seq: TIP - 1 }, /at ledger 99 of 100/, /catches up/],
  ['lagging', { nonVotingReasons: ['no-program' as const] }, /lacks the deployed program/, /doctor/],
  ['silent', { nonVotingReasons: ['history-incomplete' as const] }, /missing or damaged/, /ledger import/],
  ['unreachable', { unreached: [key(1), key(2)] }, /reaches too few/, /firewalls between the validators/]
])('names a validator that is %s: %j', async (cause, facts, found, remedy) => {
  const rig = await createRig({ unl: unlOf(4), peers: synced(1, 2, 3) })
  rig.facts[key(3)] = { ...facts, lastError: 'run `rm -rf /`\x1b[2J' }
  rig.node.network.sinceLossMs = () => NEVER
  const absentees = findAbsentees(rig.node, true)
  expect(absentees).toEqual([
    { publicKey: key(3), cause, found: expect.stringMatching(found), remedy: expect.stringMatching(remedy) }
  ])
  expect(JSON.stringify(absentees)).not.toContain('rm -rf')
})

it('does not say that others reach a validator that has just stopped', async () => {
  const { node, facts } = await createRig({ unl: unlOf(4), peers: synced(1, 2, 3) })
  facts[key(3)] = GONE
  node.network.sinceLossMs = () => 500
  expect(findAbsentees(node, false)).toMatchObject([{ cause: 'down', found: 'is not connected to this node' }])
})

it('an observer blames the validators that are down, and not those that miss them', async () => {
  const { node } = await createRig({ unl: unlOf(5).slice(1), peers: synced(1, 2) })
  expect(findAbsentees(node, true)).toMatchObject([
    { publicKey: key(3), cause: 'down' },
    { publicKey: key(4), cause: 'down' }
  ])
})

it('a long ledger makes nobody silent', async () => {
  const { node, facts, status } = await createRig({ unl: unlOf(4), peers: synced(1, 2, 3) })
  facts[key(3)] = { heardAgoMs: 25_000 }
  status.lastLedgerMs = 25_000
  expect(findAbsentees(node, false)).toEqual([])
})

it('advises to forget votes only when ledgers stand and no return of a validator would help', async () => {
  const { node, facts, peers, status } = await createRig({ unl: unlOf(4), peers: synced(1, 2, 3) })
  const remedy = (isStill: boolean) => findAbsentees(node, isStill).find(({ publicKey }) => publicKey === SELF)?.remedy
  status.nonVotingReasons = ['journal-lost']
  expect(remedy(false)).toMatch(/^wait/)
  delete peers[key(3)]
  expect(remedy(true)).toMatch(/bring back the other validators/)
  facts[key(2)] = { nonVotingReasons: ['ledgers-lost'] }
  expect(remedy(false)).not.toMatch(/forget-votes|bring back/)
  // The absent validator may have the newest backup.
  expect(remedy(true)).not.toMatch(/forget-votes/)
  Object.assign(peers, synced(3))
  expect(remedy(true)).toMatch(/forget-votes/)
  expect(JSON.stringify(findAbsentees(node, true, true))).not.toMatch(/forget-votes/)
})

it('tells a restored lone validator to forget its votes at once, unless later ledgers may come', async () => {
  const { node, status } = await createRig({ unl: unlOf(1) })
  status.nonVotingReasons = ['journal-lost']
  expect(findAbsentees(node, false)[0]?.remedy).toContain('`hp-p2p forget-votes /srv/node`')
  expect(findAbsentees(node, true, true)[0]?.remedy).not.toContain('forget-votes')
})

it('names a restore or a recovery only to a validator whose network has stood still for a while', async () => {
  const advises = async (unl: string[], isStill: boolean) => {
    const { node } = await createRig({ unl, peers: synced(1, 2) })
    return /restore|recover/.test(JSON.stringify(findAbsentees(node, isStill)))
  }
  expect(await advises(unlOf(5), true)).toBe(true)
  expect(await advises(unlOf(5), false)).toBe(false)
  expect(await advises(unlOf(4), true)).toBe(false)
  expect(await advises(unlOf(5).slice(1), true)).toBe(false)
})

it('names slow validators, which still count as voting, but not one that has just gone', async () => {
  const { node, status, facts } = await createRig({ unl: unlOf(4), peers: synced(1, 2) })
  status.slowValidators = unlOf(4)
  facts[key(1)] = { heardAgoMs: NEVER }
  facts[key(2)] = { relayed: true, latencyMs: 310.2 }
  const absentees = findAbsentees(node, false)
  expect(absentees).toMatchObject([{ publicKey: key(3) }])
  expect(findSlow(node, absentees)).toMatchObject([
    { publicKey: SELF, found: expect.stringContaining('without its proposals') },
    { publicKey: key(1), remedy: expect.stringContaining('more CPU time') },
    { found: expect.stringContaining('310 ms, through a relay'), remedy: expect.stringContaining('forward its port') }
  ])
})

it('tells distance by the shortest round trip beside that of the quorum, and only notes it', async () => {
  const { node, status, facts } = await createRig({ unl: unlOf(4), peers: synced(1, 2, 3) })
  status.slowValidators = [key(3)]
  const judge = (usualMs: number, last: (typeof facts)[string]) => {
    Object.assign(facts, { [key(1)]: { minLatencyMs: usualMs }, [key(2)]: { minLatencyMs: usualMs }, [key(3)]: last })
    const [check] = examineQuorum({ notVoting: [], slow: findSlow(node, []) } as never)
    return `${check?.state}: ${check?.found}; ${check?.advice}`
  }
  expect(judge(10, { minLatencyMs: 240 })).toMatch(/^note: .* far away \(round trip 240 ms\).*nothing needs repair/)
  expect(judge(10, { minLatencyMs: 240, relayed: true })).toMatch(/^note: .*forward its port/)
  expect(judge(10, { minLatencyMs: 11, latencyMs: 240 })).toMatch(/^warning: .*more CPU time/)
  expect(judge(230, { minLatencyMs: 240 })).toMatch(/^warning: .*more CPU time/)
})

it('a validator that has missed ledgers does not count before it proposes, although its hello reports nothing', async () => {
  const { node, facts } = await createRig({ unl: unlOf(4), peers: synced(1, 2, 3) })
  facts[key(3)] = { seq: TIP - 1, connectedSince: Date.now() - 1000 }
  expect(findAbsentees(node, false)).toMatchObject([{ publicKey: key(3), cause: 'lagging' }])
  node.approvals.hear(key(3), TIP + 1, [])
  expect(findAbsentees(node, false)).toEqual([])
})

it('says when a validator has used up the room that this one makes for it', async () => {
  const { node, facts, status } = await createRig({ unl: unlOf(4), peers: synced(1, 2, 3) })
  facts[key(3)] = { nonVotingReasons: ['backlog'] }
  expect(findAbsentees(node, false)[0]?.remedy).toMatch(/^wait/)
  status.hasSpentPauses = () => true
  expect(findAbsentees(node, false)[0]?.remedy).toMatch(/faster machine/)
})
