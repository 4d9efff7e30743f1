/**
 * Finds the ledger with which a new webhook begins. The node's last ledger at the `add` is only a lower bound: a node that
 * is stopped, lags or was restored will fetch further ledgers from before the `add`, whose events must not be sent.
 *
 * So the webhook begins with the first ledger whose time is after the `add`. Times alone could lose an event, because
 * clocks differ, and a ledger that has waited for a quorum has the time at which it was proposed. The webhook therefore
 * begins no later than with the first ledger that the node sees being decided.
 */
import { parseCursor } from '../../../base/codec/events/cursor.ts'
import type { WebhookStart } from '../../../base/model/webhook.ts'
import type { Network } from '../../../network/index.ts'
import { orNull, type SharedLedgers } from '../../../storage/ledger/index.ts'
import type { Sender, WebhookIntegration } from '../sender.ts'
import type { Progress } from '../types.ts'

export interface FirstLedgerOptions {
  ledgers: Pick<SharedLedgers, 'first' | 'firstSince' | 'header' | 'older' | 'tip' | 'tipLink'>
  clock?: { now(): number; offsetMs: number | null } | undefined
  network: Pick<Network, 'peers'>
  isCurrent(): boolean
}

/** The progress of a webhook that has none stored. */
export function firstProgress({ ledgers }: FirstLedgerOptions, integration: WebhookIntegration): Progress {
  const { nodes, addedMs, changedMs = 0, webhook } = integration
  // A directory that has begun a new chain may have fewer ledgers than when the webhook was added.
  // But a node that has imported the webhook may just be behind.
  const isBehind = nodes !== undefined && ledgers.tipLink().header.timeMs < changedMs
  const cursor = String(Math.min(webhook.afterSeq, isBehind ? Infinity : ledgers.tip().seq))
  return { cursor, sinceMs: webhook.addedMs ?? (nodes === undefined ? addedMs : undefined), addressedSinceMs: 0 }
}

/** True for the progress of an earlier webhook, which was removed and added again while the node was stopped. */
export function isLeftOver(stored: Progress, { addedMs, afterSeq }: WebhookStart): boolean {
  if (addedMs === undefined || stored.addedMs === addedMs) return false
  // Release 0.10 stores no `addedMs`, even while it serves this webhook.
  return (parseCursor(stored.cursor)?.seq ?? 0) <= afterSeq && (stored.movedMs ?? 0) < addedMs
}

/**
 * Returns the changes to the sender's progress, or null while its first ledger is unknown.
 *
 * @param seenSeq the first ledger that the node has seen being decided since the `add`
 */
export async function findFirstLedger(
  options: FirstLedgerOptions,
  { integration, progress, cursor }: Sender,
  seenSeq = Number.POSITIVE_INFINITY
): Promise<Partial<Progress> | null> {
  const { ledgers, clock, network, isCurrent } = options
  if (seenSeq <= cursor.seq + 1) return { sinceMs: undefined }
  const offsetMs = clock?.offsetMs ?? (isCurrent() || Number.isFinite(seenSeq) ? guessOffset(network) : null)
  if (offsetMs === null || progress.sinceMs === undefined) return null
  // A shared webhook may have been added by the other node's clock, so only the safe direction counts.
  const sinceMs = progress.sinceMs + (integration.nodes === undefined ? offsetMs : Math.min(0, offsetMs))
  const [oldest, tip, { awaited }] = [ledgers.first(), ledgers.tip().seq, ledgers.older]
  const first = Math.min(seenSeq, await ledgers.firstSince(sinceMs))
  // The search ends too early at a header that is damaged or has just been pruned.
  if (first > tip || (await orNull(ledgers.header(first))) === null) return null
  if (first <= cursor.seq + 1) return { sinceMs: undefined }
  const isBeyond = first <= oldest && ((await orNull(ledgers.header(first - 1)))?.timeMs ?? sinceMs) >= sinceMs
  if (isBeyond) return awaited === null ? { stop: 'pruned' } : null
  return { cursor: String(first - 1), sinceMs: undefined }
}

/**
 * True for a node that follows its network through other nodes, none of which is beyond `seq`. It fetches every
 * ledger and cannot compare its clock with the validators', so it counts the next ledger as seen.
 */
export function followsIndirectly({ clock, network, isCurrent }: FirstLedgerOptions, seq: number): boolean {
  if (clock?.offsetMs !== null || !isCurrent()) return false
  const seqs = network.peers().flatMap((peer) => peer.seq ?? [])
  return seqs.length > 0 && Math.max(...seqs) <= seq
}

/** For a node that is not connected to a quorum. Its peers may be anybody, so they cannot make it skip events. */
function guessOffset(network: FirstLedgerOptions['network']): number {
  const offsets = network.peers().flatMap(({ clockOffsetMs }) => clockOffsetMs ?? [])
  return Math.min(0, offsets.sort((a, b) => a - b)[Math.floor(offsets.length / 2)] ?? 0)
}
