/**
 * Finds the pause that an execution makes for a missing validator. `collect` and `median` pause once, however many
 * requests call them. If the first request were charged for that, it would look slow, get a ledger to itself, and pay
 * for the pause again, so the estimate would never recover.
 *
 * The pause is taken to be the longest wait between two messages of our contract, while a quorum has spoken and
 * another validator has not. A user cannot silence a validator, and only one short wait of an execution is exempt, so
 * waits that recur with each request still count.
 */

import type { PublicKey } from '../../base/model/index.ts'
import type { PartyLine } from '../party-line/party-line.ts'

/** `collect` pauses for a twentieth of its timeout, and the libraries wait at most 15 s in a ledger. */
const PAUSE_MS_MAX = 750

export type LineActivity = Pick<PartyLine, 'sentMessages' | 'lacksMinority'>

interface Wait {
  user: PublicKey
  ms: number
  /** How many messages our contract had sent before it. */
  sentMessages: number
}

export class SharedPause {
  readonly #line: LineActivity
  readonly #waits: Wait[] = []

  constructor(line: LineActivity) {
    this.#line = line
  }

  /** Takes a sample of a wait for which this user has been charged. */
  sample(user: PublicKey, ms: number): void {
    const { sentMessages, lacksMinority } = this.#line
    if (!lacksMinority) return
    const last = this.#waits.at(-1)
    if (last?.user === user && last.sentMessages === sentMessages) last.ms += ms
    else this.#waits.push({ user, ms, sentMessages })
  }

  /** Deducts the pause from `costs`, once the execution has ended. */
  refund(costs: Map<PublicKey, number>): void {
    const ended = this.#waits.splice(0).filter(({ sentMessages }) => sentMessages < this.#line.sentMessages)
    const [pause] = ended.sort((a, b) => b.ms - a.ms)
    if (pause !== undefined) costs.set(pause.user, (costs.get(pause.user) ?? 0) - Math.min(pause.ms, PAUSE_MS_MAX))
  }
}
