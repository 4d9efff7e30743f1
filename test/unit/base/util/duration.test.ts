import { expect, it } from 'vitest'
import { DAY_MS, durationMs, toDuration } from '../../../../src/base/util/duration.ts'
import { readHistory } from '../../../../src/cli/operator/history-option.ts'

it.each([
  [90_000, ['90s', '090s', '90 seconds', '1.5min']],
  [360_000, ['6m', '6min', '6 mins', '6 Minutes']],
  [14 * DAY_MS, ['14d', '14D', '14 days', '336h', '2w', '2wk', ' 2 weeks ']],
  [186 * DAY_MS, ['6mo', '6 mo', '6mon', '6months', '6 Months']],
  [366 * DAY_MS, ['1y', '1Y', '1yr', '1 year']]
])('reads %i ms from %j', (ms, texts) => {
  expect(texts.map(durationMs)).toEqual(texts.map(() => ms))
  expect(durationMs(toDuration(ms))).toBe(ms)
})

it('refuses what is no time, or may be one of two', () => {
  const wrong = ['6M', '6ms', '6', '0d', '-1d', 'd', '1,000d', '1y6mo', '6 moons', '9999999y', '1 constructor', 30]
  expect(wrong.filter((text) => durationMs(text) !== null)).toEqual([])
  expect([0, 1, 1500, 2 ** 60, Number.NaN].map(toDuration)).toEqual([null, null, null, null, null])
})

it('lets no span of months or years in the calendar be longer than its duration', () => {
  for (let start = 0; start < 48; start++) {
    for (let count = 1; count <= 12; count++) {
      const spanOf = (months: number) => Date.UTC(2024, start + months) - Date.UTC(2024, start)
      expect(spanOf(count)).toBeLessThanOrEqual(durationMs(`${count} months`) as number)
      expect(spanOf(12 * count)).toBeLessThanOrEqual(durationMs(`${count} years`) as number)
    }
  }
})

it('refuses a --history whose point may separate thousands', () => {
  expect(() => readHistory('3.650 days')).toThrow('write "3650 days", or "5256min" if')
  for (const text of ['1.000d', ' 10.000 Hours ']) expect(() => readHistory(text)).toThrow('ambiguous')
  for (const text of ['1.5y', '3.65 days', '0.125d', '3650 days']) expect(readHistory(text)).toBe(text)
})

it('refuses a --history of 6m, which may mean months', () => {
  expect(() => readHistory('6m')).toThrow('"6min" for minutes, or "6mo" for months')
})
