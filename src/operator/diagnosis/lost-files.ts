/** The checks on files that another process has deleted or truncated. */

import { readdir } from 'node:fs/promises'
import { relative } from 'node:path'
import { ifThere, isReachable } from '../../base/util/files.ts'
import { formatCount } from '../../base/util/format.ts'
import { shellWord } from '../../base/util/shell-word.ts'
import { contractPaths, findLostHistory, LOST_HISTORY_REMEDY } from '../../config/index.ts'
import { genesisFileOf } from '../../storage/ledger/index.ts'
import type { DoctorCheck } from '../admin-api/index.ts'
import type { NodeView } from '../node-view.ts'
import { raise } from './check.ts'

/** A nightly cleanup keeps the warning up, and a single accident does not. */
const RECENT_MS = 25 * 3600 * 1000

const RENEW_PEERS =
  'restart the node, which makes a new store if this one is gone; then repeat any `hp-p2p peers ban`, and `hp-p2p peers connect` to peers that hp.cfg does not list'

export function examineLostFiles(node: NodeView): DoctorCheck[] {
  const { dir } = node.config
  const { rescued, failures, lostTables } = node.engine.status.files
  const checks = [...failures].map(([path, why]) => {
    const subject = relative(dir, path)
    const remedy = path === contractPaths(dir).peers ? RENEW_PEERS : null
    return raise('file-lost', `${subject} cannot be checked or written again: ${why}`, remedy, { subject })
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

/**
 * For a stopped node. If the copy of the genesis is left, this is only a warning, because removing the ledgers
 * is also how a node with peers gets rid of a damaged store.
 */
export async function examineMissingStore(dir: string): Promise<DoctorCheck[]> {
  const lost = await findLostHistory(dir)
  if (lost !== null) return [raise('ledgers-lost', lost, LOST_HISTORY_REMEDY)]
  const { ledgers } = contractPaths(dir)
  // Other checks report a store that cannot be read.
  const isGone = await ifThere(readdir(ledgers)).then(
    (names) => !names?.length,
    () => false
  )
  if (!isGone || !(await isReachable(genesisFileOf(ledgers)))) return []
  // The other node need not be `synced`: its quorum may be waiting for this one.
  const remedy =
    'if another node runs and has the ledgers, start this one, which then fetches them. Otherwise do not start it, and keep state/, which has the data: put hist/ledgers back, or see "Deleted files" in docs/recovery.md'
  return [
    raise('ledgers-lost', 'hist/ledgers is gone or empty, but this node has run before', remedy, { state: 'warning' })
  ]
}
