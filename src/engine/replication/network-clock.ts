/**
 * The time by which a node serves its users. Ledgers judge a request's expiry by the median of the validators' clocks,
 * so a node that used a wrong clock of its own would sign requests that no ledger takes, and refuse those that are valid.
 *
 * This clock is the machine's, unless the same median over a quorum of validators is far from it. Fewer than half of a
 * quorum are faulty, so that median lies between two honest clocks.
 *
 * Nothing that a validator signs as its own time may use it: proposals, proofs of the time, and the time that it tells its
 * peers. Validators would otherwise repeat each other's clocks, and one wrong clock would count several times.
 * Whether a request has run depends only on ledgers, so a wrong estimate can fail a request, but never run it twice.
 */

import type { ConsensusConfig, PublicKey } from '../../base/model/index.ts'
import { quorumOf } from '../../consensus/quorum.ts'
import type { Clock } from '../api/data.ts'
import { TOLERATED_OFFSET_MS } from '../api/data.ts'

/** Each request asks for the time. */
const KEPT_MS = 250

interface PeerClocks {
  peer(key: PublicKey): { clockOffsetMs: number | null }
}

export class NetworkClock implements Clock {
  private readonly chain: { readonly agreed: Pick<ConsensusConfig, 'unl' | 'threshold'> }
  private readonly self: PublicKey
  #peers: PeerClocks | null = null
  #offsetMs: number | null = null
  #keptUntilMs = 0

  constructor(chain: { readonly agreed: Pick<ConsensusConfig, 'unl' | 'threshold'> }, self: PublicKey) {
    this.chain = chain
    this.self = self
  }

  connect(peers: PeerClocks): void {
    this.#peers = peers
  }

  now(): number {
    return Date.now() + (this.correctionMs ?? 0)
  }

  /** What is added to the machine's clock, or null while no quorum is connected to compare it with. */
  get correctionMs(): number | null {
    const { offsetMs } = this
    return offsetMs === null || Math.abs(offsetMs) > TOLERATED_OFFSET_MS ? offsetMs : 0
  }

  /** The validators' time minus the machine's, however small. Null while no quorum is connected. */
  get offsetMs(): number | null {
    const nowMs = performance.now()
    if (nowMs >= this.#keptUntilMs) {
      this.#offsetMs = this.#measure()
      this.#keptUntilMs = nowMs + KEPT_MS
    }
    return this.#offsetMs
  }

  #measure(): number | null {
    const { unl, threshold } = this.chain.agreed
    const offsets = unl.flatMap((key) => (key === this.self ? 0 : (this.#peers?.peer(key).clockOffsetMs ?? [])))
    if (offsets.length < quorumOf(unl.length, threshold)) return null
    return offsets.sort((a, b) => a - b)[Math.floor((offsets.length - 1) / 2)] ?? 0
  }
}
