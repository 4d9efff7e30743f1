/** Writes the comparison of the README and of docs/figures.md, with every sentence that depends on the results. */
import { formatRatio, formatTable, formatWithUnit, rounded } from './report.ts'
import {
  BEFORE,
  CONTROL,
  figuresOf,
  rowsOf,
  STARTS_MIN,
  type Start,
  SUBJECT,
  type Summary,
  summarise
} from './results.ts'
import { RETURN } from './return.ts'
import { ANONYMOUS, DELAY_MS, MAIN_ROWS, NEAR_MS, type RowName, rowOf } from './rows.ts'
import type { Ratio } from './statistics.ts'

export const RESULTS_FILE = 'docs/pictures/starts.jsonl'
export const CHART_FILE = 'docs/pictures/bank.svg'

const BANK = 'comet-bank'
const STORE = 'cometbft'
const README_ROWS = MAIN_ROWS.filter((row) => !['reads-200', 'next-down', 'paused-delay'].includes(row))
const RETURNING = `The validator that catches up was down for ${RETURN.awayS} s, under ${RETURN.rate} transfers a second.`
const MARKED = /(<!-- `npm run bench publish` writes this part\. -->\n).*?(<!-- End of the written part\. -->)/s

/** Returns a contender's summary, if it rests on enough starts. */
function findPublishable(starts: readonly Start[], row: RowName, contender: string): Summary | undefined {
  const summary = summarise(starts, row, contender)
  return summary !== undefined && summary.starts >= STARTS_MIN ? summary : undefined
}

/** @throws Error if the contender has too few starts in this row */
export function requirePublishable(starts: readonly Start[], row: RowName, contender: string): Summary {
  const summary = findPublishable(starts, row, contender)
  if (summary !== undefined) return summary
  const count = summarise(starts, row, contender)?.starts ?? 0
  throw new Error(`the row ${row} has ${count} of ${STARTS_MIN} starts of ${contender}: repeat the measuring command`)
}

/** Returns null if the interval includes 1. */
function isAhead(row: RowName, ratio: Ratio): boolean | null {
  const { low, high } = rounded(ratio)
  if (low <= 1 && high >= 1) return null
  return low > 1 === (rowOf(row).unit === undefined)
}

const setupOf = (starts: readonly Start[]) => (starts[0] as Start).setup

function describeDelay(starts: readonly Start[]): string {
  const delayMs = /--delay (\d+)/.exec(setupOf(starts).options)?.[1] ?? DELAY_MS
  return `Distant validators are ${delayMs} ms apart, each way.`
}

const releaseOf = (starts: readonly Start[], build = SUBJECT) =>
  setupOf(starts).builds[build]?.version.replace(/\.0$/, '')

function compare(row: RowName, { value, ratio }: Summary): string[] {
  const ahead = isAhead(row, ratio)
  const winner = ahead === null ? 'Neither clearly' : ahead ? 'hp-p2p' : 'CometBFT'
  return [rowOf(row).title, formatWithUnit(row, value * ratio.value), formatWithUnit(row, value), winner]
}

function describeInReadme(starts: readonly Start[]): string {
  const lines = README_ROWS.map((row) => compare(row, requirePublishable(starts, row, BANK)))
  const count = Math.min(...README_ROWS.map((row) => figuresOf(starts, row).length))
  return `hp-p2p ${releaseOf(starts)} and CometBFT ran the same small bank on four validators that shared ${setupOf(starts).machine.split(' (')[0]}, in ${count} fresh runs. ${describeDelay(starts)} ${RETURNING} The ratios depend on the machine. [Performance](docs/figures.md) has the method and the confidence intervals.

${formatTable(['', 'hp-p2p', 'CometBFT', 'Ahead'], lines)}`
}

function describeControl(starts: readonly Start[], rows: readonly RowName[]): string {
  const compared = rows.flatMap((row) => {
    const summary = findPublishable(starts, row, CONTROL)
    return summary === undefined ? [] : [isAhead(row, summary.ratio)]
  })
  if (compared.length === 0) return ''
  const sound = compared.filter((ahead) => ahead === null).length
  return `\nThe last column is a control, in which a second network ran the same build. ${sound} of its ${compared.length} intervals include 1. By chance, one in twenty does not.`
}

/** Saved starts of release 0.13 lack this figure. */
function describeAnonymous(starts: readonly Start[]): string {
  const isMeasured = figuresOf(starts, 'memory').every((figures) => figures[SUBJECT]?.[ANONYMOUS] !== undefined)
  const summary = isMeasured ? summarise(starts, 'memory', BANK, ANONYMOUS) : undefined
  if (summary === undefined) return ''
  const { value, ratio } = summary
  const [own, other] = [value * ratio.value, value].map((figure) => formatWithUnit('memory', figure))
  return `\nThe memory is the resident size, which includes the program's file. Its anonymous part is ${own} for hp-p2p and ${other} for CometBFT, a ratio of ${formatRatio(ratio)}.`
}

function describeInFigures(starts: readonly Start[]): string {
  const { machine, node, builds, options } = setupOf(starts)
  const rows = [...new Set([...MAIN_ROWS, ...rowsOf(starts)])].filter((row) => findPublishable(starts, row, SUBJECT))
  const release = releaseOf(starts, BEFORE)
  const columns = Object.entries({
    [BANK]: "To CometBFT's bank",
    [STORE]: 'To its key-value store',
    [CONTROL]: 'To itself'
  }).filter(([name]) => rows.some((row) => findPublishable(starts, row, name)))
  const lines = rows.map((row) => {
    const own = requirePublishable(starts, row, SUBJECT)
    const ratios = columns.map(([name]) => findPublishable(starts, row, name)?.ratio)
    const cells = ratios.map((ratio) => (ratio === undefined ? '' : formatRatio(ratio)))
    return [rowOf(row).title, String(own.starts), formatWithUnit(row, own.value), ...cells]
  })
  const words = [
    'npm run bench bank --',
    `--save ${RESULTS_FILE}`,
    release && `--before ../release-${release}`,
    CONTROL in builds && '--control',
    rows.length > MAIN_ROWS.length && `--rows ${rows.join()}`,
    options
  ]
  const failed = starts.filter(({ failure }) => failure !== undefined).length
  return `The application is a bank with 100,000 accounts, written as the manual teaches, on four validators. CometBFT runs the same bank, and the users of both sign their transfers.
Its built-in key-value store has less to do: it checks no signature, reads nothing and hashes no state. 800 users sign transfers one by one, or 50 users sign batches.
${describeDelay(starts)} CometBFT's [timeouts are shortened](development/benchmarks.md#with-network-latency) to fit that. Where one validator is far away, the others are ${NEAR_MS} ms apart.
${RETURNING} In [that row](development/benchmarks.md#the-return), each validator has ${RETURN.cores} cores.

The figures are for release ${releaseOf(starts)} on ${machine}, with Node.js ${node.slice(1)}. The command needs Go and root, and appends to its results file:

    ${words.filter(Boolean).join(' ')}

![Latency and throughput of the bank, compared with CometBFT](pictures/bank.svg)

A ratio is our figure divided by the other's. Lower is better for latency and memory, and higher for throughput.
Its brackets hold the 95 % confidence interval over [fresh starts of all networks](development/benchmarks.md#the-bank). ${failed === 0 ? 'No start failed.' : `Not counted are the starts that failed: ${failed} of ${starts.length}.`}

${formatTable(['Row', 'Starts', 'hp-p2p', ...columns.map(([, title]) => title)], lines)}
${describeAnonymous(starts)}${describeControl(starts, rows)}`.trimEnd()
}

/** By their paths in the repository. */
export const PAGES = { 'README.md': describeInReadme, 'docs/figures.md': describeInFigures }

/** Returns a page's text with the results between its markers. @throws Error if the results are too few */
export function withResults(page: keyof typeof PAGES, text: string, starts: readonly Start[]): string {
  if (!MARKED.test(text)) throw new Error(`${page} has lost the markers around its results`)
  for (const row of MAIN_ROWS) requirePublishable(starts, row, BANK)
  return text.replace(MARKED, (_, start: string, end: string) => `${start}\n${PAGES[page](starts)}\n\n${end}`)
}
