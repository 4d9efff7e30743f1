import { expect, it } from 'vitest'
import { ValidatorChoice } from '../../../../../src/engine/replication/forwarding/validator-choice.ts'

it('stays with the validator that takes forwards, until it is gone or does not answer', () => {
  let nowMs = 0
  let validators = ['a', 'b', 'c']
  const choice = new ValidatorChoice(
    () => validators,
    () => nowMs
  )
  expect(choice.noteTaken('b')).toBe(true)
  expect(choice.ordered(1)).toEqual(['b', 'a', 'c'])
  expect(choice.noteTaken('c')).toBe(false)
  expect(choice.ordered(1)[0]).toBe('b')
  validators = ['a', 'c']
  expect(choice.noteTaken('c')).toBe(true)
  validators = ['a', 'b', 'c']
  expect(choice.ordered(1)[0]).toBe('c')
  choice.noteSilent('c')
  expect(choice.ordered(1)).toEqual(['a', 'b', 'c'])
  nowMs += 11_000
  expect(choice.noteTaken('a')).toBe(true)
})

it('puts those that take forwards and bring them into no ledger behind the others for a while', () => {
  let nowMs = 0
  const choice = new ValidatorChoice(
    () => ['a', 'b', 'c'],
    () => nowMs
  )
  choice.noteTaken('a')
  expect(choice.noteIdle('a', 10)).toBe(true)
  expect(choice.noteIdle('a', 11)).toBe(false)
  expect(choice.ordered(11)).toEqual(['b', 'c', 'a'])
  expect(choice.noteTaken('b')).toBe(true)
  // When all are, each has its turn.
  choice.noteIdle('b', 12)
  choice.noteIdle('c', 13)
  expect(choice.ordered(13)).toEqual(['a', 'b', 'c'])
  choice.noteIdle('a', 14)
  expect(choice.ordered(14)).toEqual(['b', 'c', 'a'])
  choice.noteSilent('b')
  expect(choice.ordered(14)).toEqual(['c', 'a', 'b'])
  nowMs += 11_000
  expect(choice.ordered(2000)).toEqual(['a', 'b', 'c'])
})

it('goes back to the last one that proved itself when another one does not', () => {
  let nowMs = 0
  const choice = new ValidatorChoice(
    () => ['a', 'b', 'c'],
    () => nowMs
  )
  choice.noteTaken('c')
  nowMs += 61_000
  expect(choice.ordered(1)[0]).toBe('a')
  choice.noteTaken('a')
  choice.noteIdle('a', 4)
  expect(choice.ordered(4)).toEqual(['c', 'b', 'a'])
})
