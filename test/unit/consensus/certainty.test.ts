import { describe, expect, test } from 'vitest'
import { configHashOf, decodeConsensusConfig, encodeConsensusConfig } from '../../../src/base/codec/index.ts'
import type { ConfigApproval, ConsensusConfig } from '../../../src/base/model/index.ts'
import { wireNeededBy } from '../../../src/base/model/wire-needs.ts'
import { certaintyNeeded } from '../../../src/consensus/certainty.ts'
import { closeLedger } from '../../../src/consensus/close-ledger.ts'
import { quorumOf } from '../../../src/consensus/quorum.ts'
import { hashOf, makeConfig, makeProposal, RESULT, TIP } from './helpers.ts'

const configOf = (n: number, threshold = 67, more: Partial<ConsensusConfig> = {}): ConsensusConfig => ({
  ...makeConfig(n, threshold),
  wireVersion: 7,
  ...more
})
const OTHER = { ...RESULT, stateRoot: hashOf('other') }
const strict = (value: number): ConfigApproval => ({ kind: 'set', name: 'strictAnswers', value })

/** Whether every candidate agrees on the result that `shown` validators have stated, when `liars` of them take it back. */
function holds(config: ConsensusConfig, shown: number, liars: number): boolean {
  const { unl, threshold } = config
  const against = unl.length - shown + liars
  for (let size = quorumOf(unl.length, threshold); size <= unl.length; size++) {
    const candidate = unl.slice(0, size).map((key, at) => makeProposal(key, { result: at < against ? OTHER : RESULT }))
    const { status, stateRoot } = closeLedger(TIP, candidate, config).header.result
    if (status !== 'ok' || stateRoot !== RESULT.stateRoot) return false
  }
  return true
}

describe('an early answer', () => {
  const sizes = [4, 5, 6, 7, 8, 9, 10, 11, 12].flatMap((n) => [67, 75].map((threshold) => [n, threshold] as const))

  test.each(sizes)('of %i validators at %i % needs all, and bears as many liars as may be down', (n, threshold) => {
    const config = configOf(n, threshold)
    const liars = n - quorumOf(n, threshold)
    expect(certaintyNeeded(config)).toBe(n)
    expect([holds(config, n, liars), holds(config, n - 1, liars)]).toEqual([true, false])
  })

  test.each([{ strictAnswers: 1 }, { wireVersion: 6 }])('bears as many as the chain with %j', (more) => {
    const possible = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10].filter((n) => certaintyNeeded(configOf(n, 67, more)) <= n)
    expect(possible).toEqual([1, 4, 7, 10])
  })

  test.each([2, 3, 5])('never comes where all of %i validators are needed', (n) => {
    expect(certaintyNeeded(configOf(n, 100))).toBeGreaterThan(n)
  })
})

describe('strict answers', () => {
  function afterApproval(config: ConsensusConfig, approval: ConfigApproval, seq = 1): ConsensusConfig | null {
    const tip = { ...TIP, seq: seq - 1, configHash: configHashOf(config) }
    const proposals = config.unl.map((key) => ({ ...makeProposal(key, { tip }), approvals: [approval] }))
    return closeLedger(tip, proposals, config).config
  }
  const update: ConfigApproval = { kind: 'wire', version: 7 }

  test('stay in a network of an older release, and not in one that has just begun', () => {
    expect(afterApproval(configOf(5, 67, { wireVersion: 6 }), update)?.strictAnswers).toBe(1)
    expect(afterApproval(makeConfig(5), update, 17)?.strictAnswers).toBe(1)
    expect(afterApproval(makeConfig(5), update, 16)).toEqual(configOf(5))
  })

  test('are switched by a quorum, and leave no trace in the config when off', () => {
    const on = afterApproval(configOf(5), strict(1)) as ConsensusConfig
    expect(decodeConsensusConfig(encodeConsensusConfig(on))).toEqual(configOf(5, 67, { strictAnswers: 1 }))
    expect(afterApproval(on, strict(0))).toStrictEqual(configOf(5))
  })

  test('reach no older release, in a config or in an approval', () => {
    for (const value of [0, 1]) {
      expect(afterApproval(configOf(5, 67, { wireVersion: 6 }), strict(value))).toBeNull()
      expect(wireNeededBy({ result: RESULT, approvals: [strict(value)] })).toBe(7)
    }
    expect(() => encodeConsensusConfig(configOf(5, 67, { wireVersion: 6, strictAnswers: 1 }))).toThrow('needs wire')
  })
})
