/**
 * Asks the program whether a stranger's batch may enter a ledger. The question is a read (protocols/messages.md), so it
 * runs on this node alone, and its answer is only advice: other nodes need not ask, and the handler still decides.
 *
 * - Only the first message is judged, and nothing more while that batch is under way. Later requests may depend on it, as
 *   a first post does on joining, and no read can see its effect yet.
 * - The verdicts for one user come in the order of the questions, so that user's batches stay in order.
 * - A gate that cannot answer admits. The `RefusalBudget` still bounds what follows.
 */

import { randomBytes } from 'node:crypto'
import { answerOfRead, decodeText } from '../../../base/codec/frames.ts'
import { decodeRequestBatch } from '../../../base/codec/request-batch.ts'
import type { BatchOffer, PublicKey } from '../../../base/model/index.ts'
import { ReadError, type Reads } from '../../reads/types.ts'
import type { Outcome, Refused } from '../types.ts'

export interface GateOptions {
  /** True if the program in force has a gate. */
  isOn(): boolean
  reads: Pick<Reads, 'arrived' | 'readWithSeq'>
}

const BUSY: Refused = {
  status: 'refused',
  code: 'busy',
  reason: 'too many new users wait at this node: try again soon'
}

export class Gate {
  readonly #options: GateOptions
  /** The last verdict of each user who has batches under way, and their number. */
  readonly #users = new Map<PublicKey, { verdict: Promise<Refused | null>; batches: number }>()

  constructor(options: GateOptions) {
    this.#options = options
  }

  get isOn(): boolean {
    return this.#options.isOn()
  }

  /** Calls `submit` unless the program refuses. The batch must be well formed, and its signature verified. */
  async pass(batch: BatchOffer, submit: () => Promise<Outcome>): Promise<Outcome> {
    const earlier = this.#users.get(batch.user)
    const verdict = earlier?.verdict.then((refusal) => refusal && this.#ask(batch)) ?? this.#ask(batch)
    const entry = earlier ?? { verdict, batches: 0 }
    entry.verdict = verdict
    entry.batches++
    this.#users.set(batch.user, entry)
    try {
      return (await verdict) ?? (await submit())
    } finally {
      if (--entry.batches === 0) this.#users.delete(batch.user)
    }
  }

  async #ask({ user, origin, content }: BatchOffer): Promise<Refused | null> {
    const { reads } = this.#options
    const { messages, isRaw } = decodeRequestBatch(content)
    const id = randomBytes(16).toString('hex')
    const head = Buffer.from(`\x1e${id} gate ${isRaw ? 'input' : 'message'} `)
    try {
      reads.arrived?.(user, origin)
      // A caller who leaves ends no wait here, because its batch may run all the same.
      const { signal } = new AbortController()
      const { outputs } = await reads.readWithSeq(user, Buffer.concat([head, ...messages.slice(0, 1)]), signal)
      const answer = answerOfRead(Buffer.concat(outputs))
      if (answer.id !== id || answer.kind !== 'text') return null
      return { status: 'refused', code: 'contract_error', reason: decodeText(answer.payload) }
    } catch (error) {
      return error instanceof ReadError && error.code === 'busy' ? BUSY : null
    }
  }
}
