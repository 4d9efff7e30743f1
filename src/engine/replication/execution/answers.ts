/**
 * Delivers the outcome of each executed ledger: outputs and notices go to the connected users, and the services for
 * signed requests, events and output proofs are notified.
 *
 * The same ledger can be reported several times: early when its result is certain, again when the next ledger agrees on
 * it, and again after a restart. The services tolerate repeats. Connected users must get each output at most once,
 * which the delivered mark and the ledger's execution record ensure.
 */

import { splitOutput } from '../../../base/codec/index.ts'
import type { Ledger, PublicKey, UserOutput } from '../../../base/model/index.ts'
import { hasSession } from '../../../base/model/inputs/index.ts'
import { usersOutputsOf } from '../../../base/model/reserved-keys.ts'
import { workOf } from '../../../base/model/retry.ts'
import type { UserNotice } from '../../../base/model/user-notice.ts'
import type { Executions } from '../../../storage/ledger/index.ts'
import type { ConnectedUsers, SettledOutputs, Settlement } from '../../api/data.ts'
import type { UserLayer } from '../../api/engine.ts'
import { groupByUser, RecordedAnswers } from '../../run/ledger-requests.ts'
import type { Chain } from '../driver/chain.ts'
import type { DeliveredMark } from './delivered.ts'

interface Users {
  readonly server: Pick<ConnectedUsers, 'deliver' | 'notify' | 'users'> | null
  readonly layer?: Pick<UserLayer, 'settled' | 'deliverWithProofs' | 'inputsAnswered'> | null
  readonly pending?: { costs: { originOf(user: PublicKey): string | undefined } }
  /** The users have been sent all that this ledger has for them. */
  answered?(seq: number): void
}

export interface AnswersOptions {
  users: Users
  chain: Pick<Chain, 'agreed'>
}

export class Answers {
  readonly #options: AnswersOptions
  readonly #executions: Executions
  readonly #mark: DeliveredMark
  readonly #markAtStartMs: number
  /** A ledger is usually given twice in a row, with the same outputs. */
  #last: WeakRef<RecordedAnswers> | undefined

  constructor(options: AnswersOptions, executions: Executions, mark: DeliveredMark) {
    this.#options = options
    this.#executions = executions
    this.#mark = mark
    this.#markAtStartMs = mark.timeMs
  }

  get hasUsers(): boolean {
    return (this.#options.users.server?.users().length ?? 0) > 0
  }

  /** Callers may give the same ledger again, and in any order. */
  async give(settlement: Settlement): Promise<void> {
    const { ledger } = settlement
    const { timeMs } = ledger.header
    const recorded = settlement.status === 'ok' ? this.#openAnswers(ledger, settlement.outputs) : null
    this.#options.users.layer?.settled(settlement, recorded, resultOf(settlement))
    if (workOf(ledger).length === 0 && outputsOf(settlement).length === 0) return
    // An earlier process may have answered this ledger, even if its execution record has since been lost.
    if (timeMs <= this.#markAtStartMs) return
    // A ledger beyond the mark has certainly not been answered, so it is sent without waiting for the store's record.
    const send = () => this.#send(settlement, recorded)
    const notified = this.#mark.take(timeMs) ? send() : null
    await this.#executions.answerOnce(ledger, () => notified ?? send())
  }

  #openAnswers(ledger: Ledger, outputs: UserOutput[]): RecordedAnswers | null {
    const last = this.#last?.deref()
    if (last?.outputs === outputs) return last
    const recorded = RecordedAnswers.open(ledger, this.#options.chain.agreed, outputs)
    if (recorded !== null) this.#last = new WeakRef(recorded)
    return recorded
  }

  /** @returns the users who were sent anything */
  #send(settlement: Settlement, recorded: RecordedAnswers | null): PublicKey[] {
    const { users, chain } = this.#options
    const { server, layer } = users
    users.answered?.(settlement.ledger.header.seq)
    if (server === null || settlement.status === 'repeated') return []
    const { ledger } = settlement
    // Clients take any other status than `ok` as a sign that the inputs had no effect, and may send them again.
    const status = settlement.status === 'state-only' ? 'ok' : settlement.status
    const loss = lossOf(settlement)
    const notified = new Set(layer?.deliverWithProofs(resultOf(settlement)))
    const contents = new Map<PublicKey, Uint8Array>()
    for (const output of outputsOf(settlement)) {
      const { user } = output
      const content = recorded?.restOf(output) ?? output.content
      if (content.length === 0) continue
      contents.set(user, content)
      for (const message of splitOutput(content, chain.agreed))
        if (server.deliver(user, message) > 0) notified.add(user)
    }
    // Batches of signed requests are left out, because their senders get an outcome instead of notices.
    for (const [user, inputs] of groupByUser(workOf(ledger).filter(hasSession))) {
      const ids = inputs.map(({ id }) => id)
      const origin = users.pending?.costs.originOf(user)
      layer?.inputsAnswered({ user, seq: ledger.header.seq, origin, loss: loss?.reason, output: contents.get(user) })
      if (loss !== null && server.notify(user, loss) > 0) notified.add(user)
      // This notice comes last, because clients take it as the end of what these inputs have caused.
      if (server.notify(user, { notice: 'inputs_settled', seq: ledger.header.seq, status, ids }) > 0) notified.add(user)
    }
    return [...notified]
  }
}

function outputsOf(settlement: Settlement): UserOutput[] {
  return settlement.status === 'ok' ? usersOutputsOf(settlement.outputs) : []
}

function resultOf(settlement: Settlement): SettledOutputs {
  const { seq, result } = settlement.ledger.header
  const { stateRoot } = 'stateRoot' in settlement ? settlement : result
  return { seq, stateRoot, outputs: outputsOf(settlement) }
}

/** The notice that says why there are no outputs. */
function lossOf(settlement: Settlement): (UserNotice & { reason: string }) | null {
  const { seq } = settlement.ledger.header
  if (settlement.status === 'ok' || settlement.status === 'repeated') return null
  if (settlement.status === 'state-only') {
    const reason = 'the inputs took effect, but the nodes did not agree on the outputs'
    return { notice: 'outputs_dropped', seq, reason }
  }
  return settlement.status === 'void'
    ? { notice: 'ledger_void', seq, reason: 'the nodes did not agree on a result: it has no effect' }
    : { notice: 'execution_failed', seq, reason: settlement.reason }
}
