import { parseJson } from '../../base/json.js'
import { printable } from '../terminal/output.js'
import type { NodeProcess } from './node-process.js'

/** A node that is killed may leave half a line. */
const RAISED_LIMIT = /^\{"level":30,.*"raised":"\w+","msg":"[^"]*"\}$/

/** Warns once for each limit that a devnet has lifted, when a node logs that its default would have struck. */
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
