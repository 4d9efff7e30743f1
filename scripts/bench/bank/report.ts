/** Turns the turns of a row into lines of a Markdown table. */
import type { Turn } from './contest.js'
import { compare, figureOf, type Reading } from './statistics.js'
import type { Warmth } from './warm-up.js'

/** The contender that every other is compared with. */
export const SUBJECT = 'this'

export const formatFigure = (value: number): string => value.toLocaleString('en-US', { maximumSignificantDigits: 3 })

const formatLine = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`

export function formatHead(names: readonly string[]): string {
  const head = [
    `Row, on Node.js ${process.version}`,
    'Rounds',
    ...names.map((name) => (name === SUBJECT ? name : `${SUBJECT} / ${name}`))
  ]
  return [head, head.map(() => '---')].map(formatLine).join('\n')
}

/** The turns' values of one figure. The default is the row's main figure, which is the first. */
export const readingsOf = (turns: readonly Turn[], index = 0): Reading[] =>
  turns.flatMap((turn) => Object.values(turn)[index] ?? [])

/**
 * One line for each figure. A cell has the subject's ratio to that contender, its interval, and the contender's own
 * figure. A contender that is not among `names` gets a line of its own for the main figure.
 */
export function formatRow(title: string, names: readonly string[], turns: ReadonlyMap<string, Turn[]>): string {
  const own = turns.get(SUBJECT) ?? []
  const formatCell = (name: string, index: number): string => {
    if (!turns.has(name)) return ''
    const other = readingsOf(turns.get(name) ?? [], index)
    const figure = formatFigure(figureOf(other))
    if (name === SUBJECT) return figure
    const { value, low, high } = compare(readingsOf(own, index), other)
    return `${value.toFixed(2)} [${low.toFixed(2)}, ${high.toFixed(2)}] (${figure})`
  }
  const lines = Object.keys(own[0] ?? {}).map((label, index) => [
    ...(index === 0 ? [`**${title}**, ${label}`, String(own.length)] : [label, '']),
    ...names.map((name) => formatCell(name, index))
  ])
  for (const extra of turns.keys()) {
    if (names.includes(extra)) continue
    lines.push([`${SUBJECT} / ${extra}`, '', ...names.map((name) => (name === SUBJECT ? formatCell(extra, 0) : ''))])
  }
  return lines.map(formatLine).join('\n')
}

/** The line that says how long each contender was warmed, and whose rate had not settled by then. */
export function formatWarmth(names: readonly string[], warmths: ReadonlyMap<string, Warmth>): string {
  const cells = names.map((name) => {
    const warmth = warmths.get(name)
    return warmth === undefined ? '' : `${warmth.seconds.toFixed(0)}${warmth.isSteady ? '' : ', not steady'}`
  })
  return formatLine(['warm-up, s', '', ...cells])
}
