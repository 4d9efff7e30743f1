/**
 * The last resort of the catch-up, for a node that was away so long that all peers have pruned its next ledger. The
 * node continues from a later ledger, which is proven through the config changes as in a join, and keeps the ledgers
 * that it has. The caller then restarts the node, which copies the state from peers.
 *
 * A peer that is still fetching its own history looks like one that has pruned it. The gap is then left to the backfill.
 */

import type { Logger } from 'pino'
import type { History } from '../../../base/model/history.ts'
import type { PublicKey } from '../../../base/model/index.ts'
import { messageOf } from '../../../base/util/thrown.ts'
import { Fetch } from '../../../network/fetch/fetch.ts'
import type { Turn } from '../../../network/fetch/race.ts'
import type { Network } from '../../../network/index.ts'
import {
  decodeLinkRecord,
  describeRanges,
  KEPT_MIN,
  type LedgerStore,
  LedgerStoreError
} from '../../../storage/ledger/index.ts'
import { askForOlder } from '../../peers/holdings.ts'
import { type FetchedStart, fetchStart, wantedFor } from '../../peers/start-records.ts'
import type { Chain } from '../driver/chain.ts'

/** A node with full history searches this long for the next ledger before it accepts a gap. */
export const ARCHIVE_PATIENCE_MS = 60_000

export interface SkipOptions {
  network: Network
  ledgers: LedgerStore
  /** Ledgers that this node keeps. */
  history: History
  chain: Chain
  log: Logger
  signal: AbortSignal
}

/**
 * Moves the store to a later ledger that a peer proves. All validators are asked, but only one observer, because the
 * search ends only when every source has failed.
 *
 * @returns a message for the operator, or null if nothing was skipped
 */
export async function skipLostLedgers(peers: readonly PublicKey[], options: SkipOptions): Promise<string | null> {
  const { network, ledgers, chain, history, log, signal } = options
  const isMember = (peer: PublicKey): boolean => chain.isValidator(peer)
  const { seq } = ledgers.tip()
  const others = peers.filter((peer) => !isMember(peer))
  const one = others[Math.floor(Math.random() * others.length)]
  const sources = [...peers.filter(isMember), ...(one === undefined ? [] : [one])]
  const warn = (peer: PublicKey, error: unknown): void =>
    log.warn(`ledgers are missing here and peer ${peer} does not show where to continue: ${messageOf(error)}`)
  const ask = async (turn: Turn): Promise<FetchedStart | null> => {
    if (ledgers.tip().seq !== seq) return null
    const wanted = wantedFor(history)
    const start = await fetchStart(network, turn, wanted.ledgers, wanted.spanMs)
    // A gap this short can still be fetched, and skipping it would make a validator abstain for a while.
    return start === null || decodeLinkRecord(start.base).header.seq < seq + KEPT_MIN ? null : start
  }
  const skipTo = async (start: FetchedStart, peer: PublicKey): Promise<boolean> => {
    // The quickest source may have pruned what another is still fetching.
    const offers = await Promise.all(sources.map((source) => askForOlder(network, source, signal)))
    const [oldest] = offers.filter((each) => each.isFetching).sort((a, b) => a.from - b.from)
    const { isFetching, ...offer } = oldest ?? (offers[sources.indexOf(peer)] as (typeof offers)[number])
    if (ledgers.tip().seq !== seq) return false
    const from = ledgers.older.wanted?.first ?? Math.max(offer.from, seq + 1)
    try {
      await ledgers.skipTo(start, isFetching === false ? undefined : { ...offer, from })
      return true
    } catch (error) {
      if (signal.aborted) return false
      if (error instanceof LedgerStoreError && error.code === 'not-proven') {
        network.report(peer, 'wrong-answer', error.message)
      }
      warn(peer, error)
      return false
    }
  }
  const fetch = new Fetch({ sources: () => sources, log })
  if (await fetch.getAndUse('a later start', ask, skipTo, signal)) {
    const earlier = ledgers.earlier()
    const limit = history === 'full' ? '' : ', as far as `history` covers them'
    const kept =
      earlier.length === 0 ? '' : `. It keeps its ledgers ${describeRanges(earlier)} for \`hp-p2p ledger\`${limit}`
    const fate = ledgers.older.awaited === null ? 'are kept by no peer' : 'are left to the backfill'
    return `the ledgers from ${seq + 1} on ${fate}: the node resumes from ledger ${ledgers.tip().seq}${kept}`
  }
  if (fetch.failure !== null && !signal.aborted) warn(fetch.failure.source, fetch.failure.error)
  return null
}
