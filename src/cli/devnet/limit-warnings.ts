import { parseLogFields } from '../../base/logs/index.js'
import { printable } from '../terminal/output.js'
import type { NodeProcess } from './node-process.js'

/**
 * A devnet lifts some limits on users. This warns once for each of them when a node logs that the default would have
 * been exceeded, because the same traffic would be refused in production.
 */
export function warnOfLimits(nodes: readonly Pick<NodeProcess, 'onLogLine'>[], show: (text: string) => void): void {
  const shown = new Set<string>()
  const take = (line: string): void => {
    const { raised, msg } = parseLogFields(line)
    if (typeof raised !== 'string' || typeof msg !== 'string') return
    if (!shown.has(raised)) show(`warning: ${printable(msg)} In production, raise it in hp.cfg or stay below it.`)
    shown.add(raised)
  }
  for (const node of nodes) node.onLogLine(take)
}
