import { expect, test } from 'vitest'
import type { Ledger, Proposal } from '../../../src/base/model/index.ts'
import type { ConsensusEffect } from '../../../src/consensus/events.ts'
import { hashOf, makeConfig, makeProposal, makeUnl, RESULT, Validator } from './helpers.ts'

/** Validator 0 coordinates this round of ledger 7 among four. */
const OWN_ROUND = 5

const timersOf = (effects: ConsensusEffect[]) =>
  Object.fromEntries(
    effects.flatMap((effect) => (effect.type === 'timer' ? [[effect.timer.kind, effect.delayMs]] : []))
  )
const candidatesOf = ({ effects }: Validator) => effects.filter((effect) => effect.type === 'candidate')

function nominate(to: Validator, from: number, { hash, header }: Ledger, validRound: number): void {
  const signatures = to.unl.slice(1).map((validator) => ({ validator, signature: new Uint8Array(64) }))
  const prevotes = { seq: 7, round: validRound, hash, signatures }
  const candidate = {
    validator: to.unl[from]!,
    seq: 7,
    round: OWN_ROUND,
    hash,
    proposals: header.proposals,
    prevotes
  }
  to.apply({ type: 'candidate', candidate })
}

test('a validator follows two that give a round up, and says so', () => {
  const validator = new Validator()
  validator.vote([1, 2], 'precommit', null, 5)
  expect([validator.core.round, validator.votes()]).toEqual([6, ['5 precommit null']])
})

test('the wait for a candidate begins when a quorum has reached the round', () => {
  const validator = new Validator()
  expect(timersOf(validator.vote([1, 2], 'precommit', null, 5))).not.toHaveProperty('propose')
  expect(timersOf(validator.vote([0], 'precommit', null, 5))).toEqual({ propose: 500 + 6 * 250 })
})

test('it begins later without that, because older releases do not say that they have reached a round', () => {
  const validator = new Validator()
  expect(timersOf(validator.vote([1, 2], 'precommit', null, 5))).toMatchObject({ open: 4 * (500 + 6 * 250) })
  expect(timersOf(validator.timer('open', 6))).toHaveProperty('propose')
})

test('a validator that has locked nominates its ledger in each later round', () => {
  const validator = new Validator()
  validator.propose(0, 1, 2)
  validator.timer('propose')
  const ledger = validator.ledgerOf(0, 1, 2)
  validator.vote([0, 1, 2], 'prevote', ledger)
  for (const round of [1, 2]) validator.vote([1, 2], 'precommit', null, round)
  expect(candidatesOf(validator)).toMatchObject(
    [2, 3].map((round) => ({ round, hash: ledger.hash, prevotes: { round: 0 } }))
  )
})

test('the coordinator waits, and takes the newest nomination whose content it has', () => {
  const validator = new Validator()
  validator.propose(0, 1, 2, 3)
  validator.vote([0, 1, 2], 'precommit', null, OWN_ROUND - 1)
  const [older, newer] = [validator.ledgerOf(0, 1, 2), validator.ledgerOf(1, 2, 3)]
  const lost = { ...older, hash: hashOf('lost'), header: { ...older.header, proposals: ['a', 'b', 'c'].map(hashOf) } }
  nominate(validator, 3, lost, 3)
  nominate(validator, 1, older, 1)
  nominate(validator, 2, newer, 2)
  expect(candidatesOf(validator)).toEqual([])
  validator.timer('nominations', OWN_ROUND)
  expect(candidatesOf(validator)).toMatchObject([{ hash: newer.hash, prevotes: { round: 2 } }])
})

test('a quorum of prevotes that overtakes its candidate gets no nil from a validator with an older lock', () => {
  const validator = new Validator(4, { self: makeUnl(4)[1]! })
  validator.propose(0, 1, 2, 3)
  validator.vote([0, 1, 2], 'prevote', validator.ledgerOf(0, 1, 2, 3))
  validator.timer('unanimity')
  const newer = validator.ledgerOf(1, 2, 3)
  validator.vote([0, 2, 3], 'prevote', newer, OWN_ROUND)
  nominate(validator, 0, newer, 2)
  expect(validator.votes().slice(-2)).toEqual([`5 prevote ${newer.hash}`, `5 precommit ${newer.hash}`])
})

test('prevotes that are older than a lock do not release it', () => {
  const validator = new Validator(4, { self: makeUnl(4)[1]! })
  validator.propose(0, 1, 2, 3)
  validator.timer('propose')
  const [older, locked] = [validator.ledgerOf(0, 1, 2), validator.ledgerOf(0, 1, 2, 3)]
  validator.vote([0, 2, 3], 'prevote', locked, 3)
  validator.vote([0, 2], 'precommit', null, OWN_ROUND - 1)
  nominate(validator, 0, older, 2)
  expect(validator.votes()).toContain(`3 precommit ${locked.hash}`)
  expect(validator.votes().at(-1)).toBe('5 prevote null')
})

test('a coordinator without a valid value names its pledge, not the proposals that it would choose now', () => {
  const validator = new Validator()
  validator.propose(0, 1, 2, 3)
  validator.apply({ type: 'proposal', proposal: makeProposal(validator.unl[3]!, { salt: 'second' }) })
  validator.vote([0, 1, 2], 'precommit', null)
  validator.timer('nominations', 1)
  expect(candidatesOf(validator)).toMatchObject([{ hash: validator.ledgerOf(0, 1, 2, 3).hash, prevotes: null }])
})

test('nobody waits for a candidate that two have refused', () => {
  const validator = new Validator()
  validator.vote([1, 2], 'prevote', null, 6)
  expect(validator.votes().at(-1)).toBe('6 prevote null')
})

test('a validator that lacks a proposal fetches the ledger that two others have prevoted for', () => {
  const validator = new Validator()
  validator.propose(0, 1, 2)
  const ledger = validator.ledgerOf(0, 1, 2, 3)
  validator.vote([1, 2], 'prevote', ledger)
  const effects = [...validator.timer('tick'), ...validator.timer('tick')]
  expect(effects).toContainEqual(expect.objectContaining({ type: 'fetch', proposals: [validator.proposals[3]!.hash] }))
  validator.propose(3)
  expect(validator.votes()).toEqual([`0 prevote ${ledger.hash}`])
})

test.each([
  ['votes', true, 160],
  ['is down', false, 1000]
])('a proposal is resent sooner while a validator lags that %s: %s', (_name, votes, delayMs) => {
  const validator = new Validator()
  validator.propose(0, 1, 2)
  validator.timer('propose')
  if (votes) validator.apply({ type: 'late-vote', validator: validator.unl[3]! })
  for (const kind of ['prevote', 'precommit'] as const) validator.vote([0, 1, 2], kind, validator.ledgerOf(0, 1, 2))
  const effects = validator.apply({ type: 'inputs-waiting' }, { type: 'executed', seq: 7, result: RESULT })
  expect(timersOf(effects)).toEqual({ resend: delayMs })
})

test.each<[string, Partial<Proposal>]>([
  ['slow validators', { slow: [makeUnl(4)[1]!] }],
  ['a recovery', { result: { ...RESULT, config: { ...makeConfig(4), recoveredAt: 1 } } }]
])('a proposal that names %s counts only from wire version 6 on', (_name, fields) => {
  const votesAt = (wire: number): string[] => {
    const validator = new Validator(4, { wireOf: () => wire })
    Object.assign(validator.proposals[3]!, fields)
    validator.propose(0, 1, 2, 3)
    return validator.votes()
  }
  expect([votesAt(5).length, votesAt(6).length]).toEqual([0, 1])
})
