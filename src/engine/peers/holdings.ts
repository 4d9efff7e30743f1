/**
 * Both sides of the `holdings` request, in which a node says which ledgers and outputs it has. Nothing proves the answer.
 * It only tells the backfill what to await and whom to ask, and feeds the checks before a validator is removed.
 */

import { CodecError, decodeCanonical } from '../../base/codec/index.ts'
import * as pb from '../../base/codec/pb/sync.ts'
import type { PublicKey } from '../../base/model/index.ts'
import type { NodeConfig } from '../../config/index.ts'
import { type Network, RequestError } from '../../network/index.ts'
import type { KeptRange, SharedLedgers } from '../../storage/ledger/index.ts'

const SERVICE = 'holdings'
const VERSION = 2
const RANGES_MAX = 4096
const ANSWER_BYTES = 256 * 1024
/** An operator's command waits for the answer, and gives up on its node after 10 s. */
const ANSWER_MS = 2000

/** protocols/sync.proto explains the fields. */
export type Holdings = pb.Holdings

/** The kept ledgers whose outputs are missing, as far as they have been checked. */
interface Holes {
  readonly list: readonly KeptRange[]
  readonly knownUntil: number
  readonly areExpected: boolean
}

export function holdingsOf(ledgers: SharedLedgers, { list, knownUntil, areExpected }: Holes): Holdings {
  const kept = [...ledgers.earlier(), { first: ledgers.first(), last: ledgers.tip().seq }]
  const { older } = ledgers
  const unlisted = list[RANGES_MAX]
  const hasBackup = older.backupFrom !== undefined
  // Outputs that nobody has must not keep every dead validator in the UNL for good.
  const awaitsOutputs = older.lacksOutputs && (areExpected || hasBackup)
  return {
    ledgers: kept.filter(({ first, last }) => first <= last).slice(-RANGES_MAX),
    holes: list.slice(0, RANGES_MAX).map(({ first, last }) => ({ first, last })),
    checkedUntil: Math.min(knownUntil, (unlisted?.first ?? Number.POSITIVE_INFINITY) - 1),
    isPruning: ledgers.history !== 'full',
    awaitedFrom: older.awaited?.first ?? (awaitsOutputs ? ledgers.first() : 0),
    ...(hasBackup && { hasBackup })
  }
}

export const holds = ({ ledgers }: Holdings, seq: number): boolean =>
  ledgers.some(({ first, last }) => first <= seq && seq <= last)

export async function serveHoldings(
  network: Pick<Network, 'handle'>,
  ledgers: SharedLedgers,
  holes: Holes
): Promise<void> {
  const options = {
    maxRequestBytes: 1,
    maxResponseBytes: ANSWER_BYTES,
    rateLimit: { perSecond: 10, burst: 40 },
    parallel: { perPeer: 1, observers: 4 }
  }
  await network.handle(SERVICE, VERSION, options, async () => pb.Holdings.encode(holdingsOf(ledgers, holes)))
}

/** Returns null if the peer gives no valid answer. */
export async function fetchHoldings(
  network: Pick<Network, 'report' | 'request'>,
  peer: PublicKey,
  signal?: AbortSignal
): Promise<Holdings | null> {
  try {
    const timeouts = { totalMs: ANSWER_MS, slackMaxMs: ANSWER_MS }
    const options = { maxResponseBytes: ANSWER_BYTES, timeouts, ...(signal && { signal }) }
    const answer = await network.request(peer, SERVICE, new Uint8Array(), { ...options, version: VERSION })
    const limits = { ledgers: RANGES_MAX, holes: RANGES_MAX }
    const holdings = decodeCanonical(pb.Holdings, answer, { maxBytes: ANSWER_BYTES, name: 'holdings', limits })
    if (isAscending(holdings.ledgers) && isAscending(holdings.holes)) return holdings
    throw new CodecError('malformed', 'holdings: the ranges do not ascend')
  } catch (error) {
    if (error instanceof CodecError) network.report(peer, 'wrong-answer', error.message)
    else if (!(error instanceof RequestError)) throw error
    return null
  }
}

/**
 * Returns the oldest ledger that the peer has or awaits, and whether the peer is itself still fetching ledgers, and so
 * offers fewer than the network has. That is null if the peer does not answer.
 */
export async function askForOlder(network: Network, peer: PublicKey, signal: AbortSignal) {
  const holdings = await fetchHoldings(network, peer, signal)
  if (holdings === null) return { from: 1, isFetching: null }
  const { first = 1 } = holdings.ledgers.at(-1) ?? {}
  const from = holdings.awaitedFrom || first
  return { from, isFetching: from < first, ...(holdings.isPruning && { pruningPeer: peer }) }
}

function isAscending(ranges: KeptRange[]): boolean {
  return ranges.every(({ first, last }, index) => first <= last && first > (ranges[index - 1]?.last ?? 0))
}

/** True if the node has every ledger, and will delete none. */
export function keepsFullHistory(
  { history }: Pick<NodeConfig, 'history'>,
  ledgers: Pick<SharedLedgers, 'first'>
): boolean {
  return history === 'full' && ledgers.first() <= 1
}
