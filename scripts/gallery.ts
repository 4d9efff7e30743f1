/** npm run gallery: public programs, unmodified, on four validators. See docs/gallery.md. */
import { mkdtemp, realpath, rm } from 'node:fs/promises'
import { homedir, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { messageOf } from '../src/base/thrown.js'
import { findMissingTools, install } from '../test/gallery/install.js'
import { type Checked, checkProject, type Outcome, type Place, visitBare, visitNetwork } from '../test/gallery/run.js'
import { type Timing, timeWrites } from '../test/gallery/timing.js'
import { NODES, type Step } from '../test/gallery/tour.js'
import type { Visit } from '../test/gallery/visit.js'
import { VISITS } from '../test/gallery/visits/index.js'
import { parseOptions, readCount, refuse } from './options.js'

const NAMES = VISITS.map(({ name }) => name)
const PARTS = ['install', 'bare', 'network', 'check', 'timing']
const USAGE = `usage: npm run gallery -- [options] [program...]
  programs        ${NAMES.join(' ')} (default: all)
  --only PART     ${PARTS.join(', ')} (default: network and check)
  --nodes N       (default: ${NODES})
  --rounds N      of check (default: its own)
  --pairs N       of writes that timing measures (default: 15)
  --cache DIR     keeps the installs (default: ~/.cache/hp-p2p-gallery)
  --keep          leave the nodes' directories, also after a success
  --verbose       print each step`

const { values, positionals } = parseOptions(USAGE, {
  allowPositionals: true,
  options: {
    only: { type: 'string' },
    nodes: { type: 'string', default: String(NODES) },
    rounds: { type: 'string' },
    pairs: { type: 'string', default: '15' },
    cache: { type: 'string', default: join(homedir(), '.cache', 'hp-p2p-gallery') },
    keep: { type: 'boolean', default: false },
    verbose: { type: 'boolean', default: false }
  }
})
if (values.only !== undefined && !PARTS.includes(values.only)) refuse(`--only takes ${PARTS.join(', ')}`)
const parts = values.only === undefined ? ['network', 'check'] : [values.only]
const nodes = readCount(values.nodes, 'nodes', 1)
const rounds = values.rounds === undefined ? undefined : readCount(values.rounds, 'rounds', 1)
const pairs = readCount(values.pairs, 'pairs', 1)
const visits = (positionals.length > 0 ? positionals : NAMES).map(
  (name) => VISITS.find((visit) => visit.name === name) ?? refuse(`the programs are ${NAMES.join(' ')}`)
)

interface Row {
  visit: Visit
  outcome?: Outcome
  checked?: Checked
  timing?: Timing
  /** The program could not be tried to the end. */
  error?: string
}

const say = (text: string) => console.log(text.replace(/^/gm, '  '))
const sayStep = ({ name, seen, error }: Step) =>
  say(`${new Date().toISOString().slice(11, 19)} ${name}: ${error ?? seen}`)

async function tryProgram(row: Row, dir: string): Promise<void> {
  const { visit } = row
  const missing = findMissingTools(visit)
  if (missing.length > 0) throw new Error(`this machine lacks ${missing.join(' and ')}`)
  const project = await install(visit.name, resolve(values.cache))
  const place: Place = { project, dir, onStep: values.verbose ? sayStep : undefined }
  if (parts.includes('bare')) await visitBare(visit, place)
  if (parts.includes('timing')) row.timing = await timeWrites(visit, pairs, place)
  if (parts.includes('check')) {
    row.checked = await checkProject(project, rounds)
    say(`check: ${row.checked.printed}`)
  }
  if (parts.includes('network')) {
    row.outcome = await visitNetwork(visit, await visitBare(visit, { project, dir }), nodes, place)
    row.outcome.faults.forEach(say)
  }
}

/** A program may fail if `check` says so beforehand. It may never lose a write. */
function isBroken({ outcome, checked, error }: Row): boolean {
  if (error !== undefined || (outcome !== undefined && outcome.lost?.length !== 0)) return true
  return outcome === undefined ? checked?.isPassed === false : outcome.faults.length > 0 && checked?.isPassed !== false
}

type Columns = Record<string, (row: Row) => string | number | undefined>

const VISIT_COLUMNS: Columns = {
  Visit: ({ outcome, error }) =>
    error !== undefined ? 'not tried to the end' : outcome && (outcome.faults.length === 0 ? 'works' : 'fails'),
  'Writes lost': ({ outcome }) => outcome && `${outcome.lost?.length ?? 'unknown'} of ${outcome.acknowledged}`,
  'Results that differed': ({ outcome }) => outcome?.unrest.differences,
  'Copies of the state': ({ outcome }) => outcome?.unrest.copies,
  '`check`': ({ checked }) => checked && (checked.isPassed ? 'passes' : 'refuses')
}
const TIMING_COLUMNS: Columns = {
  'Without, ms': ({ timing }) => timing?.withoutMs.toFixed(1),
  'With, ms': ({ timing }) => timing?.withMs.toFixed(1),
  'Median ratio': ({ timing }) => timing?.ratio.toFixed(2)
}
const columns: Columns = {
  Program: ({ visit }) => visit.name,
  Runtime: ({ visit }) => visit.runtime,
  ...(parts.includes('timing') ? TIMING_COLUMNS : VISIT_COLUMNS)
}
const formatCells = (cells: unknown[]): string => `| ${cells.join(' | ')} |`
const formatRow = (row: Row): string => formatCells(Object.values(columns).map((cellOf) => cellOf(row)))

const rows: Row[] = visits.map((visit) => ({ visit }))
for (const row of rows) {
  console.log(row.visit.name)
  const dir = await realpath(await mkdtemp(join(tmpdir(), `hp-gallery-${row.visit.name}-`)))
  const startMs = performance.now()
  await tryProgram(row, dir).catch((error: unknown) => {
    row.error = messageOf(error)
    say(row.error)
  })
  say(`${formatRow(row)} in ${((performance.now() - startMs) / 1000).toFixed(0)} s`)
  if (values.keep || row.error !== undefined || row.outcome?.faults.length) say(`evidence: ${dir}`)
  else await rm(dir, { recursive: true, force: true })
}
const titles = Object.keys(columns)
console.log(`\n${formatCells(titles)}\n|${'---|'.repeat(titles.length)}`)
for (const row of rows) console.log(formatRow(row))
process.exit(rows.some(isBroken) ? 1 : 0)
