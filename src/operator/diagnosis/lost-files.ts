/** The checks on files that another process has deleted or truncated. */

import { relative } from 'node:path'
import { formatCount } from '../../base/util/format.js'
import { shellWord } from '../../base/util/shell-word.js'
import type { DoctorCheck } from '../admin-api/index.js'
import type { NodeView } from '../node-view.js'
import { raise } from './check.js'

/** A nightly cleanup keeps the warning up, and a single accident does not. */
const RECENT_MS = 25 * 3600 * 1000

export function examineLostFiles(node: NodeView): DoctorCheck[] {
  const { dir } = node.config
  const { rescued, failures, lostTables } = node.engine.status.files
  const checks = [...failures].map(([path, why]) => {
    const subject = relative(dir, path)
    return raise('file-lost', `${subject} cannot be checked or written again: ${why}`, null, { subject })
  })
  if (lostTables[0] !== undefined) {
    const cause = `the ledger store has lost ${formatCount(lostTables.length, 'table')}, such as ${relative(dir, lostTables[0])}`
    const remedy = `before the node stops, try \`hp-p2p backup ${shellWord(dir)} FILE\`, because it may still have them open; then see "A damaged ledger store" in docs/recovery.md`
    checks.push(raise('file-lost', cause, remedy))
  }
  const recent = rescued.filter(({ atMs }) => Date.now() - atMs < RECENT_MS)
  const last = recent.at(-1)
  if (last !== undefined) {
    const losses = new Set(recent.map(({ path, kind }) => `${relative(dir, path)} was ${kind}`))
    const when = new Date(last.atMs).toISOString()
    checks.push(raise('file-rescued', `${[...losses].join(', ')} (last at ${when}); the node has saved the data`))
  }
  return [...checks, ...examineLostLedgers(node)]
}

/** Other validators would supply the ledgers. If the lost ones left the state as it was, `not-voting` has the remedy. */
function examineLostLedgers({ chain, engine, ledgers }: NodeView): DoctorCheck[] {
  const isAlone = engine.status.isValidator && chain.agreed.unl.length === 1
  if (!isAlone || engine.status.diverged === null || !engine.status.abstentionCauses.includes('ledgers-lost')) return []
  const cause = `hist/ledgers ends at ledger ${ledgers.tip().seq}, but this node has voted on later ones: a cleanup may have deleted or emptied the *.log file there`
  return [raise('ledgers-lost', cause)]
}
