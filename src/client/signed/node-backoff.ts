/**
 * Holds a QuorumClient's batches back from one node that has reported an overload, and then sends them in their order.
 * The pause applies to that node alone, so a node that lies about its load slows nothing.
 */
import type { Calls } from '../calls/calls.ts'

/** One batch's place in the order. */
interface Turn {
  /** Sends the batch, now or after the pause. */
  send(): void
  repeatAfter(pauseMs: number): void
}

class NodeBackoff {
  #turns = 0
  /** Null unless a pause is under way. */
  #held: { order: number; submit(): void }[] | null = null

  createTurn(submit: () => void): Turn {
    const batch = { order: this.#turns++, submit }
    return {
      send: () => (this.#held === null ? submit() : void this.#held.push(batch)),
      repeatAfter: (pauseMs) => {
        if (this.#held === null) setTimeout(() => this.#resume(), pauseMs * (0.5 + Math.random()))
        this.#held ??= []
        this.#held.push(batch)
      }
    }
  }

  #resume(): void {
    const held = this.#held ?? []
    this.#held = null
    for (const { submit } of held.sort((a, b) => a.order - b.order)) submit()
  }
}

const BACKOFFS = new WeakMap<Calls, NodeBackoff>()

export function backoffOf(calls: Calls): NodeBackoff {
  const backoff = BACKOFFS.get(calls) ?? new NodeBackoff()
  BACKOFFS.set(calls, backoff)
  return backoff
}
