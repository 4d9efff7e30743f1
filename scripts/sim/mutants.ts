/** Tells which run or test finds each deliberate fault. See docs/development/simulator.md. */
import Table from 'cli-table3'
import { readKillers, writeKillers } from '../../test/sim/killers.ts'
import { parseOptions, readCount, refuse } from '../options.ts'
import { SimPool } from './pool.ts'

const { values } = parseOptions('usage: npm run sim mutants -- [--only TEXT,TEXT] [--jobs 1] [--record]', {
  options: {
    only: { type: 'string', default: '' },
    jobs: { type: 'string', default: '1' },
    record: { type: 'boolean', default: false }
  }
})
const pool = await SimPool.start(readCount(values.jobs, 'jobs', 1))
const all = await pool.call('mutantNames')
const parts = values.only.split(',')
const chosen = all.filter(({ kind, name }) => parts.some((part) => `${kind}: ${name}`.includes(part)))
if (chosen.length === 0) refuse(`no mutant has ${values.only} in its name`)

const table = new Table({
  head: ['mutant', 'killed by', 's'],
  style: { head: [], border: [] },
  colWidths: [50, 90, 8],
  wordWrap: true
})
const killers = readKillers()
let alive = 0
const trials = chosen.map(({ kind, name }) => ({ name, verdict: pool.call('judgeMutant', kind, name) }))
for (const [index, { name, verdict }] of trials.entries()) {
  const { killer, by, tookMs } = await verdict
  const seconds = (tookMs / 1000).toFixed(1)
  console.error(`${index + 1}/${trials.length} ${killer === null ? 'ALIVE' : 'killed'}  ${name}: ${by} (${seconds} s)`)
  table.push([name, killer === null ? `ALIVE: ${by}` : by, seconds])
  if (killer === null) alive++
  else killers[name] = killer
  if (values.record) writeKillers(Object.fromEntries(all.map((mutant) => [mutant.name, killers[mutant.name]])))
}
pool.close()
console.log(table.toString())
console.log(`${trials.length - alive} of ${trials.length} mutants killed`)
process.exitCode = alive > 0 ? 1 : 0
