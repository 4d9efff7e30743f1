/**
 * Records when certain config changes happened: the last change of the validator set or threshold, each validator's
 * removal, and the last deploy.
 *
 * The dates are rebuilt at startup from the milestones, which are the ledgers that changed the config. No node prunes
 * those, so all nodes arrive at the same dates.
 */

import { networkIdOf } from '../../base/codec/index.ts'
import type { ConsensusConfig, Hash, LedgerHeader, PublicKey } from '../../base/model/index.ts'
import { formatNetworkId, prefixOf } from '../../base/model/network-id.ts'
import { quorumOf, safeFaults } from '../../consensus/quorum.ts'
import { LedgerStoreError } from './errors.ts'
import { decodeLinkRecord } from './link-record.ts'
import type { SharedLedgers } from './store.ts'

/**
 * Returns a string of the config fields that decide who can close a ledger, so that two configs can be compared by
 * them.
 */
export const quorumRuleOf = ({ unl, threshold, recoveredAt }: ConsensusConfig): string =>
  [threshold, recoveredAt, ...unl].join()

export class ConfigDates {
  /** How often the validators or the threshold have changed, since the genesis or the last recovery. */
  validatorChanges = 0
  /** How often the config has changed since the genesis. */
  changes = 0
  /** The last ledger that removed a validator, or 0. */
  lastRemoval = 0
  /** The last ledger that changed the program. */
  lastDeploy: { seq: number; timeMs: number } | null = null
  /** The last ledger that changed who can close a ledger, or 0. */
  validatorsSince = 0
  #config: ConsensusConfig
  readonly #removedAt = new Map<PublicKey, number>()

  /** @param first the config of the genesis */
  constructor(first: ConsensusConfig) {
    this.#config = first
  }

  /** @param agreed the config in force after the store's last ledger */
  static async read(ledgers: SharedLedgers, first: ConsensusConfig, agreed: ConsensusConfig): Promise<ConfigDates> {
    const dates = new ConfigDates(first)
    try {
      for await (const record of ledgers.milestones()) {
        const { header, config } = decodeLinkRecord(record)
        if (config !== null) dates.note(header, config)
      }
    } catch (error) {
      // Only a running node can repair a damaged milestone, so the start goes on with the latest possible date. That
      // makes the full network id no weaker than the true date would.
      if (!(error instanceof LedgerStoreError)) throw error
      dates.#config = agreed
      dates.validatorsSince = ledgers.tip().seq
    }
    return dates
  }

  /** Records a ledger that changes the config. Call this in ledger order. */
  note({ seq, timeMs }: Pick<LedgerHeader, 'seq' | 'timeMs'>, config: ConsensusConfig): void {
    this.changes += 1
    if (config.program !== this.#config.program) this.lastDeploy = { seq, timeMs }
    if (quorumRuleOf(config) !== quorumRuleOf(this.#config)) {
      this.validatorsSince = seq
      this.validatorChanges = config.recoveredAt === this.#config.recoveredAt ? this.validatorChanges + 1 : 1
    }
    for (const key of this.#config.unl.filter((each) => !config.unl.includes(each))) {
      this.#removedAt.set(key, seq)
      this.lastRemoval = seq
    }
    this.#config = config
  }

  /** The last ledger that removed this validator, or 0. */
  removedAt(key: PublicKey): number {
    return this.#removedAt.get(key) ?? 0
  }

  /** Returns the full network id, which names the current validators as well as the network (protocols/receipts.md). */
  fullIdOf(networkId: Hash): string {
    const { unl, threshold } = this.#config
    const needed = safeFaults(unl.length, quorumOf(unl.length, threshold)) + 1
    return formatNetworkId(networkId, { since: this.validatorsSince, needed, prefixes: unl.map(prefixOf) })
  }
}

/** Returns the full network id after the store's last ledger, or null if the store has no genesis. */
export async function fullNetworkIdOf(store: SharedLedgers): Promise<string | null> {
  const genesis = store.getGenesis()
  const agreed = genesis && (await store.configAt(store.tip().seq + 1))
  return agreed && (await ConfigDates.read(store, genesis.config, agreed)).fullIdOf(networkIdOf(genesis))
}
