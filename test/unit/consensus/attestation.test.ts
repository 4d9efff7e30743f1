import { describe, expect, test } from 'vitest'
import type { Attestation, ExecutionResult } from '../../../src/base/model/index.ts'
import { closeLedger, tipOf } from '../../../src/consensus/close-ledger.ts'
import type { ConsensusEvent } from '../../../src/consensus/events.ts'
import { hashOf, makeProposal, makeUnl, RESULT, TIP, typesOf, Validator } from './helpers.ts'

const tip = { ...TIP, inputCount: 1 }
const result = { ...RESULT, outputsRoot: hashOf('answer') }
const other = { ...result, stateRoot: hashOf('other') }
const unl = makeUnl(4)

const executed = (own: ExecutionResult = result, seq = 6): ConsensusEvent => ({ type: 'executed', seq, result: own })

function attestations(indices: number[], changes: Partial<Attestation> = {}): ConsensusEvent[] {
  const said = { seq: 7, lcl: tip.hash, result, ...changes }
  return indices.map((index) => ({ type: 'attestation', attestation: { validator: unl[index]!, ...said } }))
}

/** A validator that lacks only the attestation of validator 3, and counts that wait although it had no users. */
function waitForLast(): Validator {
  const validator = new Validator(4, { tip })
  expect(validator.apply(executed(), ...attestations([0, 1, 2]))).toMatchObject([
    { type: 'attest', seq: 7, lcl: tip.hash, result },
    { timer: { kind: 'attest' }, delayMs: 250 },
    { timer: { kind: 'confirm' }, delayMs: 1000 },
    { timer: { kind: 'tick' } }
  ])
  return validator
}

/** Closes ledger 7, with one input, from the proposals of these validators. */
function close(validator: Validator, indices: number[], early = (_: string): ConsensusEvent[] => []): void {
  const inputs = [{ user: hashOf('user'), id: hashOf('input') }]
  const proposals = indices.map((index) => makeProposal(unl[index]!, { inputs }))
  const ledger = closeLedger(TIP, proposals, validator.config)
  validator.apply(...proposals.map((proposal) => ({ type: 'proposal' as const, proposal })), ...early(ledger.hash))
  validator.timer('propose')
  validator.vote([0, 1, 2], 'precommit', ledger)
  expect(validator.core.tip).toEqual(tipOf(ledger))
}

describe('attestations', () => {
  test('give way to a proposal below wire version 3', () => {
    expect(typesOf(new Validator(4, { tip, wireOf: () => 2 }).apply(executed()))).toEqual(['propose', 'timer'])
  })

  test('make a result certain without a ledger, which comes a second later', () => {
    const validator = waitForLast()
    expect(validator.apply(...attestations([3]))).toEqual([{ type: 'result-certain', seq: 6, result }])
    expect(validator.timer('attest')).toEqual([])
    expect(validator.timer('confirm')[0]).toMatchObject({ type: 'propose', result })
  })

  test('are sent for inputs without an output too, and not for a ledger without inputs', () => {
    const silent: ConsensusEvent = { type: 'executed', seq: 6, result: RESULT }
    expect(typesOf(new Validator(4, { tip }).apply(silent))).toContain('attest')
    expect(new Validator().apply(executed())).toEqual([])
  })

  test('count together with proposals', () => {
    const effects = waitForLast().apply({ type: 'proposal', proposal: makeProposal(unl[3]!, { result }) })
    expect(typesOf(effects)).toEqual(['result-certain', 'propose', 'timer'])
  })

  test('count for nothing from a stranger, on another ledger, or a second time', () => {
    const wrong = [{ validator: hashOf('stranger') }, { lcl: hashOf('fork') }, { seq: 6 }, { validator: unl[2]! }]
    for (const change of wrong) expect(waitForLast().apply(...attestations([3], change))).toEqual([])
  })

  test('count when they overtake the ledger that they speak of', () => {
    const validator = new Validator()
    close(validator, [0, 1, 2, 3], (lcl) => attestations([1, 2, 3], { seq: 8, lcl }))
    const own = attestations([0], { seq: 8, lcl: validator.core.tip.hash })
    expect(validator.apply(...own)).toEqual([{ type: 'result-certain', seq: 7, result }])
  })

  test('give way to a ledger when one differs or is late, and when inputs wait', () => {
    expect(typesOf(waitForLast().apply(...attestations([3], { result: other })))).toEqual(['propose', 'timer'])
    expect(typesOf(waitForLast().timer('attest'))).toEqual(['propose', 'timer'])
    expect(typesOf(waitForLast().apply({ type: 'inputs-waiting' }))).toEqual(['propose', 'timer'])
  })

  test('are not tried where they cannot answer anybody', () => {
    expect(new Validator(5, { tip }).apply(executed())[0]?.type).toBe('propose')
    expect(new Validator(4, { tip }).apply(executed({ ...RESULT, status: 'failed' }))[0]?.type).toBe('propose')
    const withOneDown = new Validator()
    close(withOneDown, [0, 1, 2])
    expect(withOneDown.apply(executed(result, 7))[0]?.type).toBe('propose')
  })

  test('are not given by an abstaining validator', () => {
    expect(new Validator(4, { tip, abstention: { cause: 'journal-lost', untilMs: 5000 } }).apply(executed())).toEqual(
      []
    )
  })
})
