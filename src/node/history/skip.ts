import type { Logger } from 'pino'
import type { PublicKey } from '../../consensus/types.js'
import { decodeLinkRecord, KEPT_MIN, type LedgerStore, LedgerStoreError } from '../../ledger/index.js'
import type { Network } from '../../network/index.js'
import type { Chain } from '../consensus/chain.js'
import { fetchStart } from '../join/start-records.js'

/** This count asks for all ledgers that the peer has. */
const ALL_LEDGERS = 2 ** 32 - 1

/** An archive looks this long for the next ledger before it drops its history, which may be the last copy. */
export const ARCHIVE_PATIENCE_MS = 60_000

export interface SkipOptions {
  network: Network
  ledgers: LedgerStore
  /** Ledgers that this node keeps. */
  history: 'full' | number
  chain: Chain
  log: Logger
  signal: AbortSignal
}

/**
 * Restarts the store from a later ledger that a peer proves, because no peer keeps the next ledger.
 * All validators are asked, but only one observer, because each peer can stall.
 *
 * @returns what has happened, for the operator; null when nothing has
 */
export async function skipLostLedgers(peers: readonly PublicKey[], options: SkipOptions): Promise<string | null> {
  const { ledgers, chain, signal } = options
  const isMember = (peer: PublicKey): boolean => chain.isValidator(peer)
  const { seq } = ledgers.tip()
  const others = peers.filter((peer) => !isMember(peer))
  const one = others[Math.floor(Math.random() * others.length)]
  for (const peer of [...peers.filter(isMember), ...(one === undefined ? [] : [one])]) {
    if (signal.aborted || ledgers.tip().seq !== seq) return null
    if (await skipTo(peer, seq, options)) {
      return `the ledgers from ${seq + 1} on are kept by no peer: the node goes on from ledger ${ledgers.tip().seq}`
    }
  }
  return null
}

/** @returns whether the store now begins at a later ledger */
async function skipTo(peer: PublicKey, seq: number, options: SkipOptions): Promise<boolean> {
  const { network, ledgers, history, log, signal } = options
  try {
    const start = await fetchStart(network, peer, history === 'full' ? ALL_LEDGERS : history, signal)
    if (start === null || signal.aborted || ledgers.tip().seq !== seq) return false
    // A gap this short can still be fetched, and skipping it would silence a validator for a while.
    if (decodeLinkRecord(start.base).header.seq < seq + KEPT_MIN) return false
    await ledgers.skipTo(start)
    return true
  } catch (error) {
    if (signal.aborted) return false
    if (error instanceof LedgerStoreError && error.code === 'not-proven') {
      network.report(peer, 'wrong-answer', error.message)
    }
    log.warn(`ledgers are missing here and peer ${peer} does not show where to go on: ${(error as Error).message}`)
    return false
  }
}
