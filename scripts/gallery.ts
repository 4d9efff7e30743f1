/**
 * npm run gallery: public programs, unmodified, on four validators. docs/gallery.md has the results.
 *
 * Each program is installed, checked without its settings (test/gallery/settings.ts), and then gets this visit:
 *
 * 1. It logs in at node 1, writes at node 2, uploads 1.5 MB at node 3, and reads both at node 1.
 * 2. Node 4 is killed as soon as it has acknowledged a write. Node 1 takes a write without it. Node 4 starts again, and
 *    takes a write.
 * 3. The server of node 2 is killed between two writes there. Node 1 then lists the writes.
 * 4. The other writes follow, mostly at all four nodes at once.
 * 5. Each node must show every write and the upload.
 * 6. The page that lists the writes is timed at node 1 and at the bare program, in turns.
 *
 * The bare program gets the same visit first, without faults, and with one write at a time. A program works if:
 *
 * - Every response has the status and the media type that the bare program gave. No write is sent twice, except
 *   after a new login at a program with sessions in memory. A read may be repeated while its server starts.
 * - Every node shows the same records as the bare program, and the upload's bytes.
 * - A visitor without the password can neither read nor write (test/gallery/stranger.ts).
 * - All nodes end with one state. From step 4 on, no result differs and no node copies the state.
 *
 * The exit code is 1 if an acknowledged write is lost, if a program fails that `check` has passed, or if a project lacks
 * a setting that it needs according to `check`.
 *
 * git and s3rver are visited by their real clients instead (test/gallery/clients.ts), and must work.
 *
 * With --pages, it only times each program's page, on one validator (test/gallery/pages.ts). The exit code is then 1 if a
 * program could not be timed.
 */
import { mkdtemp, realpath, rm } from 'node:fs/promises'
import { homedir, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { messageOf } from '../src/base/util/thrown.ts'
import { CLIENT_VISITS, type ClientVisit, driveBare, driveNetwork } from '../test/gallery/clients.ts'
import { findMissingTools, install, setRequestTimeout } from '../test/gallery/install.ts'
import type { Unrest } from '../test/gallery/network.ts'
import { listPageCells, listPageTitles } from '../test/gallery/page-table.ts'
import { type PageTimes, timePages } from '../test/gallery/pages.ts'
import { type Outcome, type Place, visitBare, visitBoth } from '../test/gallery/run.ts'
import { type Checked, checkSettings } from '../test/gallery/settings.ts'
import { NODES, type Step, WRITES_MIN } from '../test/gallery/tour.ts'
import type { Visit } from '../test/gallery/visit.ts'
import { VISITS } from '../test/gallery/visits/index.ts'
import { parseOptions, readCount, refuse } from './options.ts'

const ALL_VISITS = [...VISITS, ...CLIENT_VISITS]
const NAMES = ALL_VISITS.map(({ name }) => name)
const PARTS = ['install', 'bare', 'check', 'network']
/** Some programs list no more than this on one page. */
const WRITES_MAX = 200
const USAGE = `usage: npm run gallery -- [options] [program...]
  programs        ${NAMES.join(' ')} (default: all)
  --only PART     ${PARTS.join(', ')} (default: check and network)
  --pages         only time each program's page, on one validator. Standard output gets only the table
  --before DIR    with --pages: also time the build in this checkout, in the same turns
  --files N       with --pages: add so many empty files to each node's state
  --writes N      of a visit, from ${WRITES_MIN} to ${WRITES_MAX} (default: ${WRITES_MAX}). With --pages, from 1 (default: 5)
  --nodes N       (default: ${NODES})
  --rounds N      of check (default: its own)
  --timeout N     for a slow or busy machine: N seconds for a request. The nodes' limits grow with it, and a
                  write that has no answer after 30 s is asked for again, with its Idempotency-Key
  --pairs N       how often a page is timed (default: 15, and 41 with --pages)
  --cache DIR     keeps the installs (default: ~/.cache/hp-p2p-gallery)
  --keep          leave the nodes' directories, also after a success
  --verbose       print each step, and the report of check`

const { values, positionals } = parseOptions(USAGE, {
  allowPositionals: true,
  options: {
    only: { type: 'string' },
    pages: { type: 'boolean', default: false },
    before: { type: 'string' },
    files: { type: 'string' },
    writes: { type: 'string' },
    nodes: { type: 'string', default: String(NODES) },
    rounds: { type: 'string' },
    timeout: { type: 'string' },
    pairs: { type: 'string' },
    cache: { type: 'string', default: join(homedir(), '.cache', 'hp-p2p-gallery') },
    keep: { type: 'boolean', default: false },
    verbose: { type: 'boolean', default: false }
  }
})
if (values.only !== undefined && !PARTS.includes(values.only)) refuse(`--only takes ${PARTS.join(', ')}`)
if (values.pages && values.only !== undefined) refuse('--pages and --only exclude each other')
if (values.before !== undefined && !values.pages) refuse('--before needs --pages')
if (values.files !== undefined && !values.pages) refuse('--files needs --pages')
const files = readCount(values.files ?? '0', 'files')
const parts = values.only === undefined ? ['check', 'network'] : [values.only]
const checkouts = values.before === undefined ? [undefined] : [undefined, resolve(values.before)]
const writes = values.pages
  ? readCount(values.writes ?? '5', 'writes', 1)
  : readCount(values.writes ?? String(WRITES_MAX), 'writes', WRITES_MIN)
if (writes > WRITES_MAX) refuse(`--writes takes at most ${WRITES_MAX}`)
const nodes = readCount(values.nodes, 'nodes', 1)
const rounds = values.rounds === undefined ? undefined : readCount(values.rounds, 'rounds', 1)
const timeout = values.timeout === undefined ? undefined : readCount(values.timeout, 'timeout', 5)
const pairs = readCount(values.pairs ?? (values.pages ? '41' : '15'), 'pairs', 1)
const offered = values.pages ? VISITS : ALL_VISITS
const offeredNames = offered.map(({ name }) => name)
const visits = (positionals.length > 0 ? positionals : offeredNames).map(
  (name) => offered.find((visit) => visit.name === name) ?? refuse(`the programs are ${offeredNames.join(' ')}`)
)

interface Row {
  visit: Visit | ClientVisit
  /** Set once a real client has got all that it asked for. */
  driven?: Unrest
  outcome?: Outcome
  checked?: Checked
  times?: PageTimes[]
  /** The program could not be tried to the end. */
  error?: string
}

const report = values.pages ? console.error : console.log
const say = (text: string) => report(text.replace(/^/gm, '  '))
const sayStep = ({ name, seen, error }: Step) =>
  say(`${new Date().toISOString().slice(11, 19)} ${name}: ${error ?? seen}`)

async function tryProgram(row: Row, dir: string): Promise<void> {
  const { visit } = row
  const lacking = findMissingTools(visit)
  if (lacking.length > 0) throw new Error(`this machine lacks ${lacking.join(' and ')}`)
  const project = await install(visit.name, resolve(values.cache))
  const place: Place = { project, dir, writes, timeout, onStep: values.verbose ? sayStep : undefined }
  if ('drive' in visit) {
    if (timeout !== undefined) await setRequestTimeout(project, timeout)
    if (parts.includes('bare') || parts.includes('network')) await driveBare(visit, place)
    if (parts.includes('network')) row.driven = await driveNetwork(visit, place, nodes)
    return
  }
  if (values.pages) {
    if (timeout !== undefined) await setRequestTimeout(project, timeout)
    row.times = await timePages(visit, { ...place, files }, checkouts, pairs)
    return
  }
  if (parts.includes('bare')) await visitBare(visit, place, async () => {})
  if (parts.includes('check')) {
    row.checked = await checkSettings(project, dir, { rounds, timeout })
    const { isPassed, printed, proposed, missing, starts, seconds } = row.checked
    if (values.verbose || !isPassed) say(printed)
    say(`check proposes ${proposed.join(', ') || 'nothing'}, after ${starts} starts and ${seconds} s`)
    if (missing.length > 0) say(`contract.json lacks ${missing.join(', ')}`)
  }
  if (parts.includes('network')) {
    if (timeout !== undefined) await setRequestTimeout(project, timeout)
    row.outcome = await visitBoth(visit, place, nodes, pairs)
    row.outcome.faults.forEach(say)
  }
}

/** A program may fail if `check` says so beforehand. It may never lose a write. */
function isBroken({ outcome, checked, error }: Row): boolean {
  if (error !== undefined || checked?.missing.length) return true
  if (outcome === undefined) return checked?.isPassed === false
  return outcome.lost?.length !== 0 || (outcome.faults.length > 0 && checked?.isPassed !== false)
}

const COLUMNS: Record<string, (row: Row) => string | number | undefined> = {
  Program: ({ visit }) => visit.name,
  Runtime: ({ visit }) => visit.runtime,
  Visit: ({ outcome, driven, error }) =>
    error !== undefined ? 'not tried to the end' : (outcome ?? driven) && (outcome?.faults.length ? 'fails' : 'works'),
  'Writes acknowledged': ({ outcome }) => outcome?.acknowledged,
  Failed: ({ outcome }) => outcome?.failed,
  Lost: ({ outcome }) => outcome && (outcome.lost?.length ?? 'unknown'),
  'Results that differed': ({ outcome, driven }) => (outcome?.unrest ?? driven)?.differences,
  'Page, bare': ({ outcome }) => outcome?.timing && `${outcome.timing.bareMs.toFixed(1)} ms`,
  'At a node': ({ outcome }) => outcome?.timing && `${outcome.timing.nodeMs.toFixed(1)} ms`,
  Ratio: ({ outcome }) => outcome?.timing?.ratio.toFixed(1),
  '`check`': ({ checked }) => checked && (checked.isPassed ? 'passes' : 'refuses'),
  'Its starts': ({ checked }) => checked?.starts,
  'Its seconds': ({ checked }) => checked?.seconds,
  'Set by hand': ({ visit, checked }) => [visit.departure ?? [], checked?.extra ?? []].flat().join(', ')
}
const formatCells = (cells: unknown[]): string => `| ${cells.join(' | ')} |`
const formatRow = (row: Row): string =>
  formatCells(
    values.pages
      ? [row.visit.name, ...listPageCells(row.times ?? [])]
      : Object.values(COLUMNS).map((cellOf) => cellOf(row))
  )

const rows: Row[] = visits.map((visit) => ({ visit }))
for (const row of rows) {
  report(row.visit.name)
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
const titles = values.pages ? ['Program', ...listPageTitles(checkouts.length > 1)] : Object.keys(COLUMNS)
console.log(`\n${formatCells(titles)}\n|${'---|'.repeat(titles.length)}`)
for (const row of rows) console.log(formatRow(row))
process.exit(rows.some(isBroken) ? 1 : 0)
