import { expect, test } from 'vitest'
import { closeLedger } from '../../../src/consensus/close-ledger.ts'
import type { ConsensusEffect } from '../../../src/consensus/events.ts'
import { makeProposal, TIP, Validator } from './helpers.ts'

const fetchesOf = (effects: ConsensusEffect[]) => effects.filter((effect) => effect.type === 'fetch')

/** Validator 0 is in round 2, whose coordinator is validator 1. The ledger holds a second proposal of validator 3. */
function setScene() {
  const validator = new Validator()
  const { unl, proposals, config } = validator
  validator.propose(1, 2, 3)
  const enter = (round: number) => validator.vote([1, 2, 3], 'precommit', null, round - 1)
  enter(2)
  const second = makeProposal(unl[3]!, { salt: 'second' })
  const ledger = closeLedger(TIP, [proposals[1]!, proposals[2]!, second], config)
  const coordinate = (round = 2, hint = ledger.header.proposals) => {
    const fields = { validator: unl[(7 + round) % 4]!, seq: 7, round, hash: ledger.hash, prevotes: null }
    return validator.apply({ type: 'candidate', candidate: { ...fields, proposals: hint } })
  }
  const deliver = () => validator.apply({ type: 'proposal', proposal: second })
  return { validator, unl, second, ledger, enter, coordinate, deliver }
}

test('each hint is followed to its author alone', () => {
  const { validator, unl, second, ledger, coordinate } = setScene()
  validator.vote([3], 'prevote', ledger, 2)
  expect(fetchesOf(coordinate())).toMatchObject([3, 1].map((at) => ({ proposals: [second.hash], from: unl[at] })))
})

test('hints of other rounds are not followed', () => {
  const { validator, unl, ledger, coordinate } = setScene()
  for (const round of [1, 3]) validator.vote([3], 'prevote', ledger, round)
  expect(fetchesOf(coordinate())).toMatchObject([{ from: unl[1] }])
})

test('hints of an earlier round are followed once its precommits close the ledger', () => {
  const { validator, ledger, deliver } = setScene()
  validator.vote([1], 'prevote', ledger, 0)
  expect(fetchesOf(validator.vote([1, 2, 3], 'precommit', ledger, 0))).toHaveLength(1)
  expect(deliver()).toContainEqual(expect.objectContaining({ type: 'close', ledger }))
})

test('a validator cannot change its hint for a ledger', () => {
  const { validator, second, ledger, coordinate } = setScene()
  validator.vote([1], 'prevote', ledger, 1)
  expect(fetchesOf(coordinate(2, ['a', 'b', 'c']))).toMatchObject([{ proposals: [second.hash] }])
})

test('a second proposal is kept for one round after it was named, and then fetched anew', () => {
  const { validator, second, ledger, enter, coordinate, deliver } = setScene()
  coordinate()
  deliver()
  expect(validator.votes()).toContain(`2 prevote ${ledger.hash}`)
  enter(3)
  expect(validator.core.needsProposal(second.hash)).toBe(true)
  enter(4)
  expect(validator.core.needsProposal(second.hash)).toBe(false)
  expect(validator.core.needsProposal(validator.proposals[3]!.hash)).toBe(true)
  expect(fetchesOf(coordinate(4))).toMatchObject([{ proposals: [second.hash] }])
})

test('the proposals of a lock are kept for all rounds', () => {
  const { validator, second, ledger, enter, coordinate, deliver } = setScene()
  coordinate()
  deliver()
  validator.vote([1, 2, 3], 'prevote', ledger, 2)
  enter(6)
  expect(validator.core.needsProposal(second.hash)).toBe(true)
})
