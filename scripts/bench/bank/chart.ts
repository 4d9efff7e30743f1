/** Draws the results of the bank benchmark as bars, in SVG. */
import { type Figures, median, type Sample } from '../rival/table.js'
import { type BankSystem, isRival, parseSystem } from './systems.js'

const BANKS: Record<BankSystem['bank'], string> = {
  node: 'hp-p2p, Node.js',
  go: 'hp-p2p, Go',
  python: 'hp-p2p, Python',
  sqlite: 'hp-p2p, SQLite',
  'comet-bank': 'CometBFT, the same bank',
  cometbft: 'CometBFT, key-value store'
}
/** What an account takes in SQLite. */
const ACCOUNT_BYTES = 200

interface Panel {
  figure: keyof Figures
  title: string
  better: 'less' | 'more'
}

const PANELS: Panel[] = [
  { figure: 'nextP50Ms', title: 'Answer, next request at once, ms', better: 'less' },
  { figure: 'pausedP50Ms', title: 'Answer after a pause, ms', better: 'less' },
  { figure: 'inputsPerS', title: 'Transfers a second', better: 'more' },
  { figure: 'readsPerS', title: 'Reads a second', better: 'more' }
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
export function parseSamples(text: string): Sample[] {
  return text
    .split('\n')
    .filter((line) => line.trim() !== '')
    .map((line) => JSON.parse(line) as Sample)
}

const formatValue = (value: number): string =>
  value.toLocaleString('en-US', { maximumSignificantDigits: value < 100 ? 2 : 3 })

function labelOf({ bank, isUnsigned, accounts }: BankSystem): string {
  const sizeOf = (count: number): string =>
    bank === 'sqlite' ? `${formatValue((count * ACCOUNT_BYTES) / 1e6)} MB` : formatValue(count)
  return [BANKS[bank], accounts === undefined ? [] : sizeOf(accounts), isUnsigned ? 'unsigned' : []].flat().join(', ')
}

function drawPanel({ figure, title, better }: Panel, systems: readonly string[], samples: readonly Sample[]): string[] {
  const bars = systems.flatMap((system) => {
    const values = samples.filter((sample) => sample.system === system).flatMap((sample) => sample[figure] ?? [])
    return values.length === 0 ? [] : [{ system: parseSystem(system), value: median(values) }]
  })
  if (bars.length === 0) throw new Error(`the results lack "${title}": run the bank with all its rows`)
  const largest = Math.max(...bars.map(({ value }) => value))
  return [
    `<text y="14"><tspan font-weight="bold">${title}</tspan> <tspan fill="${COLOURS.note}">(${better} is better)</tspan></text>`,
    ...bars.flatMap(({ system, value }, row) => {
      const top = TITLE_HEIGHT + row * ROW_HEIGHT
      const baseline = top + BAR_HEIGHT - 3
      const width = Math.round((LONGEST_BAR * value) / largest)
      const colour = isRival(system.bank) ? COLOURS.rival : COLOURS.own
      return [
        `<text y="${baseline}">${labelOf(system)}</text>`,
        `<rect x="${LABEL_WIDTH}" y="${top}" width="${width}" height="${BAR_HEIGHT}" fill="${colour}"/>`,
        `<text x="${LABEL_WIDTH + width + 6}" y="${baseline}">${formatValue(value)}</text>`
      ]
    })
  ]
}

/** Each bar is the median of a system's turns, and starts at zero. The chart is of this release, and leaves out others. */
export function drawChart(samples: readonly Sample[]): string {
  if (new Set(samples.map(({ nodes }) => nodes)).size > 1) {
    throw new Error('the results are of several network sizes: run the bank with one size in --nodes')
  }
  if (samples.some(({ delayMs }) => delayMs !== undefined)) {
    throw new Error('the results are of a delayed network: run the bank without --delay')
  }
  const systems = [...new Set(samples.map(({ system }) => system))].filter((name) => !parseSystem(name).isBefore)
  const panelHeight = TITLE_HEIGHT + systems.length * ROW_HEIGHT + MARGIN
  const width = MARGIN + COLUMNS * PANEL_WIDTH
  const height = MARGIN + Math.ceil(PANELS.length / COLUMNS) * panelHeight
  const panels = PANELS.flatMap((panel, index) => {
    const [x, y] = [MARGIN + (index % COLUMNS) * PANEL_WIDTH, MARGIN + Math.floor(index / COLUMNS) * panelHeight]
    return [`<g transform="translate(${x} ${y})">`, ...drawPanel(panel, systems, samples), '</g>']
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
