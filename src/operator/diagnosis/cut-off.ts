/**
 * Decides whether this node is cut off, so that the network may have ledgers of which it knows nothing. Such a node
 * refuses reads, unless they accept stale data. See protocols/users.md, "A node that is cut off".
 *
 * The age of the last ledger alone proves nothing, because an idle network closes one only every round. The evidence is
 * that of the sync state in `status`.
 */

import type { CutOff } from '../../users/reads/types.ts'
import { quorumNeeded, validatorsPresent } from '../node-view.ts'
import { reachesQuorum, type TopologyView } from '../resilience/topology.ts'
import { findStandstill } from './standstill.ts'

/** A node that fetches ledgers has missed some time only if its last one is older than a round and this margin. */
const MARGIN_MS = 10_000
/** Each read asks, so a verdict is kept for this long. */
const KEPT_MS = 100

/** What a node knows about its contact with the network. */
export interface Contact {
  isForked: boolean
  isFetching: boolean
  isStandstill: boolean
  isOnlyValidator: boolean
  reachesQuorum: boolean
  ledgerAgeMs: number
  roundtimeMs: number
}

/** Returns why the node counts as cut off, or null. */
export function explainCutOff(contact: Contact): string | null {
  if (contact.isForked) return 'this node is on a branch that its network has abandoned'
  if (contact.isFetching && contact.ledgerAgeMs > contact.roundtimeMs + MARGIN_MS)
    return 'this node is still fetching the ledgers that it has missed'
  if (!contact.reachesQuorum) return 'this node is in touch with fewer validators than a ledger needs'
  // No ledger closes elsewhere without the only validator, so its data stays current while it cannot write.
  return contact.isStandstill && !contact.isOnlyValidator ? 'no ledger closes at this node' : null
}

type View = Parameters<typeof findStandstill>[0] & TopologyView

export class CutOffWatch {
  readonly #node: View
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

  /** The count spares most reads the profiling run. */
  #reachesQuorum(): boolean {
    return validatorsPresent(this.#node) >= quorumNeeded(this.#node) || reachesQuorum(this.#node)
  }

  #judge(): CutOff | null {
    const { chain, engine, clock = Date } = this.#node
    const { seq, timeMs } = engine.status.tip
    // The genesis has no time, and a ledger's time may be ahead of this machine's clock.
    const ageMs = Math.round(Math.max(engine.status.silenceMs, seq === 0 ? 0 : clock.now() - timeMs))
    const reason = explainCutOff({
      isForked: engine.status.isAbandoned,
      isFetching: engine.status.isCatchingUp,
      isStandstill: findStandstill(this.#node) !== null,
      isOnlyValidator: chain.agreed.unl.every((key) => key === this.#node.publicKey),
      reachesQuorum: this.#reachesQuorum(),
      ledgerAgeMs: ageMs,
      roundtimeMs: chain.agreed.roundtimeMs
    })
    return reason === null ? null : { seq, ageMs, reason }
  }
}
