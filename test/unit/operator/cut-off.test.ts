import { expect, it } from 'vitest'
import type { NonVotingReason } from '../../../src/network/index.ts'
import { CutOffWatch } from '../../../src/operator/diagnosis/cut-off.ts'
import { createRig, key, synced, TIP } from './operator-rig.ts'

interface Scene {
  /** By index. This node has the index 0. */
  validators?: number[]
  connected?: number[]
  /** The peers that had later ledgers when they connected. */
  ahead?: number[]
  reports?: [NonVotingReason, ...nodes: number[]]
  ledgerAgeMs?: number
  /** How long ago the peers have connected. */
  connectedMs?: number
  status?: object
}

/** By default, this is one of four validators, late in an idle round. */
async function stage(scene: Scene) {
  const { validators = [0, 1, 2, 3], connected = validators.filter(Boolean), ahead = [], ledgerAgeMs = 44_000 } = scene
  const { node, agreed, status, facts } = await createRig({ unl: validators.map(key), peers: synced(...connected) })
  const reports: Scene['reports'] = scene.reports ?? ['other']
  const [reason, ...reporters] = reports
  const reasonsOf = (index: number) => (reporters.includes(index) ? [reason] : [])
  const connectedSince = Date.now() - (scene.connectedMs ?? 0)
  for (const index of connected) {
    const helloSeq = ahead.includes(index) ? TIP + 60 : TIP
    facts[key(index)] = { helloSeq, connectedSince, nonVotingReasons: reasonsOf(index) }
  }
  agreed.roundtimeMs = 45_000
  status.tip.timeMs -= ledgerAgeMs
  Object.assign(node.ledgers, { tipLink: () => ({ header: status.tip }) })
  Object.assign(
    status,
    { nonVotingReasons: reasonsOf(0), isForeign: () => false, claimsMore: () => false },
    scene.status
  )
  Object.assign(node.network, { sinceLossMs: () => (ledgerAgeMs < 1000 ? Infinity : 0) })
  return { watch: new CutOffWatch(node), node, tip: status.tip, facts }
}

const explain = async (scene: Scene): Promise<string | null> => (await stage(scene)).watch.find()?.reason ?? null

const STANDSTILL = { silenceMs: 600_000, abstention: null }

it.each<[string, Scene]>([
  ['an idle network', {}],
  ['fetching the newest ledger', { status: { isCatchingUp: true } }],
  ['the only validator, which cannot write', { validators: [0], status: STANDSTILL }],
  ['a clock that is an hour ahead', { ledgerAgeMs: 3_600_000 }],
  ['one validator of four that claims later ledgers', { ahead: [3] }],
  ['a claim that a later ledger disproves', { connected: [1, 2], ahead: [2], connectedMs: 60_000 }],
  ['a stranger that claims later ledgers', { connected: [1, 2, 9], ahead: [9] }],
  ['such a stranger at the only validator', { validators: [0], connected: [9], ahead: [9] }],
  ['a validator on another chain', { validators: [0, 1], ahead: [1], status: { isForeign: () => true } }],
  ['one restored validator of four', { reports: ['journal-lost', 0] }],
  ['restored validators that vote at once', { validators: [0, 1, 2], reports: ['journal-lost', 0, 1, 2] }]
])('is not cut off: %s', async (_, scene) => {
  expect(await explain(scene)).toBeNull()
})

it.each<[string, Scene, string]>([
  ['a lost quorum, within the round', { connected: [1] }, 'fewer validators'],
  ['connections over which nothing comes', { status: STANDSTILL }, 'no ledger closes'],
  ['a pause of an hour', { status: { isCatchingUp: true }, ledgerAgeMs: 3_600_000 }, 'still fetching'],
  ['an observer that returns within the round', { validators: [1], ahead: [1] }, 'still fetching'],
  ['the same with a slow clock', { validators: [1], ahead: [1], connectedMs: 3_600_000 }, 'still fetching'],
  ['a validator that returns together with another', { connected: [1, 2], ahead: [2] }, 'still fetching'],
  ['a return through an observer', { validators: [1], connected: [9], ahead: [9], ledgerAgeMs: 0 }, 'still fetching'],
  ['the only validator after a restore', { validators: [0], reports: ['journal-lost', 0] }, 'restore'],
  ['an observer of a restored network', { validators: [1, 2, 3, 4], reports: ['journal-lost', 1, 2] }, 'restore'],
  ['a wait for the backup of an observer', { validators: [0, 1], reports: ['awaits-observers', 1] }, 'restore'],
  ['an abandoned branch', { status: { isAbandoned: true } }, 'abandoned']
])('is cut off: %s', async (_, scene, words) => {
  expect(await explain(scene)).toContain(words)
})

it.each([
  ['ignores the next claim of a validator whose first was false', 1, false],
  ['believes the next claim of a validator whose first was true', 60, true]
])('%s', async (_, fetched, isCutOff) => {
  const { watch, node, tip, facts } = await stage({ connected: [1, 2], ahead: [2], connectedMs: 30_000 })
  expect(watch.find()).not.toBeNull()
  Object.assign(tip, { seq: TIP + fetched, timeMs: Date.now() - 10_000 })
  Object.assign(node.ledgers, { tip: () => tip })
  facts[key(2)] = { helloSeq: TIP + 120, connectedSince: Date.now() }
  watch.ledgerClosed()
  expect(watch.find() !== null).toBe(isCutOff)
})
