import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { configHashOf } from '../../../src/base/codec/ledger.ts'
import { decodeProposalPayload, encodeProposalPayload, type ProposalPayload } from '../../../src/base/codec/proposal.ts'
import type { ConfigApproval } from '../../../src/base/model/index.ts'
import { applyApprovals, changeConfig, isFulfilled } from '../../../src/consensus/approvals.ts'
import { closeLedger } from '../../../src/consensus/close-ledger.ts'
import * as arbitrary from '../base/codec/arbitraries.ts'
import { hashOf, makeConfig, makeProposal, makeUnl, RESULT, TIP } from './helpers.ts'

const UNL = makeUnl(4)
const CONFIG = makeConfig(4)
const NEW = hashOf('a new validator')

function proposalsWith(...approvals: ConfigApproval[][]) {
  return approvals.map((of, index) => ({ ...makeProposal(UNL[index] as string), approvals: of }))
}

describe('a change of the config', () => {
  const add: ConfigApproval = { kind: 'add-validator', key: NEW }

  test('takes a quorum of the UNL, not of the candidate', () => {
    expect(changeConfig(CONFIG, proposalsWith([add], [add], []), 3)).toBeNull()
    expect(changeConfig(CONFIG, proposalsWith([add], [add], [], []), 3)).toBeNull()
    expect(changeConfig(CONFIG, proposalsWith([add], [add], [add]), 3)?.unl).toEqual([...UNL, NEW].sort())
  })

  test('is for one and the same thing', () => {
    const set = (value: number): ConfigApproval => ({ kind: 'set', name: 'roundtimeMs', value })
    expect(changeConfig(CONFIG, proposalsWith([set(500)], [set(500)], [set(501)]), 3)).toBeNull()
    expect(changeConfig(CONFIG, proposalsWith([set(500)], [set(500)], [set(500)], [set(9)]), 3)?.roundtimeMs).toBe(500)
  })

  test('stands in the ledger with its content, and the header names it', () => {
    const ledger = closeLedger(TIP, proposalsWith([add], [add], [add]), CONFIG)
    expect(ledger.config?.unl).toContain(NEW)
    expect(ledger.header.result.configHash).toBe(configHashOf(ledger.config as typeof CONFIG))
    const same = closeLedger(TIP, proposalsWith([], [], []), CONFIG)
    expect(same.config).toBeNull()
    expect(same.header.result.configHash).toBe(TIP.configHash)
  })

  test('is not made by what results say of it', () => {
    const result = { ...RESULT, configHash: hashOf('another config') }
    const proposals = [0, 1, 2].map((index) => makeProposal(UNL[index] as string, { result }))
    expect(closeLedger(TIP, proposals, CONFIG).header.result.configHash).toBe(TIP.configHash)
  })

  test('never makes a validator of a key for which anybody can sign', () => {
    const weak: ConfigApproval = { kind: 'add-validator', key: '00'.repeat(32) }
    expect(closeLedger(TIP, proposalsWith([weak], [weak], [weak], [weak]), CONFIG).config).toBeNull()
    const both = proposalsWith([weak, add], [weak, add], [weak, add])
    expect(closeLedger(TIP, both, CONFIG).config?.unl).toEqual([...UNL, NEW].sort())
    // Where an earlier version has taken it, all else can be changed, and it can be removed.
    const old = { ...CONFIG, unl: [weak.key, ...UNL].sort() }
    expect(applyApprovals(old, [add]).unl).toEqual([...old.unl, NEW].sort())
    expect(applyApprovals(old, [{ kind: 'remove-validator', key: weak.key }]).unl).toEqual(UNL)
  })

  test('never leaves a config that is not valid', () => {
    const removals = UNL.map((key): ConfigApproval => ({ kind: 'remove-validator', key }))
    expect(applyApprovals(CONFIG, removals).unl).toHaveLength(1)
    const low: ConfigApproval = { kind: 'set', name: 'minRoundtimeMs', value: 900 }
    const high: ConfigApproval = { kind: 'set', name: 'roundtimeMs', value: 800 }
    expect(applyApprovals(CONFIG, [low, high])).toMatchObject({ roundtimeMs: 800, minRoundtimeMs: 0 })
    // Either is possible after the other only.
    const slow = { ...CONFIG, minRoundtimeMs: 900 }
    const both: ConfigApproval[] = [
      { kind: 'set', name: 'roundtimeMs', value: 100 },
      { kind: 'set', name: 'minRoundtimeMs', value: 50 }
    ]
    expect(applyApprovals(slow, both)).toMatchObject({ roundtimeMs: 100, minRoundtimeMs: 50 })
  })

  test('does not depend on the order of the approvals, and leaves nothing possible undone', async () => {
    await fc.assert(
      fc.property(arbitrary.approvals, fc.integer(), (approvals, seed) => {
        const shuffled = [...approvals].sort((a, b) =>
          hashOf(`${seed}${JSON.stringify(a)}`).localeCompare(hashOf(`${seed}${JSON.stringify(b)}`))
        )
        const config = applyApprovals(CONFIG, approvals)
        expect(applyApprovals(CONFIG, shuffled)).toEqual(config)
        const undone = approvals.filter((approval) => !isFulfilled(approval, config))
        expect(applyApprovals(config, undone)).toEqual(config)
      })
    )
  })
})

describe('approvals in a proposal', () => {
  const payload: ProposalPayload = {
    networkId: hashOf('network'),
    seq: 7,
    lcl: hashOf('lcl'),
    timeMs: 1000,
    usersHash: hashOf('users'),
    inputsHash: hashOf('inputs'),
    result: RESULT,
    approvals: [],
    forwards: []
  }

  test('come back as they were', async () => {
    await fc.assert(
      fc.property(arbitrary.approvals, fc.uniqueArray(arbitrary.hash, { maxLength: 64 }), (approvals, forwards) => {
        const bytes = encodeProposalPayload({ ...payload, approvals, forwards })
        expect(decodeProposalPayload(bytes)).toEqual({ ...payload, approvals, forwards })
      })
    )
  })

  test('are refused when two are about the same, when there are too many, or one is out of its range', () => {
    const key = hashOf('somebody')
    const contrary: ConfigApproval[] = [
      { kind: 'add-validator', key },
      { kind: 'remove-validator', key }
    ]
    expect(() => encodeProposalPayload({ ...payload, approvals: contrary })).toThrow('contrary')
    const many = Array.from(
      { length: 65 },
      (_, index): ConfigApproval => ({ kind: 'add-validator', key: hashOf(`${index}`) })
    )
    expect(() => encodeProposalPayload({ ...payload, approvals: many })).toThrow('65 approvals')
    const low: ConfigApproval = { kind: 'set', name: 'threshold', value: 66 }
    expect(() => encodeProposalPayload({ ...payload, approvals: [low] })).toThrow('threshold')
  })
})
