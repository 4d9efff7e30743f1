import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { traceRollbacks } from '../../../../src/governance/deploy/history.ts'
import type { Deployment } from '../../../../src/operator/admin-api/index.ts'
import { IS_LONG } from '../../../helpers/long.ts'

const historyOf = (hashes: string[]): Deployment[] =>
  hashes.filter((hash, index) => hash !== hashes[index - 1]).map((hash, seq) => ({ hash, seq }))

it.each([
  ['oab', 'a', {}],
  ['oaba', 'o', { b: 3 }],
  ['oabca', 'o', { b: 4, c: 4 }],
  ['oabab', 'a', {}],
  ['oao', undefined, { a: 2 }]
])('after the deploys %s, the way back leads to %s', (hashes, before, abandoned) => {
  expect(traceRollbacks(historyOf([...hashes]))).toEqual({ before, abandoned: new Map(Object.entries(abandoned)) })
})

it('going back as advised never returns to a program that was left, and ends at the original', async () => {
  await fc.assert(
    fc.property(fc.array(fc.constantFrom(...'oabcd')), (deployed) => {
      const hashes = ['o', ...deployed]
      const left = new Set(traceRollbacks(historyOf(hashes)).abandoned.keys())
      for (let { before } = traceRollbacks(historyOf(hashes)); before !== undefined;) {
        left.add(hashes.at(-1) as string)
        expect(left).not.toContain(before)
        hashes.push(before)
        const next = traceRollbacks(historyOf(hashes))
        expect(new Set(next.abandoned.keys())).toEqual(left)
        before = next.before
      }
      expect(hashes.at(-1)).toBe('o')
    }),
    { numRuns: IS_LONG ? 20_000 : 100 }
  )
})
