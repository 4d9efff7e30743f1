import { describe, expect, test } from 'vitest'
import type { Ledger } from '../../../src/base/model/index.ts'
import type { ConsensusEffect } from '../../../src/consensus/events.ts'
import { makeConfig, makeProposal, Validator, type ValidatorOptions } from './helpers.ts'

const closeOf = (effects: ConsensusEffect[]) => effects.find((effect) => effect.type === 'close')

/** Validator 0 has prevoted for the ledger of all proposals. */
function prevoteForAll(n = 4, options: ValidatorOptions = {}): { validator: Validator; ledger: Ledger } {
  const validator = new Validator(n, options)
  validator.propose(...validator.unl.keys())
  return { validator, ledger: validator.ledgerOf(...validator.unl.keys()) }
}

/** The coordinator of round 2, which is another validator, puts `ledger` to the vote. @returns the prevote */
function prevoteOnCandidate(validator: Validator, { hash, header }: Ledger): string | undefined {
  validator.vote([1, 2], 'precommit', null, 1)
  const candidate = { validator: validator.unl[9 % validator.unl.length]!, seq: 7, round: 2, hash, prevotes: null }
  validator.apply({ type: 'candidate', candidate: { ...candidate, proposals: header.proposals } })
  return validator.votes().find((vote) => vote.startsWith('2 prevote'))
}

describe('the prevotes of all validators', () => {
  test.each([4, 5, 6, 7, 8, 9, 10])('close a ledger among %i, without a precommit or a timer', (n) => {
    const { validator, ledger } = prevoteForAll(n)
    const close = closeOf(validator.vote([...validator.unl.keys()], 'prevote', ledger))
    expect(close).toMatchObject({ ledger, certificate: { round: 0, isUnanimous: true, signatures: { length: n } } })
    expect(validator.votes()).toEqual([`0 prevote ${ledger.hash}`])
  })

  test.each<[string, number, ValidatorOptions]>([
    ['of one validator', 1, {}],
    ['of three validators', 3, {}],
    ['of five validators at wire version 5', 5, { wireOf: () => 5 }],
    ['with a higher threshold', 7, { config: makeConfig(7, 80) }],
    ['of older releases', 4, { wireOf: () => 4 }]
  ])('close nothing in a network %s, which precommits at once', (_name, n, options) => {
    const { validator, ledger } = prevoteForAll(n, options)
    validator.vote([...validator.unl.keys()].slice(0, validator.core.quorum), 'prevote', ledger)
    expect(validator.votes()).toEqual([`0 prevote ${ledger.hash}`, `0 precommit ${ledger.hash}`])
    expect(closeOf(validator.vote([...validator.unl.keys()], 'prevote', ledger))).toBeUndefined()
  })

  test('are awaited for a moment only, and still count after the precommit', () => {
    const { validator, ledger } = prevoteForAll()
    const timers = validator.vote([0, 1, 2], 'prevote', ledger)
    expect(timers[0]).toMatchObject({ type: 'timer', timer: { kind: 'unanimity' }, delayMs: 50 })
    validator.timer('unanimity')
    expect(validator.votes().at(-1)).toBe(`0 precommit ${ledger.hash}`)
    expect(validator.core.hasPrevoteQuorum(7, 0)).toBe(false)
    expect(closeOf(validator.vote([3], 'prevote', ledger))?.certificate.isUnanimous).toBe(true)
  })

  test('are not awaited once one validator has voted otherwise', () => {
    const { validator, ledger } = prevoteForAll()
    validator.vote([3], 'prevote', null)
    validator.vote([0, 1, 2], 'prevote', ledger)
    expect(validator.votes().at(-1)).toBe(`0 precommit ${ledger.hash}`)
  })
})

describe('a pledge', () => {
  test.each([
    ['holds against as many dissenters as may lie', [3], 0, false],
    ['is released by one more', [2, 3], 0, true],
    ['holds against dissent in the current round', [2, 3], 2, false]
  ])('%s', (_name, dissenters, round, isReleased) => {
    const { validator } = prevoteForAll()
    const other = validator.ledgerOf(1, 2, 3)
    validator.vote(dissenters, 'prevote', other, round)
    expect(prevoteOnCandidate(validator, other)).toBe(`2 prevote ${isReleased ? other.hash : null}`)
  })

  test.each([
    ['holds against two dissenters of five', false],
    ['is released by two dissenters of five and an equivocator', true]
  ])('%s', (_name, equivocates) => {
    const { validator } = prevoteForAll(5)
    const other = validator.ledgerOf(0, 1, 2, 3)
    if (equivocates)
      validator.apply({ type: 'proposal', proposal: makeProposal(validator.unl[4]!, { salt: 'second' }) })
    validator.vote([2, 3], 'prevote', other)
    expect(prevoteOnCandidate(validator, other)).toBe(`2 prevote ${equivocates ? other.hash : null}`)
  })

  test('holds after a restart, and is not passed off as a valid value', () => {
    const { validator: before, ledger } = prevoteForAll()
    const lock = before.effects.find((effect) => effect.type === 'vote')?.lock ?? null
    const validator = new Validator(4, { journaled: { seq: 7, proposal: null, votes: [], lock } })
    validator.vote([0, 1, 2], 'precommit', null)
    validator.timer('nominations', 1)
    const candidate = validator.effects.find((effect) => effect.type === 'candidate')
    expect(candidate).toMatchObject({ hash: ledger.hash, prevotes: null })
    expect(prevoteOnCandidate(validator, validator.ledgerOf(1, 2, 3))).toBe('2 prevote null')
  })
})
