import { REQUEST_BATCH } from '../../codec/request-batch.js'
import { quorumOf, safeFaults } from '../../consensus/quorum.js'
import { decodeLinkRecord, type LedgerStore, LedgerStoreError } from '../../ledger/index.js'
import type { ConsensusConfig, Hash, LedgerHeader, PublicKey } from '../../model/index.js'
import { formatNetworkId, prefixOf } from '../../model/network-id.js'
import { WIRE, wireOf } from '../../model/wire.js'

/** All of a config that decides who can close a ledger. */
export const quorumRuleOf = ({ unl, threshold, recoveredAt }: ConsensusConfig): string =>
  [threshold, recoveredAt, ...unl].join()

/** Knows since when parts of the config are in force. Every node has all milestones, so all nodes agree on it. */
export class ConfigDates {
  #config: ConsensusConfig
  #validatorsSince = 0
  #idempotentAfterMs = 0
  readonly #removedAt = new Map<PublicKey, number>()

  /** @param first the config of the genesis */
  constructor(first: ConsensusConfig) {
    this.#config = first
  }

  /** @param agreed the config in force after the store's last ledger */
  static async read(ledgers: LedgerStore, first: ConsensusConfig, agreed: ConsensusConfig): Promise<ConfigDates> {
    const dates = new ConfigDates(first)
    try {
      for await (const record of ledgers.milestones()) {
        const { header, config } = decodeLinkRecord(record)
        if (config !== null) dates.note(header, config)
      }
    } catch (error) {
      // Only a running node can repair a damaged milestone. A later date than the true one makes an id no weaker.
      if (!(error instanceof LedgerStoreError)) throw error
      dates.#config = agreed
      dates.#validatorsSince = ledgers.tip().seq
    }
    return dates
  }

  /** Takes the next ledger that changes the config. */
  note({ seq, timeMs, taken }: Pick<LedgerHeader, 'seq' | 'timeMs' | 'taken'>, config: ConsensusConfig): void {
    if (quorumRuleOf(config) !== quorumRuleOf(this.#config)) this.#validatorsSince = seq
    for (const key of this.#config.unl) if (!config.unl.includes(key)) this.#removedAt.set(key, seq)
    const bringsIdempotentBatches =
      wireOf(this.#config) < WIRE.idempotentBatches && wireOf(config) >= WIRE.idempotentBatches
    if (bringsIdempotentBatches && taken !== undefined) this.#idempotentAfterMs = timeMs + REQUEST_BATCH.lifeMs
    this.#config = config
  }

  /**
   * An unsigned HTTP request that expires after this time becomes a sole batch. One that expires earlier may have run
   * as the batch that older releases make of it, so its repetition must be that batch too.
   */
  get idempotentAfterMs(): number {
    return wireOf(this.#config) < WIRE.idempotentBatches ? Number.POSITIVE_INFINITY : this.#idempotentAfterMs
  }

  /** The last ledger that changed who can close a ledger, or 0. */
  get validatorsSince(): number {
    return this.#validatorsSince
  }

  /** The last ledger that removed this validator, or 0. */
  removedAt(key: PublicKey): number {
    return this.#removedAt.get(key) ?? 0
  }

  /** The id that names the network and its present validators. */
  fullIdOf(networkId: Hash): string {
    const { unl, threshold } = this.#config
    const needed = safeFaults(unl.length, quorumOf(unl.length, threshold)) + 1
    return formatNetworkId(networkId, { since: this.#validatorsSince, needed, prefixes: unl.map(prefixOf) })
  }
}
