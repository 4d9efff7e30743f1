/** Remembers when links to validators were lost, so that what was heard before that is not taken for news. */

import type { PublicKey } from '../../base/model/index.ts'
import { BoundedMap } from '../../base/util/collections/index.ts'
import type { Context } from '../context.ts'
import type { Peers } from './peers.ts'

export class Losses {
  /** By `performance.now`. */
  readonly #lostMs: BoundedMap<PublicKey, number>
  /** A node that has just started knows nothing of the links before. */
  #lastMs = performance.now()

  constructor({ peers, members, limits }: Context & { peers: Peers }) {
    this.#lostMs = new BoundedMap(limits.maxKnownPeers)
    peers.events.on('disconnect', ({ publicKey }) => {
      if (!members.isValidator(publicKey)) return
      this.#lastMs = performance.now()
      this.#lostMs.set(publicKey, this.#lastMs)
    })
  }

  /** The time since this validator's link ended, which is infinite if it had none. By default, that of the last link. */
  ageMs(validator?: PublicKey): number {
    const atMs = validator === undefined ? this.#lastMs : this.#lostMs.get(validator)
    return performance.now() - (atMs ?? Number.NEGATIVE_INFINITY)
  }
}
