import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { drawChart, parseResults } from '../../scripts/bench/bank/chart.js'

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')
/** A number with a unit, a ratio, or a count of thousands. */
const FIGURE = /\b\d[\d,]*(?:\.\d+)? (?:ms|MB|MiB|GB|%)|\b\d+\.\d+(?= times)|\b\d{1,3}(?:,\d{3})+/g

describe('the figures', () => {
  it("of the README stand in its table, and each row's figure and ratio are those of their page", () => {
    const row = /^\|[^|]+\| (\d[^|]*) \| (\d+\.\d+) \|.*$/gm
    const rows = [...read('README.md').matchAll(row)]
    expect(rows.length).toBeGreaterThan(3)
    for (const [, figure, ratio] of rows) expect(read('docs/figures.md')).toContain(`| ${figure} | ${ratio} [`)
    expect(read('README.md').replace(row, '').match(FIGURE)).toBeNull()
  })

  it('of the chart are those of the saved results', () => {
    expect(read('docs/pictures/bank.svg')).toBe(drawChart(parseResults(read('docs/pictures/bank.jsonl'))))
  })
})

describe('the chart', () => {
  const results = parseResults(read('docs/pictures/bank.jsonl'))

  it('has bars in proportion to each other', () => {
    const chart = drawChart(results.map((result) => ({ ...result, value: result.system === 'this' ? 20 : 100 })))
    const [own = 0, rival = 0] = [...chart.matchAll(/<rect x=.* width="(\d+)"/g)].map(([, width]) => Number(width))
    expect(own / rival).toBeCloseTo(0.2)
    expect(chart).toContain('>20</text>')
  })

  it('has bars for this release and both rivals, and none for another release', () => {
    const chart = drawChart([{ row: 'next', system: 'before', value: 1 }, ...results])
    expect(chart).toBe(drawChart(results))
    expect([...new Set([...chart.matchAll(/<text y="\d+">([^<]+)</g)].map(([, label]) => label))]).toEqual([
      'hp-p2p, Node.js',
      'CometBFT, the same bank',
      'CometBFT, key-value store',
      'hp-p2p, SQLite, 200 MB'
    ])
  })

  it('refuses results that lack a row or a rival', () => {
    expect(() => drawChart(results.filter(({ row }) => row !== 'reads'))).toThrow('all rows and rivals')
    expect(() => drawChart(results.filter(({ system }) => system !== 'comet-bank'))).toThrow('all rows and rivals')
  })
})
