import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { drawChart } from '../../scripts/bench/bank/chart.ts'
import { CHART_FILE, RESULTS_FILE, withResults } from '../../scripts/bench/bank/pages.ts'
import { parseStarts } from '../../scripts/bench/bank/results.ts'

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')
/** A number with a unit, a ratio, or a count of thousands. */
const FIGURE = /\b\d[\d,]*(?:\.\d+)? (?:ms|MB|MiB|GB|%)|\b\d+\.\d+(?= times)|\b\d{1,3}(?:,\d{3})+/g
const WRITTEN = /<!-- `npm run bench publish`.*<!-- End of the written part/s

describe('the figures', () => {
  const starts = parseStarts(read(RESULTS_FILE))

  it.each(['README.md', 'docs/figures.md'] as const)('of %s are those of the saved starts', (page) => {
    expect(read(page), 'run `npm run bench publish`').toBe(withResults(page, read(page), starts))
  })

  it('of the chart are those of the saved starts', () => {
    expect(read(CHART_FILE), 'run `npm run bench publish`').toBe(drawChart(starts))
  })

  it('of the README stand only in its comparison', () => {
    expect(read('README.md').replace(WRITTEN, '').match(FIGURE)).toBeNull()
  })
})
