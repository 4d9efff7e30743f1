/** Writes the part of docs/figures.md about distant users. Its rows take minutes, so they have a results file of their own. */
import { formatFigure, formatRatio, formatTable } from './report.js'
import { BEFORE, STARTS_MIN, type Start, SUBJECT, summarise } from './results.js'
import { FAR_MS, HALFWAY_MS, NEAR_MS, P99, type RowName, rowOf } from './rows.js'

export const DISTANT_FILE = 'docs/pictures/distant.jsonl'

const BANK = 'comet-bank'
const CONTENDERS = [SUBJECT, BEFORE, BANK]
const MARKED = /(<!-- `npm run bench publish` writes the distant rows\. -->\n).*?(<!-- End of the distant rows\. -->)/s

const formatMs = (value: number | undefined): string => (value === undefined ? '' : `${formatFigure(value)} ms`)

function countStarts(starts: readonly Start[], row: RowName): number {
  const count = summarise(starts, row, BEFORE)?.starts
  if (count === undefined) throw new Error(`${DISTANT_FILE} lacks the row ${row}: measure it with --before`)
  return count
}

function lineOf(starts: readonly Start[], row: RowName, title = rowOf(row).title, label?: string): string[] {
  const cells = CONTENDERS.map((name) => formatMs(summarise(starts, row, name, label)?.value))
  return [title, String(countStarts(starts, row)), ...cells]
}

function slopeOf(starts: readonly Start[], rows: [far: RowName, halfway: RowName]): string[] {
  const cells = CONTENDERS.map((name) => {
    const [far, halfway] = rows.map((row) => summarise(starts, row, name))
    return far && halfway ? `${((far.value - halfway.value) / (FAR_MS - HALFWAY_MS)).toFixed(1)} ms` : ''
  })
  const count = Math.min(...rows.map((row) => countStarts(starts, row)))
  return [`Each further ms of its distance, from ${HALFWAY_MS} ms`, String(count), ...cells]
}

function describe(starts: readonly Start[]): string {
  const lines = [
    lineOf(starts, 'far'),
    slopeOf(starts, ['far', 'far-50']),
    lineOf(starts, 'observer'),
    slopeOf(starts, ['observer', 'observer-50']),
    lineOf(starts, 'sporadic'),
    lineOf(starts, 'sporadic', 'Their 99th percentile', P99)
  ]
  const { machine, node, builds, options } = (starts[0] as Start).setup
  const [own, release] = [SUBJECT, BEFORE].map((name) => builds[name]?.version.replace(/\.0$/, ''))
  const rival = summarise(starts, 'far', BANK)
  const failed = starts.filter(({ failure }) => failure !== undefined).length
  const notes = [
    `The bank ran on ${machine}, with Node.js ${node.slice(1)}${options && ` and \`${options}\``} ([commands](development/benchmarks.md#publishing)).`,
    `Where one node is far away, the other validators are ${NEAR_MS} ms apart, each way.`,
    rival && rival.starts >= STARTS_MIN && `The first row's ratio to CometBFT is ${formatRatio(rival.ratio)}.`,
    failed > 0 && `Not counted are the starts that failed: ${failed} of ${starts.length}.`
  ]
  const table = formatTable(['Row', 'Starts', `Release ${own}`, `Release ${release}`, 'CometBFT'], lines)
  return `${notes.filter(Boolean).join(' ')}\n\n${table}`
}

/** Returns the page's text with the results between its markers. @throws Error if a row is missing */
export function withDistantResults(text: string, starts: readonly Start[]): string {
  if (!MARKED.test(text)) throw new Error('the page has lost the markers around the distant rows')
  return text.replace(MARKED, (_, start: string, end: string) => `${start}\n${describe(starts)}\n\n${end}`)
}
