/** Draws the results of the bank benchmark as bars, in SVG. */
import { formatFigure, SUBJECT } from './report.js'
import type { Result } from './results.js'
import type { RowName } from './rows.js'

interface Bar {
  row: RowName
  system: string
  label: string
}

interface Panel {
  title: string
  better: 'less' | 'more'
  bars: Bar[]
}

const barsOf = (row: RowName, ...more: Bar[]): Bar[] => [
  { row, system: SUBJECT, label: 'hp-p2p, Node.js' },
  ...more,
  { row, system: 'comet-bank', label: 'CometBFT, the same bank' },
  { row, system: 'cometbft', label: 'CometBFT, key-value store' }
]

const PANELS: Panel[] = [
  { title: 'Answer, next request at once, ms', better: 'less', bars: barsOf('next') },
  { title: 'Answer after a pause, ms', better: 'less', bars: barsOf('paused') },
  {
    title: 'Transfers a second, ours in batches',
    better: 'more',
    bars: barsOf('rate', { row: 'sqlite-200mb', system: SUBJECT, label: 'hp-p2p, SQLite, 200 MB' })
  },
  { title: 'Reads a second', better: 'more', bars: barsOf('reads') }
]

const COLUMNS = 2
const MARGIN = 20
const PANEL_WIDTH = 420
const TITLE_HEIGHT = 30
const LABEL_WIDTH = 175
const LONGEST_BAR = 180
const BAR_HEIGHT = 15
const ROW_HEIGHT = 22
const COLOURS = { own: '#b8472a', rival: '#6e7781', text: '#1f2328', note: '#59636e' }

/** Reads a file that `--save` has written. */
export function parseResults(text: string): Result[] {
  return text
    .split('\n')
    .filter((line) => line.trim() !== '')
    .map((line) => JSON.parse(line) as Result)
}

function drawPanel({ title, better, bars: wanted }: Panel, results: readonly Result[]): string[] {
  const bars = wanted.map((bar) => {
    const result = results.find(({ row, system }) => row === bar.row && system === bar.system)
    if (result === undefined)
      throw new Error(`the results lack ${bar.system} in the row ${bar.row}: run the bank with all rows and rivals`)
    return { ...bar, value: result.value }
  })
  const largest = Math.max(...bars.map(({ value }) => value))
  return [
    `<text y="14"><tspan font-weight="bold">${title}</tspan> <tspan fill="${COLOURS.note}">(${better} is better)</tspan></text>`,
    ...bars.flatMap(({ system, label, value }, row) => {
      const top = TITLE_HEIGHT + row * ROW_HEIGHT
      const baseline = top + BAR_HEIGHT - 3
      const width = Math.round((LONGEST_BAR * value) / largest)
      const colour = system === SUBJECT ? COLOURS.own : COLOURS.rival
      return [
        `<text y="${baseline}">${label}</text>`,
        `<rect x="${LABEL_WIDTH}" y="${top}" width="${width}" height="${BAR_HEIGHT}" fill="${colour}"/>`,
        `<text x="${LABEL_WIDTH + width + 6}" y="${baseline}">${formatFigure(value)}</text>`
      ]
    })
  ]
}

/** Each bar starts at zero. The chart is of this release, and leaves out others. */
export function drawChart(results: readonly Result[]): string {
  const panelHeight = TITLE_HEIGHT + Math.max(...PANELS.map(({ bars }) => bars.length)) * ROW_HEIGHT + MARGIN
  const width = MARGIN + COLUMNS * PANEL_WIDTH
  const height = MARGIN + Math.ceil(PANELS.length / COLUMNS) * panelHeight
  const panels = PANELS.flatMap((panel, index) => {
    const [x, y] = [MARGIN + (index % COLUMNS) * PANEL_WIDTH, MARGIN + Math.floor(index / COLUMNS) * panelHeight]
    return [`<g transform="translate(${x} ${y})">`, ...drawPanel(panel, results), '</g>']
  })
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" font-family="Helvetica, Arial, sans-serif" font-size="13" fill="${COLOURS.text}">`,
    '<title>A bank on hp-p2p, beside CometBFT</title>',
    // Dark text needs a background of its own on a dark page.
    `<rect width="${width}" height="${height}" rx="6" fill="#fff"/>`,
    ...panels,
    '</svg>\n'
  ].join('\n')
}
