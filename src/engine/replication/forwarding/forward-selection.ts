/**
 * Packs forwards into one proposal without exceeding the limits that other validators enforce on it (`checkForwards`).
 * The inbox offers forwards in its order, and one that does not fit is left for a later proposal.
 */

import { PROPOSAL_LIMITS } from '../../../base/codec/index.ts'
import type { PublicKey } from '../../../base/model/index.ts'
import { type Forward, isInTime } from '../driver/forward-book.ts'

/** The capacity that a proposal has left for forwards. */
export interface ForwardRoom {
  bytes: number
  inputs: number
}

/** Content bytes and inputs of forwards. */
export function sizeOf(forwards: readonly Forward[]): ForwardRoom {
  return {
    bytes: forwards.reduce((sum, { bytes }) => sum + bytes, 0),
    inputs: forwards.reduce((sum, { inputs }) => sum + inputs.length, 0)
  }
}

export class ForwardSelection {
  readonly forwards: Forward[] = []
  readonly #seq: number
  readonly #users = new Set<PublicKey>()
  #entries = 0
  #bytes: number
  #inputs: number

  constructor(seq: number, { bytes, inputs }: ForwardRoom) {
    this.#seq = seq
    this.#bytes = bytes
    this.#inputs = inputs
  }

  add(forward: Forward): void {
    const { bytes, inputs, users } = forward
    if (!isInTime(forward, this.#seq) || this.forwards.length >= PROPOSAL_LIMITS.forwards) return
    if (bytes > this.#bytes || inputs.length > this.#inputs) return
    const fresh = users.filter(({ key }) => !this.#users.has(key))
    if (this.#users.size + fresh.length > PROPOSAL_LIMITS.users) return
    if (this.#entries + users.length > PROPOSAL_LIMITS.forwardUserEntries) return
    for (const { key } of fresh) this.#users.add(key)
    this.#entries += users.length
    this.#bytes -= bytes
    this.#inputs -= inputs.length
    this.forwards.push(forward)
  }
}
