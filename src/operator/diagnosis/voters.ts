/**
 * Estimates whether a node votes, or would vote if it were a validator, and if not, why. The evidence is what this node
 * sees: the connection, the reasons for not voting that the peer reports, its last ledger, and its recent consensus
 * messages. quorum-guard.ts uses the result to refuse dangerous changes of the validator list (UNL), and absentees.ts
 * to explain an outage. Consensus itself never uses it.
 */

import type { PublicKey } from '../../base/model/index.ts'
import { WIRE, wireOf } from '../../base/model/wire.ts'
import { forcesAbstention, isAbstentionCause } from '../../consensus/abstention.ts'
import type { NonVotingReason, PeerInfo } from '../../network/index.ts'
import { OLD_RELEASE } from '../../network/index.ts'
import type { NodeView } from '../node-view.ts'

/** Validators resend their messages until the ledger closes: every second, or every four in a large network. */
export const HEARD_MS = 5000
/** By this time after connecting, a peer has reported which validators it cannot reach. */
const REACH_REPORTED_MS = 10_000

/**
 * Why a node does not vote. Five of the causes need a definition:
 * - `unreachable`: it is not connected to this node, but most other validators reach it. Otherwise it is `down`.
 * - `frozen`: it is connected, but has stopped answering.
 * - `cut-off`: it is connected to this node, but reaches too few of the others for a quorum.
 * - `unheard`: it is connected and in sync, but sends no consensus messages.
 * - `shut-out`: it is closed, and does not admit this node.
 */
export type Obstacle =
  | { cause: 'down' | 'unreachable' | 'banned' | 'frozen' | 'cut-off' | 'unheard' | 'shut-out' }
  | { cause: 'refused'; by: 'us' | 'peer'; isOverRecovery: boolean }
  | { cause: 'too-old' }
  | { cause: 'lagging'; seq: number | null; tip: number }
  | { cause: 'self-reported'; reason: NonVotingReason }

export interface UnlSize {
  validators: number
  quorum: number
}

export type VotersView = Pick<NodeView, 'chain' | 'engine' | 'network' | 'publicKey' | 'approvals' | 'guests'>

/** A snapshot of the peers. It caches what it reads, so each evaluation needs a new instance. */
export class Voters {
  readonly #node: VotersView
  readonly #isStalled: boolean
  readonly #peers = new Map<PublicKey, PeerInfo>()
  #answeringPeers: PeerInfo[] | undefined

  /** @param isStalled true if no ledger closes, in which case every working validator keeps resending its messages */
  constructor(node: VotersView, isStalled = false) {
    this.#node = node
    this.#isStalled = isStalled
  }

  /** Returns why the node would not vote in a UNL of this size, or null if it probably would. */
  findObstacle(key: PublicKey, size: UnlSize): Obstacle | null {
    if (key === this.#node.publicKey) return findNonVotingReason(this.#node.engine.status.nonVotingReasons, size)
    const peer = this.peer(key)
    if (!peer.connected) return this.#votesThroughOthers(key) ? null : this.#explainAbsence(peer)
    if (!peer.isResponsive) return { cause: 'frozen' }
    const reported = findNonVotingReason(peer.nonVotingReasons ?? [], size)
    if (reported !== null) return reported
    if (this.#isStalled && this.#isCutOff(peer, size)) return { cause: 'cut-off' }
    const tip = this.#node.engine.status.tip.seq
    if (this.#hasJustReturned(peer)) return { cause: 'lagging', seq: peer.seq, tip }
    // A message about a recent ledger is newer than any status.
    if (this.#isHeard(peer)) return null
    if (peer.seq === null || peer.seq < this.#node.engine.status.oldestSyncedSeq)
      return { cause: 'lagging', seq: peer.seq, tip }
    return this.#shouldBeHeard(peer) ? { cause: 'unheard' } : null
  }

  /** Returns null for a validator that only others reach, and of which nothing has been heard. */
  votes(key: PublicKey, size: UnlSize): boolean | null {
    if (this.findObstacle(key, size) === null) return true
    return key !== this.#node.publicKey && this.isReachedByOthers(key) ? null : false
  }

  /** True for a validator that is not connected to this node, while another one still reports a link to it. */
  isReachedByOthers(key: PublicKey): boolean {
    const { connected, inUnl } = this.peer(key)
    // If it has just stopped, the others have yet to say so.
    if (connected || !inUnl || this.#node.network.sinceLossMs(key) < REACH_REPORTED_MS) return false
    return this.#witnesses().some(({ unreached }) => !unreached.includes(key))
  }

  /** Other validators forward its proposals, and so its votes. */
  #votesThroughOthers(key: PublicKey): boolean {
    const { approvals, network } = this.#node
    if (this.#isStalled || !this.isReachedByOthers(key)) return false
    return approvals.hasHeard(key, Math.min(this.#windowMs, network.sinceLossMs(key)))
  }

  #witnesses(): PeerInfo[] {
    return this.#answering().filter((peer) => connectedMs(peer) > REACH_REPORTED_MS)
  }

  #explainAbsence({ publicKey, bannedUntil, lastWireVersion: wireVersion, refusal }: PeerInfo): Obstacle {
    const { agreed } = this.#node.chain
    if (bannedUntil !== null) return { cause: 'banned' }
    if (refusal?.code === 'recovery') return { cause: 'refused', by: refusal.by, isOverRecovery: true }
    if (refusal?.code === 'restricted' && refusal.by === 'peer') return { cause: 'shut-out' }
    const needed = Math.max(WIRE.oldestPeer, wireOf(agreed))
    if (wireVersion !== null && wireVersion < needed) return { cause: 'too-old' }
    if (refusal?.code === OLD_RELEASE && refusal.by === 'us') return { cause: 'too-old' }
    if (refusal !== undefined) return { cause: 'refused', by: refusal.by, isOverRecovery: false }
    if (!agreed.unl.includes(publicKey) || !this.isReachedByOthers(publicKey)) return { cause: 'down' }
    const witnesses = this.#witnesses()
    const reaching = witnesses.filter(({ unreached }) => !unreached.includes(publicKey))
    return { cause: 2 * reaching.length > witnesses.length ? 'unreachable' : 'down' }
  }

  /** True if the validator lacks a quorum only because it does not reach validators that are up. */
  #isCutOff({ unreached }: PeerInfo, { quorum }: UnlSize): boolean {
    const up = this.#answering()
    const self = this.#node.engine.status.isValidator ? 1 : 0
    const reached = up.filter(({ publicKey }) => !unreached.includes(publicKey))
    return up.length + self >= quorum && reached.length + self < quorum
  }

  /** The other validators that are connected and answer. */
  #answering(): PeerInfo[] {
    this.#answeringPeers ??= this.#node.chain.agreed.unl
      .filter((key) => key !== this.#node.publicKey)
      .map((key) => this.peer(key))
      .filter(({ isResponsive }) => isResponsive)
    return this.#answeringPeers
  }

  /**
   * The time within which a voting validator must have sent a message. It spans the last ledger, however long that
   * took.
   */
  get #windowMs(): number {
    const { engine } = this.#node
    return this.#isStalled ? HEARD_MS : HEARD_MS + engine.status.silenceMs + (engine.status.lastLedgerMs ?? 0)
  }

  /** A validator that has missed ledgers learns that only from this node's hello, so its own could not report it. */
  #hasJustReturned(peer: PeerInfo): boolean {
    const { engine, approvals } = this.#node
    const ms = connectedMs(peer)
    const hasMissed = peer.inUnl && (peer.seq ?? 0) < engine.status.tip.seq
    return hasMissed && ms < HEARD_MS && !approvals.hasHeard(peer.publicKey, ms)
  }

  /** Messages from before the connection do not count, because the peer may have restarted without its journal. */
  #isHeard(peer: PeerInfo): boolean {
    const { publicKey, inUnl } = peer
    const { engine, approvals } = this.#node
    const ms = Math.min(this.#windowMs, connectedMs(peer))
    // The driver knows only of the current ledger, which may have just begun.
    return inUnl && (approvals.hasHeard(publicKey, ms) || engine.status.heardWithin(ms).includes(publicKey))
  }

  /**
   * True if the peer's silence is suspicious. A validator that reports no problem is believed until it has missed a
   * ledger.
   */
  #shouldBeHeard(peer: PeerInfo): boolean {
    if (!peer.inUnl || this.#node.guests.holders.has(peer.publicKey)) return false
    const { engine } = this.#node
    // The messages of a slow validator come too late to be heard, but a ledger that needs them waits.
    const hasMissed =
      this.#isStalled || (engine.status.lastLedgerMs !== null && !engine.status.slowValidators.includes(peer.publicKey))
    return hasMissed && connectedMs(peer) > this.#windowMs
  }

  peer(key: PublicKey): PeerInfo {
    const peer = this.#peers.get(key) ?? this.#node.network.peer(key)
    this.#peers.set(key, peer)
    return peer
  }
}

function connectedMs({ connectedSince }: PeerInfo): number {
  return connectedSince === null ? 0 : Date.now() - connectedSince
}

function findNonVotingReason(
  nonVotingReasons: readonly NonVotingReason[],
  { validators, quorum }: UnlSize
): Obstacle | null {
  // A validator that awaits observers still votes, and only holds back its proposals.
  const reason = nonVotingReasons.find((name) =>
    isAbstentionCause(name) ? forcesAbstention(name, validators, quorum) : name !== 'awaits-observers'
  )
  return reason === undefined ? null : { cause: 'self-reported', reason }
}
