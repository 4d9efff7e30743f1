/** `npm run bench chart` draws the manual's chart from the results that `npm run bench bank -- --save` has written. */
import { readFileSync, writeFileSync } from 'node:fs'
import { parseOptions, refuse } from '../../options.js'
import { drawChart, parseResults } from './chart.js'

const { values } = parseOptions('usage: npm run bench chart -- [--results FILE] [--out FILE]', {
  args: process.argv.slice(3),
  options: {
    results: { type: 'string', default: 'docs/pictures/bank.jsonl' },
    out: { type: 'string', default: 'docs/pictures/bank.svg' }
  }
})

try {
  writeFileSync(values.out, drawChart(parseResults(readFileSync(values.results, 'utf8'))))
} catch (error) {
  refuse(`cannot draw ${values.results}: ${(error as Error).message}`)
}
console.log(`wrote ${values.out}`)
