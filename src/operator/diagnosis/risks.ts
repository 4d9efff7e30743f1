/**
 * The checks for risks that do not stop consensus, and so would go unnoticed: an expiring TLS
 * certificate, too few nodes with the full history, and data exposed by an open network. The log shows
 * these findings too.
 */

import type { History } from '../../base/model/history.ts'
import { DAY_MS, describeSpan, durationMs, toDuration } from '../../base/util/duration.ts'
import { abbreviate } from '../../base/util/format.ts'
import { keepsFullHistory } from '../../engine/peers/holdings.ts'
import { CLOSING_ADVICE, describeExposure } from '../../governance/programs/exposure.ts'
import type { PeerInfo } from '../../network/index.ts'
import type { DoctorCheck } from '../admin-api/index.ts'
import type { NodeView } from '../node-view.ts'
import { findDateFault } from './certificate-dates.ts'
import { raise } from './check.ts'

export function examineCertificate(chain: Buffer | string | undefined): DoctorCheck[] {
  const fault = chain === undefined ? null : findDateFault(chain)
  return fault === null
    ? []
    : [raise(fault.isInvalid ? 'certificate-invalid' : 'certificate-expiring', fault.found, fault.advice)]
}

type Keeper = Pick<PeerInfo, 'publicKey' | 'inUnl' | 'connected' | 'fullHistory' | 'historyMs'>

/** For a node that limits its history to a time: warns of the nodes that keep what it erases. */
function examineErasure(ownMs: number, others: Keeper[]): DoctorCheck[] {
  // A validator that has joined later lacks the first ledgers, and may keep all others.
  const unlimited = others.filter(({ fullHistory, inUnl, historyMs }) => fullHistory || (inUnl && historyMs === 0))
  if (unlimited.length > 0) {
    const found = `this node erases old data, but it stays on ${unlimited.map(({ publicKey }) => abbreviate(publicKey)).join(', ')}`
    const advice = 'deleted data is gone only if every operator sets `history` in hp.cfg to a time'
    return [raise('history-mismatch', found, advice)]
  }
  // Times such as 30d and 1mo are meant alike.
  const longer = others.find(({ inUnl, historyMs = 0 }) => inUnl && historyMs > 1.1 * ownMs)
  if (longer?.historyMs === undefined) return []
  const found = `this node erases data after ${describeSpan(ownMs)}, but the validator ${abbreviate(longer.publicKey)} only after ${describeSpan(longer.historyMs)}`
  return [raise('history-mismatch', found, 'agree with its operator on one `history` in hp.cfg')]
}

/**
 * Warns if fewer than two nodes keep the full history. It reports nothing if that is unknown, because an absent
 * validator may keep it.
 *
 * If this node or a validator limits its history to a time, the network is meant to forget, and the warning is about
 * the nodes that do not.
 */
export function examineHistory(
  isOwnFull: boolean,
  peers: Keeper[],
  history: History = 'full',
  validators?: number,
  awaitedFrom?: number
): DoctorCheck[] {
  const others = peers.filter(({ connected, inUnl }) => connected || inUnl)
  const keepers = others.filter(({ fullHistory }) => fullHistory).map(({ publicKey }) => abbreviate(publicKey))
  const ownMs = durationMs(history)
  if (ownMs !== null) return examineErasure(ownMs, others)
  for (const { publicKey, inUnl, historyMs = 0 } of others) {
    const limit = inUnl ? toDuration(historyMs) : null
    if (limit === null) continue
    const last = isOwnFull && keepers.length === 0 ? ', and may have the last copy of old ledgers' : ''
    const found = `the validator ${abbreviate(publicKey)} erases data after ${describeSpan(historyMs)}, but this node has no such limit${last}`
    // Nothing proves that time, and pruning cannot be undone. Minutes are often meant as months.
    const advice =
      historyMs < DAY_MS
        ? 'ask its operator whether such a short `history` is intended'
        : `if the operators have agreed on that, and this node is not an archive, set "history": "${limit}" in hp.cfg, which deletes its older ledgers for good`
    return [raise('history-mismatch', found, advice)]
  }
  if (others.length === 0 || others.some(({ fullHistory }) => fullHistory === null)) return []
  if (isOwnFull) keepers.push('this node')
  if (keepers.length > 1) return []
  const [only] = keepers
  const found = `of the connected nodes, ${only === undefined ? 'none' : `only ${only}`} keeps the full history`
  // Peers do not announce their backfill.
  const secondCopy =
    history === 'full' && awaitedFrom === 1
      ? 'keep that node running until this one has fetched the old ledgers'
      : typeof history === 'number'
        ? 'set "history": "full" in hp.cfg and restart this node, which then fetches the old ledgers, or make backups of the node that has them'
        : 'add a node with `join --history full` unless one is still fetching old ledgers, or make backups of the node that has them'
  const advice =
    only === undefined ? 'keep a backup or `ledger export` that has the old ledgers, if you need them' : secondCopy
  // A lone validator holds the only copy of everything, so this is no news.
  return [raise('history-at-risk', found, advice, validators === 1 && only !== undefined ? { state: 'note' } : {})]
}

export function examineExposure({ config, programs, guests }: NodeView): DoctorCheck[] {
  if (!config.network.restrict && guests.closedValidators.length > 0) {
    const closed = guests.closedValidators.map((key) => abbreviate(key)).join(', ')
    const found = `the network is closed at ${closed}, but strangers may connect to this node, and fetch the ledgers, the state and the program`
    return [raise('network-open', found, CLOSING_ADVICE)]
  }
  const open = guests.openPeers.map((key) => abbreviate(key))
  if (config.network.restrict && open.length === 0) return []
  const cause = config.network.restrict ? `strangers may connect to ${open.join(', ')}` : 'the network is open'
  // An operator who has closed the network wants it closed, whatever the program.
  const leak = config.network.restrict ? `${cause}, and fetch the ledgers, the state and the program` : null
  const found = describeExposure(programs.settingsOr(config.contract.settings), cause) ?? leak
  return found === null ? [] : [raise('network-open', found, CLOSING_ADVICE)]
}

export function examineRisks(node: NodeView): DoctorCheck[] {
  const { gateway, config, ledgers, network } = node
  return [
    ...examineExposure(node),
    ...examineCertificate(gateway.server?.certificate),
    ...examineHistory(
      keepsFullHistory(config, ledgers),
      network.peers(),
      config.history,
      node.chain.agreed.unl.length,
      ledgers.older.awaited?.first
    )
  ]
}
