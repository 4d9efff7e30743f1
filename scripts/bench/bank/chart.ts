/** Draws the main rows of the bank benchmark as bars, in SVG. A dot marks the figure of each start. */
import { requirePublishable } from './pages.ts'
import { formatFigure } from './report.ts'
import { figuresOf, type Start, SUBJECT } from './results.ts'
import { type RowName, rowOf } from './rows.ts'

const PANELS: [RowName, string][] = [
  ['rate', 'Transfers/s, in batches'],
  ['crowd', 'Transfers/s, one by one'],
  ['reads', 'Reads/s, 50 users'],
  ['reads-200', 'Reads/s, 200 users'],
  ['next', 'Latency, back to back, ms'],
  ['paused', 'Latency from idle, ms']
]

const LABELS = { [SUBJECT]: 'hp-p2p', 'comet-bank': 'CometBFT, the same bank', cometbft: 'CometBFT, key-value store' }

const contendersOf = (row: RowName) => [SUBJECT, ...rowOf(row).rivals] as const

const COLUMNS = 2
const MARGIN = 20
const PANEL_WIDTH = 420
const TITLE_HEIGHT = 30
const LABEL_WIDTH = 175
const LONGEST_BAR = 180
const BAR_HEIGHT = 15
const ROW_HEIGHT = 22
const COLOURS = { own: '#b8472a', rival: '#6e7781', text: '#1f2328', note: '#59636e' }

function drawPanel(row: RowName, title: string, starts: readonly Start[]): string[] {
  const bars = contendersOf(row).map((name) => ({
    name,
    value: requirePublishable(starts, row, name).value,
    dots: figuresOf(starts, row).flatMap((figures) => Object.values(figures[name] ?? {})[0] ?? [])
  }))
  const largest = Math.max(...bars.flatMap(({ dots }) => dots))
  const lengthOf = (value: number): number => Math.round((LONGEST_BAR * value) / largest)
  const better = rowOf(row).unit === undefined ? 'more' : 'less'
  return [
    `<text y="14"><tspan font-weight="bold">${title}</tspan> <tspan fill="${COLOURS.note}">(${better} is better)</tspan></text>`,
    ...bars.flatMap(({ name, value, dots }, index) => {
      const top = TITLE_HEIGHT + index * ROW_HEIGHT
      const baseline = top + BAR_HEIGHT - 3
      const colour = name === SUBJECT ? COLOURS.own : COLOURS.rival
      return [
        `<text y="${baseline}">${LABELS[name]}</text>`,
        `<rect x="${LABEL_WIDTH}" y="${top}" width="${lengthOf(value)}" height="${BAR_HEIGHT}" fill="${colour}"/>`,
        ...dots.map(
          (dot) => `<circle cx="${LABEL_WIDTH + lengthOf(dot)}" cy="${top + BAR_HEIGHT / 2}" r="2.5" stroke="#fff"/>`
        ),
        `<text x="${LABEL_WIDTH + lengthOf(Math.max(...dots)) + 8}" y="${baseline}">${formatFigure(value)}</text>`
      ]
    })
  ]
}

/** Each bar starts at zero. The chart is of this release, and leaves out others. */
export function drawChart(starts: readonly Start[]): string {
  const panelHeight = TITLE_HEIGHT + Math.max(...PANELS.map(([row]) => contendersOf(row).length)) * ROW_HEIGHT + MARGIN
  const width = MARGIN + COLUMNS * PANEL_WIDTH
  const height = MARGIN + Math.ceil(PANELS.length / COLUMNS) * panelHeight
  const panels = PANELS.flatMap(([row, title], index) => {
    const [x, y] = [MARGIN + (index % COLUMNS) * PANEL_WIDTH, MARGIN + Math.floor(index / COLUMNS) * panelHeight]
    return [`<g transform="translate(${x} ${y})">`, ...drawPanel(row, title, starts), '</g>']
  })
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" font-family="Helvetica, Arial, sans-serif" font-size="13" fill="${COLOURS.text}">`,
    '<title>A bank on hp-p2p, beside CometBFT</title>',
    // Dark text needs a background of its own on a dark page.
    `<rect width="${width}" height="${height}" rx="6" fill="#fff"/>`,
    ...panels,
    `<text x="${MARGIN}" y="${height - 12}" fill="${COLOURS.note}">Each dot is one fresh start.</text>`,
    '</svg>\n'
  ].join('\n')
}
