import { parseLogFields } from '../../base/logs/index.ts'
import { printable } from '../terminal/output.ts'
import type { NodeProcess } from './node-process.ts'

/**
 * A devnet lifts some limits on users. This warns once for each of them when a node logs that the default would have
 * been exceeded, because the same traffic would be refused in production. It also warns of each topic whose events
 * a node has withheld from a subscriber.
 */
export function warnOfLimits(nodes: readonly Pick<NodeProcess, 'onLogLine'>[], show: (text: string) => void): void {
  const shown = new Set<string>()
  const showOnce = (subject: string, text: string): void => {
    if (!shown.has(subject)) show(text)
    shown.add(subject)
  }
  const take = (line: string): void => {
    const { raised, withheld, msg } = parseLogFields(line)
    if (typeof msg !== 'string') return
    if (typeof withheld === 'string') showOnce(`topic ${withheld}`, `note: ${printable(msg)}`)
    if (typeof raised === 'string')
      showOnce(raised, `warning: ${printable(msg)} In production, raise it in hp.cfg or stay below it.`)
  }
  for (const node of nodes) node.onLogLine(take)
}
