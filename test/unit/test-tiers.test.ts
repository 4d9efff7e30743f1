import { expect, it } from 'vitest'
import { findUnexpected, patternOf, summarise } from '../helpers/skip-report.ts'
import { tierOf } from '../helpers/tiers.ts'

it.each([
  ['test/unit/new/a.test.ts', 'quick'],
  ['test/smoke/a.test.ts', 'quick'],
  ['test/process/a.test.ts', 'ci'],
  ['test/unheard-of/a.test.ts', 'ci'],
  ['test/long/netns/a.test.ts', 'long']
])('%s is in the tier %s', (file, tier) => {
  expect(tierOf(file)).toBe(tier)
})

const skipped = (file: string, reason: string, name = 'a test') => ({ file: `test/unit/${file}.test.ts`, name, reason })

it('the summary has a line for each reason, however many tests it skips', () => {
  const tests = [...['a', 'a', 'b', 'c', 'd'].map((file) => skipped(file, 'needs root')), skipped('e', 'needs cc')]
  expect(summarise(tests, 0).split('\n')).toEqual([
    'Skipped on this machine:',
    '    1  needs cc (unit/e)',
    '    5  needs root (unit/a, unit/b, unit/c and 1 more)'
  ])
  expect(summarise([], 7)).toMatch(/: nothing\n.*test:all.* 7 files/)
})

it('a skip is expected only for what no installation can give a machine', () => {
  const avoidable = ['needs cc', 'the test gives no reason'].map((reason) => skipped('a', reason))
  expect(findUnexpected([skipped('a', 'a file system without holes'), ...avoidable])).toEqual(avoidable)
})

it('a skip for want of x86-64 is expected only on other processors', () => {
  const reasons = ['needs x86-64', 'needs Linux 5.13 on x86-64', 'needs the headers of Linux on x86-64']
  const tests = reasons.map((reason) => skipped('a', reason))
  expect(findUnexpected(tests, 'arm64')).toEqual([])
  expect(findUnexpected(tests, 'x64')).toEqual(tests)
})

it('skipped tests are found again by their whole names', () => {
  const pattern = patternOf(['a (b)', 'c.*'].map((name) => skipped('a', 'needs root', name)))
  expect(['a (b)', 'c.*', 'a b', 'cc', 'a (b) c'].filter((name) => pattern.test(name))).toEqual(['a (b)', 'c.*'])
})
