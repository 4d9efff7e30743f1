/**
 * The only route by which inputs enter consensus. It sits between the input queue (`UserInputs`) and the driver, and
 * chooses one of two paths for the inputs of this node's users:
 * - A voting validator proposes them, together with the inputs that observers have forwarded to it.
 * - Any other node forwards them to a validator. That includes a validator that abstains, and one that is "left out"
 *   because its proposals come too late for the ledgers.
 *
 * An input must not take both paths for the same ledger, or it could run twice. `compose` therefore tells the forwarder
 * when it proposes this node's inputs, and the forwarder then waits until that ledger has closed.
 *
 * For example, an input arrives at an idle validator. `offer` notifies the driver, the core starts a ledger and calls
 * `compose`, and `ledgerClosed` removes the input from the queue. If the ledger omitted it, it is offered again.
 */

import { PROPOSAL_LIMITS } from '../../../base/codec/index.ts'
import type { Signer } from '../../../base/crypto/index.ts'
import type { Ledger } from '../../../base/model/index.ts'
import { waitingIn } from '../../../base/model/retry.ts'
import { listenersPerValidator } from '../../../consensus/close-ledger.ts'
import type { LedgerListener } from '../../api/engine.ts'
import type { Chain } from '../driver/chain.ts'
import type { ConsensusDriver } from '../driver/consensus-driver.ts'
import type { ProposalContent } from '../driver/proposal-content.ts'
import { Composer } from '../forwarding/composer.ts'
import type { Forwarding } from '../forwarding/forwarding.ts'
import type { JobClock } from './job-clock.ts'
import type { UserInputs } from './user-inputs.ts'

export interface ProposalSourceOptions {
  signer: Pick<Signer, 'publicKey'>
  users: Pick<UserInputs, 'pending' | 'connected' | 'ledgerClosed'>
  forwarding: Forwarding
  chain: Pick<Chain, 'agreed'>
  driver: ConsensusDriver
  jobClock?: Pick<JobClock, 'takeTurn'>
  signal: AbortSignal
}

/** A validator starts a ledger when its forwards have waited this long. */
const NUDGE_MS = 250

export class ProposalSource implements LedgerListener {
  /** True from this validator's proposal until its ledger closes. No further input can be proposed meanwhile. */
  hasProposed = false
  readonly #options: ProposalSourceOptions
  readonly #composer = new Composer()
  /**
   * True until a ledger has drawn on our last proposal. While retries are pending, most ledgers ignore our new inputs,
   * and the round-robin order within our proposals must not advance for those.
   */
  #isSameTurn = false
  #offerTimer: NodeJS.Timeout | undefined
  #nudgeTimer: NodeJS.Timeout | undefined

  constructor(options: ProposalSourceOptions) {
    this.#options = options
    options.signal.addEventListener('abort', () => {
      clearTimeout(this.#offerTimer)
      clearTimeout(this.#nudgeTimer)
    })
  }

  get hasInputs(): boolean {
    const { users, forwarding } = this.#options
    return users.pending.hasSelectable || forwarding.inbox.hasInputs
  }

  /** Announces the pending inputs of this node's users, now or as soon as their rate allows. */
  offer(): void {
    const { users, forwarding, driver, signal } = this.#options
    clearTimeout(this.#offerTimer)
    if (signal.aborted) return
    const waitMs = users.pending.selectableInMs
    if (waitMs > 0) this.#offerTimer = setTimeout(() => this.offer(), waitMs)
    else if (users.pending.hasSelectable) {
      const recipient = driver.mayVote && !driver.isLeftOut ? driver : forwarding.forwarder
      recipient.inputsWaiting()
    }
    const isForwarding = forwarding.forwarder.size > 0 || (driver.isLeftOut && users.pending.hasSelectable)
    if (driver.mayVote && isForwarding) this.#nudgeTimer ??= setTimeout(() => this.#nudge(), NUDGE_MS)
  }

  /**
   * Starts a ledger. Only closed ledgers reveal that a validator has dropped a forward, and an idle network closes few.
   */
  #nudge(): void {
    const { users, forwarding, driver } = this.#options
    this.#nudgeTimer = undefined
    if (users.pending.hasSelectable || forwarding.forwarder.size > 0) driver.inputsWaiting()
  }

  usersChanged(): void {
    this.#options.forwarding.forwarder.usersChanged()
  }

  /** Selects the content of this validator's proposal for ledger `seq`. */
  compose(seq: number): ProposalContent {
    const { users, forwarding, chain, driver } = this.#options
    const { ledgerInputBytes, listeners, unl } = chain.agreed
    // A validator that is left out omits its own users' inputs. Once proposed, they could not be forwarded until this
    // ledger had closed, most likely without them.
    this.hasProposed = !driver.isLeftOut
    if (this.hasProposed) forwarding.forwarder.proposing(seq)
    const isSameTurn = this.#isSameTurn
    this.#isSameTurn = true
    const { ticks = [], holdsInputs = false } = this.#options.jobClock?.takeTurn() ?? {}
    const content = this.#composer.compose(seq, {
      isSameTurn,
      inputs: holdsInputs ? 0 : PROPOSAL_LIMITS.inputs - ticks.length,
      takesOwn: this.hasProposed,
      pending: users.pending,
      inbox: forwarding.inbox,
      users: users.connected(),
      inputBytes: ledgerInputBytes - (ticks[0]?.content.length ?? 0),
      listeners: listenersPerValidator(listeners, unl.length)
    })
    return ticks.length === 0 ? content : { ...content, inputs: [...content.inputs, ...ticks] }
  }

  /** Removes the ledger's inputs from all queues, and announces the inputs that are left. */
  ledgerClosed(ledger: Ledger, beganMs: number): void {
    const { users, forwarding, chain, driver, signer } = this.#options
    this.hasProposed = false
    if (ledger.retry === undefined || ledger.retry.proposer === signer.publicKey) this.#isSameTurn = false
    users.ledgerClosed(ledger, beganMs)
    forwarding.inbox.ledgerClosed(ledger)
    forwarding.forwarder.ledgerClosed(ledger, chain.agreed.unl)
    if (forwarding.inbox.hasInputs || waitingIn(ledger).length > 0) driver.inputsWaiting()
    this.offer()
  }
}
