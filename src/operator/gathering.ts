/**
 * Makes the validators that an operator has approved enter in the same ledger. Each addition may raise the quorum, so
 * after the first, the others would need the approval of the new validator too. A lone founder thus adds three at once.
 *
 * This only delays approvals that the operator has given, so every change still needs a quorum of the validators in
 * force. The delay is bounded: a node that never gets ready is left behind, and later needs the larger quorum.
 */

import type { ConfigApproval, PublicKey } from '../base/model/index.ts'
import { abbreviate } from '../base/util/format.ts'
import { isReadyToVote } from './quorum-guard.ts'
import type { TopologyView } from './resilience/topology.ts'

/** A ready node waits this long for the others, or as long as it took itself, because they copy the same state. */
export const GATHER_MS = 30_000

export class Gathering {
  readonly #node: TopologyView
  /** When each candidate was first seen connected, and until when it waits once it has been ready. By performance.now(). */
  readonly #seen = new Map<PublicKey, { connectedMs: number; untilMs?: number }>()

  constructor(node: TopologyView) {
    this.#node = node
  }

  /** Returns why an approval waits for other candidates, or null. */
  check(approval: ConfigApproval): string | null {
    const { additions } = this.#node.approvals
    for (const key of this.#seen.keys()) if (!additions.includes(key)) this.#seen.delete(key)
    if (approval.kind !== 'add-validator' || !additions.includes(approval.key)) return null
    const nowMs = performance.now()
    const late = additions.filter((key) => !this.#observe(key, nowMs))
    const untilMs = Math.max(...[...this.#seen.values()].map((seen) => seen.untilMs ?? 0))
    if (late.length === 0 || late.includes(approval.key) || nowMs >= untilMs) return null
    const names = late.map((key) => abbreviate(key)).join(', ')
    return `it gives ${names} another ${Math.ceil((untilMs - nowMs) / 1000)} s to get ready, and to be added in the same ledger`
  }

  /** Returns whether the candidate is ready. Only its first readiness counts, so it cannot prolong the wait at will. */
  #observe(key: PublicKey, nowMs: number): boolean {
    if (!this.#node.network.peer(key).connected) {
      // A node does not catch up while it is away, and days may pass between its `join` and its first start.
      if (this.#seen.get(key)?.untilMs === undefined) this.#seen.delete(key)
      return false
    }
    const seen = this.#seen.getOrInsertComputed(key, () => ({ connectedMs: nowMs }))
    const isReady = isReadyToVote(this.#node, key)
    if (isReady) seen.untilMs ??= nowMs + Math.max(GATHER_MS, nowMs - seen.connectedMs)
    return isReady
  }
}
