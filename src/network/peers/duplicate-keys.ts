/**
 * Detects two running nodes that use the same key, usually because a directory was copied. Each run of a node sends a
 * random instance id in its hello. After a restart the old id never appears again, so a sequence such as A, B, A, B
 * shows that both instances are alive.
 */

import type { PublicKey } from '../../base/model/index.ts'
import { BoundedMap } from '../../base/util/collections/index.ts'

/** The code for a duplicate key in the reply to a hello. A reply that accepts the peer can carry it too. */
export const DUPLICATE_KEY = 'twin'
/** The remedy for the operators of both nodes, and of their peers. */
export const DUPLICATE_KEY_ADVICE =
  'if a directory was copied, stop the copy, and give it a key of its own with `hp-p2p rekey <dir> --force`; if the key was stolen, see "A new key" in docs/recovery.md'

/** Instances of one key that are remembered. */
const INSTANCES_MAX = 4
/** A late hello of a stopped node can look like one return. */
const RETURNS = 2
/** Without a further return for this long, one of the two is assumed to have stopped. */
const FORGET_MS = 600_000

interface Met {
  /** The most recent instance is last. */
  instances: string[]
  returns: number
  untilMs: number
}

export class DuplicateKeys {
  readonly #now: () => number
  readonly #met: BoundedMap<PublicKey, Met>

  constructor(max: number, now: () => number = () => performance.now()) {
    this.#now = now
    this.#met = new BoundedMap(max)
  }

  /** Records an accepted hello. Returns true if this hello reveals the key as a duplicate. */
  meet(key: PublicKey, instance: string): boolean {
    const wasKnown = this.isDuplicate(key)
    const met = this.#met.get(key) ?? { instances: [], returns: 0, untilMs: 0 }
    if (!wasKnown && met.returns >= RETURNS) met.returns = 0
    const isReturn = met.instances.includes(instance) && met.instances.at(-1) !== instance
    met.instances = [...met.instances.filter((each) => each !== instance), instance].slice(-INSTANCES_MAX)
    if (isReturn) {
      met.returns += 1
      met.untilMs = this.#now() + FORGET_MS
    }
    this.#met.set(key, met)
    return !wasKnown && this.isDuplicate(key)
  }

  /** A second instance was refused, which shows that the key is still a duplicate. */
  refuse(key: PublicKey): void {
    const met = this.#met.get(key)
    if (met !== undefined) met.untilMs = this.#now() + FORGET_MS
  }

  /** A peer reports that our own key is a duplicate. Returns true if that is new. */
  told(key: PublicKey): boolean {
    const isNews = !this.isDuplicate(key)
    this.#met.set(key, { instances: [], returns: RETURNS, untilMs: this.#now() + FORGET_MS })
    return isNews
  }

  isDuplicate(key: PublicKey): boolean {
    const met = this.#met.get(key)
    return met !== undefined && met.returns >= RETURNS && this.#now() < met.untilMs
  }

  list(): PublicKey[] {
    return [...this.#met.keys()].filter((key) => this.isDuplicate(key))
  }
}
