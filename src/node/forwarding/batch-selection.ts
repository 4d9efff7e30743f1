import { PROPOSAL_LIMITS } from '../../codec/index.js'
import type { PublicKey } from '../../model/index.js'
import { type ForwardedBatch, isInTime } from '../driver/batches.js'

/** The capacity that a proposal has left for forwarded batches. */
export interface ForwardRoom {
  bytes: number
  inputs: number
}

/** Content bytes and inputs of batches. */
export function sizeOf(batches: readonly ForwardedBatch[]): ForwardRoom {
  return {
    bytes: batches.reduce((sum, { bytes }) => sum + bytes, 0),
    inputs: batches.reduce((sum, { inputs }) => sum + inputs.length, 0)
  }
}

/** Batches chosen for one proposal, within what a proposal may hold. */
export class BatchSelection {
  readonly batches: ForwardedBatch[] = []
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

  add(batch: ForwardedBatch): void {
    const { bytes, inputs, users } = batch
    if (!isInTime(batch, this.#seq) || this.batches.length >= PROPOSAL_LIMITS.forwards) return
    if (bytes > this.#bytes || inputs.length > this.#inputs) return
    const fresh = users.filter(({ key }) => !this.#users.has(key))
    if (this.#users.size + fresh.length > PROPOSAL_LIMITS.users) return
    if (this.#entries + users.length > PROPOSAL_LIMITS.forwardUserEntries) return
    for (const { key } of fresh) this.#users.add(key)
    this.#entries += users.length
    this.#bytes -= bytes
    this.#inputs -= inputs.length
    this.batches.push(batch)
  }
}
