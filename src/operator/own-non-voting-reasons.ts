import type { Programs } from '../governance/deploy/programs.js'
import type { Network, NonVotingReason } from '../network/index.js'
import type { ConsensusDriver } from '../replication/driver/consensus-driver.js'
import type { Backlog } from '../replication/execution/backlog.js'
import type { Executor } from '../replication/execution/executor.js'

/** A shorter backlog is executed before anybody would call the wait a standstill. */
const BACKLOG_MS = 5000

interface Parts {
  driver: Pick<ConsensusDriver, 'abstentionCauses'>
  executor: Pick<Executor, 'diverged'>
  programs: Pick<Programs, 'problem'>
  backlog: Pick<Backlog, 'lagMs'>
  network: Pick<Network, 'updateSelf'>
}

/** Finds what keeps this node from voting, or would if it were a validator, and keeps its peers informed. */
export class OwnNonVotingReasons {
  #parts: Parts | null = null
  #lastAnnounced = ''

  /** These parts are built after the network, which asks this one what to say. No peer connects before. */
  connect(parts: Parts): void {
    this.#parts = parts
  }

  get current(): NonVotingReason[] {
    if (this.#parts === null) return []
    const { driver, executor, programs, backlog } = this.#parts
    const nonVotingReasons: NonVotingReason[] = [...driver.abstentionCauses]
    if (executor.diverged !== null) nonVotingReasons.push('no-state')
    if (programs.problem !== null) nonVotingReasons.push('no-program')
    if (backlog.lagMs > BACKLOG_MS) nonVotingReasons.push('backlog')
    return nonVotingReasons
  }

  /** Each ledger sends a status anyway, but a handicap may be the reason why no ledger closes. */
  poll(): void {
    const current = this.current.join()
    if (current !== this.#lastAnnounced) this.#parts?.network.updateSelf()
    this.#lastAnnounced = current
  }
}
