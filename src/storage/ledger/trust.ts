import { configHashOf, genesisLedger } from '../../base/codec/index.ts'
import type { ConsensusConfig, Genesis, Hash } from '../../base/model/index.ts'
import { checkClosing, checkLedgerLink, type LedgerLink } from './check.ts'
import type { LedgerEntry } from './link-record.ts'
import { type AcceptedRecoveries, NO_RECOVERIES, type Recovery } from './recovery.ts'

/**
 * Follows a chain's configs from its genesis, without the ledgers between them. Each ledger that changes the config (a
 * milestone) is certified under the previous config.
 *
 * A header names the config after its ledger, and not the config that closed it. If milestones are left out, a few
 * precommits can therefore pass for a quorum. A ledger that passes here is known to be closed only once the next ledger
 * passes too. protocols/ledger.md has the argument.
 */
export class TrustChain {
  /** The recoveries among the milestones that were taken. */
  readonly recoveries: Recovery[] = []
  readonly #accepted: AcceptedRecoveries
  #last: LedgerLink
  #config: ConsensusConfig
  #milestones = 0

  constructor(genesis: Genesis, accepted: AcceptedRecoveries = NO_RECOVERIES) {
    this.#accepted = accepted
    this.#last = genesisLedger(genesis)
    this.#config = genesis.config
  }

  /** The config in force after the last milestone. */
  get config(): ConsensusConfig {
    return this.#config
  }

  get configHash(): Hash {
    return this.#last.header.result.configHash
  }

  /** The number of the last milestone, or 0. */
  get seq(): number {
    return this.#last.header.seq
  }

  /** How many milestones were taken. */
  get milestones(): number {
    return this.#milestones
  }

  /** Accepts the next milestone and returns null. For an invalid milestone, it returns the reason and changes nothing. */
  advance(entry: LedgerEntry): string | null {
    const { header, hash, config } = entry
    if (config === null) return 'it does not change the config'
    if (configHashOf(config) !== header.result.configHash) return 'config is not that of the header'
    if (header.result.configHash === this.configHash) return 'it has a config, and does not change it'
    const problem = this.#checkClosing(entry)
    if (problem !== null) return problem
    this.#last = { header, hash }
    this.#config = config
    this.#milestones += 1
    if (config.recoveredAt === header.seq) this.recoveries.push({ seq: header.seq, hash })
    return null
  }

  /** Like `advance`, for the base of a chain without history. The base may or may not be a new milestone. */
  acceptBase(base: LedgerEntry): string | null {
    return base.config !== null && this.seq < base.header.seq ? this.advance(base) : this.checkEntry(base)
  }

  /** Checks that `entry` was closed under the config in force, with no milestone between. Returns the problem, or null. */
  checkEntry(entry: LedgerEntry): string | null {
    const { header, hash } = entry
    if (header.seq === this.seq && this.seq > 0) {
      return hash === this.#last.hash ? null : `it is not the ledger ${this.#last.hash} that changed the config`
    }
    if (entry.config !== null || header.result.configHash !== this.configHash) {
      return 'it has a different config from the last ledger that changed it'
    }
    return this.#checkClosing(entry)
  }

  #checkClosing(entry: LedgerEntry): string | null {
    const { header } = entry
    const last = this.#last
    const before = last.header
    if (header.seq === before.seq + 1) {
      const problem = checkLedgerLink(header, last)
      if (problem !== null) return problem
    }
    if (header.networkId !== before.networkId) return `networkId ${header.networkId} belongs to another network`
    if (header.seq <= before.seq) return `seq ${header.seq} is not after ${before.seq}`
    if (header.timeMs - before.timeMs < header.seq - before.seq) return `time ${header.timeMs} is too early for its seq`
    const { unl } = this.#config
    const problem = checkClosing(entry, entry.certificate(unl), this.#config, this.#accepted)
    // A ledger takes one proposal from each validator at most.
    if (problem !== null || header.seq === before.seq + 1 || header.proposals.length <= unl.length) return problem
    return `it is built from ${header.proposals.length} proposals, and the UNL before it has ${unl.length}: changes of the config are left out`
  }
}
