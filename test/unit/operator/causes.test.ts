import { expect, it } from 'vitest'
import { formatStatus } from '../../../src/cli/operator/status-text.ts'
import type { DialOutcome, PeerInfo, ReachabilityInfo } from '../../../src/network/index.ts'
import type { DoctorCheck, NodeStatus } from '../../../src/operator/admin-api/index.ts'
import { findAbsentees } from '../../../src/operator/diagnosis/absentees.ts'
import { markConsequences } from '../../../src/operator/diagnosis/causes.ts'
import { raise, toConditions } from '../../../src/operator/diagnosis/check.ts'
import { explainIsolation, explainMissing } from '../../../src/operator/diagnosis/missing-peers.ts'
import { examineReach } from '../../../src/operator/diagnosis/network.ts'
import { examineSync } from '../../../src/operator/diagnosis/progress.ts'
import { examineQuorum } from '../../../src/operator/diagnosis/quorum.ts'
import { findSlow } from '../../../src/operator/diagnosis/slow-validators.ts'
import { ABSENT_PEER, STATUS } from './admin-api/fake-source.ts'
import { createRig, key, synced, unlOf } from './operator-rig.ts'

const ADDRESS = '/ip4/203.0.113.1/tcp/22860/ws'
const ROWS = ['paris', 'rome', 'oslo'].map((claimedName, index) => ({
  ...ABSENT_PEER,
  publicKey: key(index + 1),
  claimedName
}))

function show(checks: DoctorCheck[], isIsolated = false) {
  const conditions = toConditions(markConsequences(checks, isIsolated, 1))
  const [verdict, causes = ''] = formatStatus({ ...STATUS, conditions }, {}, 'node', ROWS).split('\n\n')
  return { conditions, verdict, lines: causes.split('\n') }
}

async function halt(connected: number[], outcome: DialOutcome, ownIps: string[]) {
  const { node, facts } = await createRig({ unl: unlOf(4), peers: synced(...connected) })
  const peers = ROWS.map(({ publicKey }): PeerInfo => {
    facts[publicKey] = {
      addresses: [ADDRESS],
      lastError: 'connect ERAW',
      failedDials: [{ address: ADDRESS, outcome, atMs: 1 }]
    }
    return node.network.peer(publicKey)
  })
  const status: NodeStatus = {
    ...STATUS,
    sync: 'waiting-for-quorum',
    notVoting: findAbsentees(node, true),
    whyMissing: explainMissing(peers)
  }
  const isolation = explainIsolation(peers, 600, ownIps)
  return show([...examineSync(status, null, isolation), ...examineQuorum(status)], isolation !== null)
}

it.each<[DialOutcome, string, RegExp, RegExp]>([
  ['no-route', 'fe80::1', /this machine has no network/, /reconnect it/],
  ['no-answer', '172.17.0.1', /reaches none of its peers/, /ask the other operators/],
  ['port-closed', '10.0.0.2', /nothing listens/, /ask the other operators/],
  ['unknown-name', '10.0.0.2', /cannot be resolved/, /this machine's DNS/],
  ['wrong-node', '10.0.0.2', /another key/, /hp-p2p join/]
])('a node that reaches nobody (%s) gives one cause, and risks no fork', async (outcome, ip, cause, remedy) => {
  const { conditions, lines } = await halt([], outcome, ['127.0.0.1', ip])
  expect(lines).toEqual([expect.stringMatching(cause), expect.stringMatching(remedy)])
  expect(conditions.filter(({ causedBy }) => causedBy === 'no-quorum')).toHaveLength(3)
  expect(JSON.stringify(conditions)).not.toMatch(/restore|recover|ERAW/)
})

it('validators with one symptom share a line, which is as severe as the halt', async () => {
  expect((await halt([1], 'port-closed', ['10.0.0.2'])).lines).toEqual([
    expect.stringMatching(/^problem .*causes no-quorum\): each of rome \(2{16}…\), oslo \(3{16}…\) is not connected/),
    expect.stringContaining('-> start it')
  ])
})

it('a note hides no alarm, and failing calls are never called well', () => {
  const note = raise('requests-fail', 'some', null, { state: 'note', breaks: [] })
  expect(show([note]).verdict).toMatch(/^Most recent calls fail/)
  expect(show([note, raise('reads-fail', 'all')]).lines).toHaveLength(4)
})

it.each(['starts', 'catches up'])('a node that %s calls nobody slow or silent', async (phase) => {
  const { node, status, facts } = await createRig({ unl: unlOf(4), peers: synced(1, 2, 3) })
  status.slowValidators = [key(1)]
  facts[key(2)] = { heardAgoMs: Number.POSITIVE_INFINITY }
  const listBlamed = () => [...findSlow(node, []), ...findAbsentees(node, false)]
  expect(listBlamed()).toHaveLength(2)
  if (phase === 'catches up') status.isCatchingUp = true
  else Object.assign(node, { startedAtMs: Date.now() })
  expect(listBlamed()).toEqual([])
})

it('a public server that peers cannot dial is told of its firewall', () => {
  const reach = { state: 'private', source: 'peers', natKind: 'none', addresses: [ADDRESS], relays: [{}] }
  expect(examineReach(reach as ReachabilityInfo, []).advice).toContain('firewall')
})

it('a network without requests is called idle', () => {
  const pace = { roundtimeMs: 45_000, minRoundtimeMs: 0, lastLedgerMs: 45_088, ledgersPerMinute: 1 }
  expect(formatStatus({ ...STATUS, pace, pendingInputs: 0 }, {}, 'node')).toMatch(/^ledger .*; idle$/m)
})

it.each([
  [false, 1, undefined],
  [true, 1, 'not-voting'],
  [true, 2, 'validator-not-voting']
])('if this node abstains (%s) and %i others are down, a halt follows from %s', (abstains, down, cause) => {
  const absent = Array.from({ length: down }, () => raise('validator-not-voting', ''))
  const checks = [raise('stalled', ''), ...absent, ...(abstains ? [raise('not-voting', '')] : [])]
  expect(markConsequences(checks, false, 1)[0]?.causedBy).toBe(cause)
})

it('an observer ends the isolation only if it reaches a validator', async () => {
  const { node, facts } = await createRig({ unl: unlOf(2), peers: synced(5) })
  const explain = () =>
    explainIsolation(
      [1, 5].map((index) => node.network.peer(key(index))),
      600
    )
  expect(explain()?.remedy).toContain('ask the other operators')
  facts[key(5)] = { unreached: [] }
  expect(explain()).toBeNull()
})

it.each([
  [17, /^this node is itself behind/],
  [1, /^start it/]
])('a node that is %i ledgers behind and misses a validator advises %s', async (behind, remedy) => {
  const { node, facts } = await createRig({ unl: unlOf(4), peers: synced(1, 2) })
  for (const peer of [1, 2]) facts[key(peer)] = { seq: node.engine.status.tip.seq + behind, unreached: [key(3)] }
  expect(findAbsentees(node, false).find(({ publicKey }) => publicKey === key(3))?.remedy).toMatch(remedy)
})
