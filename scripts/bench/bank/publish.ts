/** `npm run bench publish` writes the results that `npm run bench bank` has saved into the README, the figures and the chart. */
import { readFileSync, writeFileSync } from 'node:fs'
import { parseOptions, refuse } from '../../options.ts'
import { drawChart } from './chart.ts'
import { CHART_FILE, PAGES, RESULTS_FILE, withResults } from './pages.ts'
import { parseStarts } from './results.ts'

parseOptions(`usage: npm run bench publish\nIt reads ${RESULTS_FILE}.`, {
  args: process.argv.slice(3),
  options: {}
})

try {
  const starts = parseStarts(readFileSync(RESULTS_FILE, 'utf8'))
  const pages = Object.keys(PAGES) as (keyof typeof PAGES)[]
  // Nothing is written unless all can be.
  const texts = new Map<string, string>(
    pages.map((page) => [page, withResults(page, readFileSync(page, 'utf8'), starts)])
  )
  texts.set(CHART_FILE, drawChart(starts))
  for (const [path, text] of texts) writeFileSync(path, text)
  console.log(`wrote ${[...texts.keys()].join(', ')}`)
} catch (error) {
  refuse(`cannot publish: ${(error as Error).message}`)
}
