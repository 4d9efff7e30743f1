import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { drawChart, parseSamples } from '../../scripts/bench/bank/chart.js'

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')
/** A number with a unit, a ratio, or a count of thousands. */
const FIGURE = /\b\d[\d,]*(?:\.\d+)? (?:ms|MB|MiB|GB|%)|\b\d+\.\d+(?= times)|\b\d{1,3}(?:,\d{3})+/g

describe('the figures', () => {
  it('of the README all stand on their page', () => {
    const page = new Set([...read('docs/figures.md').matchAll(/\d[\d,]*(?:\.\d+)?(?: (?:ms|MB|MiB|GB|%))?/g)].flat())
    const quoted = read('README.md').match(FIGURE) ?? []
    expect(quoted.length).toBeGreaterThan(3)
    expect(quoted.filter((figure) => !page.has(figure))).toEqual([])
  })

  it('of the chart are those of the saved results', () => {
    expect(read('docs/pictures/bank.svg')).toBe(drawChart(parseSamples(read('docs/pictures/bank.jsonl'))))
  })
})

describe('the chart', () => {
  const turn = (system: string, value: number, nodes = 4) => ({
    ...{ system, nodes },
    ...{ nextP50Ms: value, pausedP50Ms: value, inputsPerS: value, readsPerS: value }
  })

  it('shows medians, as bars in proportion to each other', () => {
    const chart = drawChart([turn('node', 10), turn('node', 900), turn('node', 20), turn('cometbft', 100)])
    const [own = 0, rival = 0] = [...chart.matchAll(/<rect x=.* width="(\d+)"/g)].map(([, width]) => Number(width))
    expect(own / rival).toBeCloseTo(0.2)
    expect(chart).toContain('>20</text>')
  })

  it('has a bar for each system of this release and for both rivals', () => {
    const systems = ['node', 'node-before', 'sqlite:1000000', 'sqlite-before:1000000', 'comet-bank', 'cometbft']
    const labels = [...drawChart(systems.map((system) => turn(system, 1))).matchAll(/<text y="\d+">([^<]+)</g)]
    expect([...new Set(labels.map(([, label]) => label))]).toEqual([
      'hp-p2p, Node.js',
      'hp-p2p, SQLite, 200 MB',
      'CometBFT, the same bank',
      'CometBFT, key-value store'
    ])
  })

  it('refuses results that it would misrepresent', () => {
    expect(() => drawChart([turn('node', 1), turn('node', 1, 7)])).toThrow('several network sizes')
    expect(() => drawChart([{ ...turn('node', 1), delayMs: 25 }])).toThrow('without --delay')
    expect(() => drawChart([turn('cometbft:1000', 1)])).toThrow('is no system')
    expect(() => drawChart([{ system: 'node', nodes: 4, nextP50Ms: 1 }])).toThrow('all its rows')
  })
})
