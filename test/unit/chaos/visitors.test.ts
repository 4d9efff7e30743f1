import { expect, it } from 'vitest'
import { checkVisits } from '../../chaos/histories/visitors.ts'

it.each([
  ['answered', ['w1'], []],
  ['answered', [], ['lost booking']],
  ['answered', ['w1', 'w1'], ['ran twice']],
  ['refused', [], []],
  ['refused', ['w1'], ['forbidden effect']],
  ['unknown', ['w1'], []],
  ['unknown', ['w2'], ['invented write']]
] as const)('a booking that was %s, with %j in the state, breaks %j', (kind, stored, rules) => {
  const visit = { page: 'book', path: '/', id: 'w1', isRead: true, outcome: { kind, text: '' } } as const
  expect(checkVisits([visit], stored).map(({ rule }) => rule)).toEqual(rules)
})
