import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { drawChart } from '../../scripts/bench/bank/chart.ts'
import { type PAGES, withResults } from '../../scripts/bench/bank/pages.ts'
import { formatRatio } from '../../scripts/bench/bank/report.ts'
import { formatStart, parseStarts, type Start } from '../../scripts/bench/bank/results.ts'
import { ANONYMOUS, MAIN_ROWS, rowOf } from '../../scripts/bench/bank/rows.ts'

const build = { version: '0.7.0', digest: 'a' }
const setup = {
  machine: '2 cores (Z80)',
  node: 'v24.0.0',
  builds: { this: build, before: build, copy: build },
  options: ''
}

/** In every row, our figure is 100, and a rival's is that divided by the start's ratio. */
function startsOf(...ratios: number[]): Start[] {
  return ratios.map((ratio) => {
    const rows = MAIN_ROWS.map((row) => {
      const rivals = rowOf(row).rivals.map((name) => [name, { main: 100 / ratio }])
      return [row, { this: { main: 100 }, before: { main: 50 }, copy: { main: 100 }, ...Object.fromEntries(rivals) }]
    })
    return { setup, seconds: 60, rows: Object.fromEntries(rows) }
  })
}

const write = (page: keyof typeof PAGES, starts: Start[]): string =>
  withResults(page, readFileSync(new URL(`../../${page}`, import.meta.url), 'utf8'), starts)

describe('the published comparison', () => {
  it('names as ahead who has the higher rate, or the shorter time', () => {
    const readme = write('README.md', startsOf(2, 2, 2, 2, 2))
    expect(readme).toContain('| Throughput (reads/s), 50 users | 100 | 50 | hp-p2p |')
    expect(readme).toContain('| Latency from idle | 100 ms | 50 ms | CometBFT |')
  })

  it('names no winner where the interval includes 1', () => {
    const readme = write('README.md', startsOf(0.95, 1.49, 1.3, 1.63, 0.9))
    expect(readme.match(/(?<=^\| (Throughput|Latency|Node memory|Time).*\| )[^|]+(?= \|$)/gm)).toEqual(
      Array(10).fill('Neither clearly')
    )
    expect(formatRatio({ value: 0.9, low: 0.809, high: 0.993 })).toBe('0.90 [0.80, 1.00]')
  })

  it.each(['far', 'return'] as const)('needs five starts of the row %s too', (row) => {
    const starts = startsOf(2, 2, 2, 2, 2)
    delete starts[0]?.rows[row]
    expect(() => write('README.md', starts)).toThrow(`the row ${row} has 4 of 5 starts`)
  })

  it('gives the anonymous memory of both systems', () => {
    const memory = { this: { MiB: 120, [ANONYMOUS]: 60 }, 'comet-bank': { MiB: 80, [ANONYMOUS]: 30 } }
    const starts = startsOf(2, 2, 2, 2, 2).map((start) => ({ ...start, rows: { ...start.rows, memory } }))
    expect(write('docs/figures.md', starts)).toContain('60 MiB for hp-p2p and 30 MiB for CometBFT, a ratio of 2.00')
  })

  it('names the delay that was measured', () => {
    const starts = startsOf(2, 2, 2, 2, 2)
    const farther = starts.map((start) => ({ ...start, setup: { ...setup, options: '--nodes 7 --delay 80' } }))
    for (const page of ['README.md', 'docs/figures.md'] as const) {
      expect(write(page, starts)).toContain('are 25 ms apart')
      expect(write(page, farther)).toContain('are 80 ms apart')
    }
  })

  it('refuses fewer than five starts, and tells of those that failed', () => {
    const failed = { setup, seconds: 1, rows: {}, failure: 'a node died' }
    for (const starts of [[], [...startsOf(2, 2, 2, 2), failed]]) {
      expect(() => write('README.md', starts)).toThrow('of 5 starts')
      expect(() => drawChart(starts)).toThrow('of 5 starts')
    }
    const page = write('docs/figures.md', [...startsOf(4, 4, 4, 4, 4), failed])
    expect(page).toContain('failed: 1 of 6')
    expect(page).toContain('50 users | 5 | 100 | 4.00 [4.00, 4.00] | | 1.00 [1.00, 1.00] |')
  })

  it('is read only from whole starts of one setup', () => {
    const [start] = startsOf(2) as [Start]
    const line = formatStart(start)
    expect(parseStarts(line + line)).toEqual([start, start])
    expect(() => parseStarts(line + line.slice(0, 50))).toThrow('line 2')
    expect(() => parseStarts(line + line.replace('"a"', '"b"'))).toThrow('builds')
  })

  it('has bars in proportion to each other', () => {
    const chart = drawChart(startsOf(0.2, 0.2, 0.2, 0.2, 0.2))
    const [own = 0, rival = 0] = [...chart.matchAll(/<rect x=.* width="(\d+)"/g)].map(([, width]) => Number(width))
    expect(own / rival).toBeCloseTo(0.2)
  })
})
