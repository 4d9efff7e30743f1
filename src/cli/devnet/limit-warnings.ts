import { parseJson } from '../../base/json.js'
import { printable } from '../terminal/output.js'
import type { NodeProcess } from './node-process.js'

/** Matches only a complete log line, because a node that is killed may leave half of one. */
const RAISED_LIMIT = /^\{"level":30,.*"raised":"\w+","msg":"[^"]*"\}$/

/**
 * A devnet lifts some limits on users. This warns once for each of them when a node logs that the default would have
 * been exceeded, because the same traffic would be refused in production.
 */
export function warnOfLimits(nodes: readonly Pick<NodeProcess, 'onLogLine'>[], show: (text: string) => void): void {
  const shown = new Set<string>()
  const take = (line: string): void => {
    if (!RAISED_LIMIT.test(line)) return
    const { raised, msg } = parseJson(line) as { raised: string; msg: string }
    if (!shown.has(raised)) show(`warning: ${printable(msg)} In production, raise it in hp.cfg or stay below it.`)
    shown.add(raised)
  }
  for (const node of nodes) node.onLogLine(take)
}
