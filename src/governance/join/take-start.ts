/**
 * The step of `hp-p2p join` that fetches the new node's starting point: a recent ledger (the base), with the certified
 * config changes that lead to it from the genesis. The ledger store verifies them before it accepts them.
 */

import type { Logger } from 'pino'
import type { PublicKey } from '../../base/model/index.ts'
import { NodeError } from '../../base/util/node-error.ts'
import { type FetchedStart, fetchStart, type Wanted } from '../../engine/peers/start-records.ts'
import { Fetch } from '../../network/fetch/fetch.ts'
import type { Turn } from '../../network/fetch/race.ts'
import type { Network } from '../../network/index.ts'
import { decodeLinkRecord, KEPT_MIN, type LedgerStore, LedgerStoreError } from '../../storage/ledger/index.ts'

export interface TakeStartOptions extends Wanted {
  network: Network
  /** The peer that the operator named. */
  peer: PublicKey
  log: Logger
  signal: AbortSignal
}

/**
 * Initialises an empty store with a verified starting point. If the named peer is slow, another peer's answer may be
 * used, unless it offers less history than is wanted. Returns null if the node starts from the genesis.
 *
 * @throws NodeError or LedgerStoreError
 */
export async function takeStart(store: LedgerStore, options: TakeStartOptions): Promise<FetchedStart | null> {
  const { network, peer, ledgers, spanMs, log, signal } = options
  let taken: FetchedStart | null = null
  const ask = async (turn: Turn): Promise<{ start: FetchedStart | null } | null> => {
    const start = await fetchStart(network, turn, ledgers, spanMs)
    if (turn.source === peer) return { start }
    // The margin allows for ledgers that have closed since the named peer's last status.
    const latest = (network.peer(peer).seq ?? 0) - ledgers + KEPT_MIN
    if (start === null) return latest <= KEPT_MIN ? { start } : null
    return decodeLinkRecord(start.base).header.seq <= latest ? { start } : null
  }
  const use = async ({ start }: { start: FetchedStart | null }, source: PublicKey): Promise<boolean> => {
    try {
      if (start !== null) await store.startFrom(start)
      taken = start
      return true
    } catch (error) {
      if (source !== peer && error instanceof LedgerStoreError && error.code === 'not-proven') return false
      throw error
    }
  }
  const fetch = new Fetch({ sources: () => [peer, ...network.connected()], log })
  if (await fetch.getAndUse('the start', ask, use, signal)) return taken
  signal.throwIfAborted()
  throw fetch.failure?.error ?? new NodeError('the node did not hand over its ledgers: try again')
}
