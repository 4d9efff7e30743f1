/**
 * The one rule for whether this node may serve its data as current. It may not while the network can have ledgers that
 * it lacks, and then counts as cut off: it refuses reads, unless they accept stale data. See protocols/users.md, "A node
 * that is cut off".
 *
 * - The age of the last ledger alone proves nothing, because an idle network closes one only every round.
 * - A healthy node is often a ledger behind its peers. So it is measured by what they had when they connected, which it
 *   reaches once and for all.
 * - While a quorum confirms this node's ledgers, no other peer's claim can make it refuse reads.
 * - No honest peer had a ledger before that ledger's time. So a stored ledger from after a claim disproves the claim.
 */

import type { PublicKey } from '../../base/model/index.ts'
import { forcesAbstention, isAbstentionCause } from '../../consensus/abstention.ts'
import type { NonVotingReason } from '../../network/index.ts'
import type { CutOff } from '../../users/reads/types.ts'
import { type NodeView, quorumNeeded, validatorsPresent } from '../node-view.ts'
import { reachesQuorum, type TopologyView } from '../resilience/topology.ts'
import { LOST_VOTES } from './absentees.ts'
import { isHeldByValidators } from './after-restore.ts'
import { findStandstill } from './standstill.ts'

/** A node that fetches ledgers has missed some time if its last one is older than a round and this margin. */
const MARGIN_MS = 10_000
/** Each read asks, so a verdict is kept for this long. */
const KEPT_MS = 100

type View = Parameters<typeof findStandstill>[0] & TopologyView & Pick<NodeView, 'ledgers'>

/** Each validator's first claim to a ledger that this node lacks. It outlasts the connection, which a liar can renew. */
type Claims = Map<PublicKey, { seq: number; sinceMs: number }>

/** True until this node has stored the ledgers that closed while it was stopped or out of touch. */
function lacksEarlierLedgers(node: View, claims: Claims): boolean {
  const { network, ledgers, engine } = node
  const { seq } = ledgers.tip()
  const isAhead = (peer: PublicKey): boolean => (network.peer(peer).helloSeq ?? 0) > seq
  const isOnThisChain = (peer: PublicKey): boolean => !engine.status.isForeign(peer)
  const validators = engine.status.connectedValidators.filter(isOnThisChain)
  if (validators.length === 0) {
    if (engine.status.isValidator && quorumNeeded(node) === 1) return false
    // Only observers connect this node to the validators, and one of them may be a stranger that lies.
    const observers = network.connected().filter(isOnThisChain)
    return observers.length > 0 && observers.every(isAhead)
  }
  const ahead = validators.filter(isAhead)
  const reached = validators.length - ahead.length
  if (ahead.length === 0 || reached + (engine.status.isValidator ? 1 : 0) >= quorumNeeded(node)) return false
  // This machine's clock may be slow, so times alone do not outweigh the claims of all validators.
  if (reached === 0) return true
  const { timeMs } = ledgers.tipLink().header
  for (const peer of ahead) {
    const { helloSeq = 0, connectedSince } = network.peer(peer)
    if ((claims.get(peer)?.seq ?? 0) <= seq) claims.set(peer, { seq: helloSeq, sinceMs: connectedSince ?? timeMs })
  }
  return ahead.some((peer) => timeMs <= (claims.get(peer)?.sinceMs ?? timeMs))
}

/** True while the network waits for its operators after a restore, so that some node may yet bring a newer backup. */
export function awaitsNewerBackups(node: View): boolean {
  const { network, engine, chain } = node
  const { length } = chain.agreed.unl
  const quorum = quorumNeeded(node)
  const isWaiting = (reason: NonVotingReason): boolean =>
    isAbstentionCause(reason)
      ? LOST_VOTES.includes(reason) && forcesAbstention(reason, length, quorum)
      : reason === 'awaits-observers'
  const reports = engine.status.connectedValidators.map((peer) => network.peer(peer).nonVotingReasons ?? [])
  if (engine.status.isValidator) reports.push(engine.status.nonVotingReasons)
  return reports.filter((reasons) => reasons.some(isWaiting)).length > length - quorum
}

/** Returns why the node counts as cut off, or null. */
function explainCutOff(node: View, claims: Claims, ledgerAgeMs: number): string | null {
  const { chain, engine } = node
  if (engine.status.isAbandoned) return 'this node is on a branch that its network has abandoned'
  if (isHeldByValidators(node)) return 'the validators were restored, and have yet to admit this node again'
  const hasPaused = engine.status.isCatchingUp && ledgerAgeMs > chain.agreed.roundtimeMs + MARGIN_MS
  if (hasPaused || lacksEarlierLedgers(node, claims))
    return 'this node is still fetching the ledgers that it has missed'
  // The count spares most reads the map of the network.
  if (validatorsPresent(node) < quorumNeeded(node) && !reachesQuorum(node))
    return 'this node is in touch with fewer validators than a ledger needs'
  if (awaitsNewerBackups(node)) return 'the network waits after a restore, and another node may have later ledgers'
  // No ledger closes elsewhere without the only validator, so its data stays current while it cannot write.
  const isOnlyValidator = chain.agreed.unl.every((key) => key === node.publicKey)
  return !isOnlyValidator && findStandstill(node) !== null ? 'no ledger closes at this node' : null
}

export class CutOffWatch {
  readonly #node: View
  readonly #claims: Claims = new Map()
  #kept: { verdict: CutOff | null; untilMs: number } | null = null

  constructor(node: View) {
    this.#node = node
  }

  /** Returns null while the node follows its network. */
  readonly find = (): CutOff | null => {
    const nowMs = performance.now()
    if (this.#kept === null || nowMs >= this.#kept.untilMs)
      this.#kept = { verdict: this.#judge(), untilMs: nowMs + KEPT_MS }
    return this.#kept.verdict
  }

  ledgerClosed(): void {
    this.#kept = null
  }

  #judge(): CutOff | null {
    const { engine, clock = Date } = this.#node
    const { seq, timeMs } = engine.status.tip
    // The genesis has no time, and a ledger's time may be ahead of this machine's clock.
    const ageMs = Math.round(Math.max(engine.status.silenceMs, seq === 0 ? 0 : clock.now() - timeMs))
    const reason = explainCutOff(this.#node, this.#claims, ageMs)
    return reason === null ? null : { seq, ageMs, reason }
  }
}
