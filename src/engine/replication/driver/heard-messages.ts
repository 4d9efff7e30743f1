/**
 * Remembers which consensus messages `GossipIntake` has already accepted, so that it need not verify duplicates, and
 * limits how often the same message is relayed again.
 */

import type { Signed } from '../../../base/codec/index.ts'
import { BoundedMap } from '../../../base/util/collections/index.ts'

/** Limits the messages remembered per seq. The nearby rounds of all validators together need fewer. */
const HEARD_MAX = 8192
/** The shortest interval at which the same message is relayed. */
const RELAY_EVERY_MS = 500

interface Heard {
  /** Null if the name alone identifies the message. */
  signed: Signed | null
  relayedMs: number
}

/**
 * Accepted messages by ledger number and name. A name is a string such as `prevote 0 <validator>`, which the caller
 * chooses.
 */
export class HeardMessages {
  readonly #messages = new Map<number, Map<string, Heard>>()

  has(seq: number, name: string): boolean {
    return this.#messages.get(seq)?.has(name) === true
  }

  get(seq: number, name: string): Signed | null {
    return this.#messages.get(seq)?.get(name)?.signed ?? null
  }

  isSame(seq: number, name: string, signature: Uint8Array): boolean {
    const known = this.get(seq, name)?.signature
    return known != null && Buffer.compare(known, signature) === 0
  }

  add(seq: number, name: string, signed: Signed | null): void {
    const messages = this.#messages.get(seq) ?? new BoundedMap<string, Heard>(HEARD_MAX)
    this.#messages.set(seq, messages.set(name, { signed, relayedMs: performance.now() }))
  }

  /** Whether the message may be relayed again. */
  isDue(seq: number, name: string): boolean {
    const heard = this.#messages.get(seq)?.get(name)
    return heard === undefined || performance.now() - heard.relayedMs >= RELAY_EVERY_MS
  }

  noteRelayed(seq: number, name: string): void {
    const heard = this.#messages.get(seq)?.get(name)
    if (heard === undefined) this.add(seq, name, null)
    else heard.relayedMs = performance.now()
  }

  forgetUntil(seq: number): void {
    for (const of of this.#messages.keys()) if (of <= seq) this.#messages.delete(of)
  }
}
