import { expect, it } from 'vitest'
import { completePrefix, readPrefix } from '../../../src/cli/terminal/prefix.ts'

const [A, B] = ['abcdef1', 'abcdef2'].map((start) => start.padEnd(64, '0')) as [string, string]
const NAMES = { kind: 'key', shownBy: 'hp-p2p unl ls' }

it('reads the beginning of a key as tables print it', () => {
  expect(['ABCDEF12…', ' abcdef\n', 'abcde', 'paris1', A].map(readPrefix)).toEqual([
    'abcdef12',
    'abcdef',
    null,
    null,
    null
  ])
})

it('completes only what fits exactly one candidate', () => {
  expect(completePrefix('abcdef2', [A, B, B], NAMES)).toBe(B)
  expect(() => completePrefix('abcdef', [A, B], NAMES)).toThrow(`${A}, ${B}`)
  expect(() => completePrefix('abcdef3', [A, B], NAMES)).toThrow('no known key')
})

it('asks for more digits to approve what others offer', () => {
  const offered = { ...NAMES, isOffered: true }
  expect(() => completePrefix(A.slice(0, 15), [A], offered)).toThrow('at least 16 digits')
  expect(completePrefix(A.slice(0, 16), [A], offered)).toBe(A)
})
