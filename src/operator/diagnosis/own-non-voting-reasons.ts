/**
 * Collects the reasons why this node cannot vote, such as a lost journal or a missing state. Peers receive them in
 * every hello and status, so that their operators see why a validator is silent, and do not add an observer that could
 * not vote. Validators also slow down for one that reports a backlog. No rule of consensus reads them.
 */

import type { EngineStatus } from '../../engine/api/status.js'
import type { Programs } from '../../governance/deploy/programs.js'
import type { Network, NonVotingReason } from '../../network/index.js'

interface Parts {
  engine: { status: Pick<EngineStatus, 'abstentionCauses' | 'diverged' | 'lag' | 'isValidator' | 'isInAgreement'> }
  programs: Pick<Programs, 'problem'>
  network: Pick<Network, 'updateSelf'>
}

/** Finds what keeps this node from voting, or would if it were a validator, and keeps its peers informed. */
export class OwnNonVotingReasons {
  #parts: Parts | null = null
  #lastAnnounced = ''

  /**
   * Attaches the components. They are built after the network layer, which needs this object, but before any peer
   * connects.
   */
  connect(parts: Parts): void {
    this.#parts = parts
  }

  get current(): NonVotingReason[] {
    if (this.#parts === null) return []
    const { engine, programs } = this.#parts
    const nonVotingReasons: NonVotingReason[] = [...engine.status.abstentionCauses]
    if (engine.status.diverged !== null) nonVotingReasons.push('no-state')
    if (programs.problem !== null) nonVotingReasons.push('no-program')
    if (engine.status.lag !== null) nonVotingReasons.push('backlog')
    // An observer whose contract fails, perhaps for lack of an interpreter, would void the executions of a small network.
    if (!engine.status.isValidator && !engine.status.isInAgreement) nonVotingReasons.push('unconfirmed')
    return nonVotingReasons
  }

  /**
   * Sends a status to the peers if the reasons have changed. Each ledger sends one anyway, but these reasons may be why
   * no ledger closes.
   */
  poll(): void {
    const current = this.current.join()
    if (current !== this.#lastAnnounced) this.#parts?.network.updateSelf()
    this.#lastAnnounced = current
  }
}
