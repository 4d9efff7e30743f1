/** The table of `npm run gallery -- --pages`. */
import type { PageTimes, Sample } from './pages.ts'

/** A page that takes no ledger should need at most this at a node. */
const GOAL = { factor: 1.3, plusMs: 3 }

const formatMs = (ms: number): string => `${ms.toFixed(1)} ms`

const formatSample = ({ medianMs, ledgers, pages }: Sample): string =>
  formatMs(medianMs) + (ledgers === 0 ? '' : ` (${ledgers} of ${pages} took a ledger)`)

export function listPageTitles(hasBefore: boolean): string[] {
  const titles = ['Bare', 'At the node', 'Goal', 'Met', 'After a write, bare', 'After a write, at the node']
  return hasBefore ? [...titles, 'Before: at the node', 'Before: after a write'] : titles
}

export function listPageCells([bare, node, before]: PageTimes[]): string[] {
  if (bare === undefined || node === undefined) return ['failed']
  const goalMs = GOAL.factor * bare.steady.medianMs + GOAL.plusMs
  const isRead = node.steady.ledgers < node.steady.pages / 2
  return [
    ...[bare.steady, node.steady].map(formatSample),
    ...(isRead ? [formatMs(goalMs), node.steady.medianMs <= goalMs ? 'yes' : 'no'] : ['none', '']),
    ...[bare.afterWrite, node.afterWrite, ...(before ? [before.steady, before.afterWrite] : [])].map(formatSample)
  ]
}
