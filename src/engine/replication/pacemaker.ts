/**
 * Closes ledgers on demand in a quiet network, which is one with a long `roundtime`.
 *
 * Inputs, receipts and trials start their ledgers by themselves. Much else advances only with ledgers, and would crawl
 * if they were 45 s apart: an approval needs one, a joining node needs two to show that it computes the agreed results,
 * and a validator with a damaged ledger abstains for 64. Once a second, a validator therefore checks whether something
 * waits, and proposes if so. The other validators then propose too.
 *
 * Invariants:
 * - It only chooses when this validator proposes. No agreed result depends on it, and `minroundtime` still holds.
 * - It starts at most one ledger a second.
 * - A condition that may last for days, such as a dead validator or an approval without a quorum, causes ledgers only
 *   when it begins or ends. An abstention causes them while it lasts, because ledgers end it.
 * - Observers cost nothing to create, so all of them share a small budget, unless the operator wants them as validators.
 */

import type { ConfigApproval, Ledger, PublicKey } from '../../base/model/index.ts'
import { BRISK_ROUNDTIME_MS, isQuiet } from '../../base/model/pace.ts'
import { TokenBucket } from '../../base/util/rates/token-bucket.ts'
import { isAbstentionCause } from '../../consensus/abstention.ts'
import type { PeerInfo } from '../../network/index.ts'
import type { LedgerListener } from '../api/engine.ts'
import type { CloseTimes } from './close-times.ts'
import type { Chain } from './driver/chain.ts'
import type { ConsensusDriver } from './driver/consensus-driver.ts'

/** Ledgers keep closing for this long after a change. A withdrawn approval counts for up to 10 s of ledger time. */
export const BRISK_MS = 12_000
/** A few nodes can join in a row. Observers that keep coming and going add at most a sixth to the idle ledgers. */
const OBSERVER_CHANGES = { perSecond: 1 / 3600, burst: 16 }
/** A contract that writes in every ledger would otherwise never let the network rest. */
const FOLLOW_UPS_MAX = 3

type Peer = Pick<PeerInfo, 'publicKey' | 'inUnl' | 'connected' | 'isResponsive' | 'nonVotingReasons' | 'seq'>

export interface PacemakerOptions {
  chain: Pick<Chain, 'agreed'>
  driver: Pick<ConsensusDriver, 'inputsWaiting' | 'mayVote' | 'decidingMs'> & { tip: { seq: number } }
  closes: Pick<CloseTimes, 'silenceMs' | 'oldestSynced'>
  network: { peers(): Peer[] }
  approvals: { readonly own: ConfigApproval[] }
  /** The nodes that this node's operator wants as validators. */
  invited(): PublicKey[]
  executor: { readonly hasUnagreedIdleEffect: boolean }
  backlog: { readonly isExecuting: boolean }
  forwarding: { inbox: { readonly hasSeenExpiry: boolean }; forwarder: { noteQuietSecond(): void } }
  signal: AbortSignal
}

export class Pacemaker implements LedgerListener {
  readonly #options: PacemakerOptions
  readonly #observerChanges = new TokenBucket(OBSERVER_CHANGES.perSecond, OBSERVER_CHANGES.burst)
  /** What the last check saw, as text that is only compared. */
  #seen = { validators: '', observers: '' }
  /** By performance.now(). */
  #briskUntilMs = 0
  /** The consecutive ledgers without inputs whose execution has had an effect here. */
  #idleEffects = 0

  constructor(options: PacemakerOptions) {
    this.#options = options
  }

  start(): void {
    const timer = setInterval(() => this.#check(), BRISK_ROUNDTIME_MS)
    this.#options.signal.addEventListener('abort', () => clearInterval(timer))
  }

  /** Call this before the executor hears of the ledger, and settles the execution before it. */
  ledgerClosed({ config }: Pick<Ledger, 'config'>): void {
    this.#idleEffects = this.#options.executor.hasUnagreedIdleEffect ? this.#idleEffects + 1 : 0
    if (config !== null) this.#briskUntilMs = performance.now() + BRISK_MS
  }

  #check(): void {
    const { chain, driver, closes, network, backlog, forwarding } = this.#options
    if (!isQuiet(chain.agreed)) return
    const peers = driver.mayVote ? network.peers().filter(({ connected }) => connected) : []
    if (driver.mayVote && this.#noteChanges(peers)) this.#briskUntilMs = performance.now() + BRISK_MS
    const restMs = Math.max(BRISK_ROUNDTIME_MS / 2, chain.agreed.minRoundtimeMs)
    const isResting = closes.silenceMs >= restMs && driver.decidingMs === null && !backlog.isExecuting
    if (!isResting) return
    forwarding.forwarder.noteQuietSecond()
    if (driver.mayVote && this.#isAwaited(peers)) driver.inputsWaiting()
  }

  /** Returns true if this node's approvals or its peers have changed since the last call. The first call finds a change. */
  #noteChanges(peers: Peer[]): boolean {
    const { approvals, closes, driver } = this.#options
    // While a ledger is being stored, the tip has moved and `closes` has not. No peer has fallen behind by that.
    const oldestSynced = closes.oldestSynced(driver.tip.seq) - 1
    const describe = ({ publicKey, isResponsive, nonVotingReasons, seq }: Peer): string =>
      `${publicKey} ${isResponsive} ${nonVotingReasons} ${(seq ?? 0) >= oldestSynced}`
    const invited = this.#options.invited()
    const describeAll = (areValidators: boolean): string[] =>
      peers
        .filter(({ inUnl, publicKey }) => (areValidators ? inUnl : !inUnl && !invited.includes(publicKey)))
        .map(describe)
        .sort()
    // A future validator needs ledgers to show its results. More of them would only keep a slow one behind.
    const candidates = peers
      .filter(({ publicKey }) => invited.includes(publicKey))
      .map(
        ({ publicKey, nonVotingReasons }) => `${publicKey} ${nonVotingReasons?.filter((each) => each !== 'backlog')}`
      )
      .sort()
    const before = this.#seen
    this.#seen = {
      validators: JSON.stringify([approvals.own, describeAll(true), candidates]),
      observers: describeAll(false).join()
    }
    if (this.#seen.validators !== before.validators) return true
    return this.#seen.observers !== before.observers && this.#observerChanges.take()
  }

  #isAwaited(peers: Peer[]): boolean {
    const { executor, forwarding } = this.#options
    if (performance.now() < this.#briskUntilMs || forwarding.inbox.hasSeenExpiry) return true
    // Only the next ledger agrees on what `onLedger` has done, or a job that gets no ticks (job-clock.ts).
    if (executor.hasUnagreedIdleEffect && this.#idleEffects < FOLLOW_UPS_MAX) return true
    return peers.some(({ inUnl, nonVotingReasons }) => inUnl && nonVotingReasons?.some(isAbstentionCause))
  }
}
