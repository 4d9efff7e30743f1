import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'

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
})
