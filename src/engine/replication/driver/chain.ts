/**
 * Every closed ledger enters the node through `Chain.append`, whether this node voted on it or fetched it. The ledger
 * is synced to disk first, then any config that it carries takes effect, and then the listeners run one after another.
 * `LEDGER_STAGES` sets their order.
 */

import type { Logger } from 'pino'
import type { ConsensusConfig, PublicKey } from '../../../base/model/index.ts'
import { formatCount } from '../../../base/util/format.ts'
import type { ClosedLedger, ConfigDates, LedgerStore } from '../../../storage/ledger/index.ts'
import { type AgreedChain, LEDGER_STAGES, type LedgerListener, type LedgerStage } from '../../api/engine.ts'

/** Names the fields that differ, with the new value of each number. */
function listChanges(before: ConsensusConfig, after: ConsensusConfig): string[] {
  const names = Object.keys({ ...before, ...after }) as (keyof ConsensusConfig)[]
  return names
    .filter((name) => String(before[name]) !== String(after[name]))
    .map((name) => {
      if (name === 'unl') return formatCount(after.unl.length, 'validator')
      return typeof after[name] === 'number' ? `${name} ${after[name]}` : name
    })
}

/** Appends closed ledgers to the store, notifies the listeners, and knows the config in force. */
export class Chain implements AgreedChain {
  readonly dates: ConfigDates
  readonly #ledgers: LedgerStore
  readonly #self: PublicKey
  readonly #log: Logger
  readonly #stages = LEDGER_STAGES.map((): LedgerListener[] => [])
  #agreed: ConsensusConfig

  constructor(ledgers: LedgerStore, agreed: ConsensusConfig, dates: ConfigDates, self: PublicKey, log: Logger) {
    this.dates = dates
    this.#ledgers = ledgers
    this.#agreed = agreed
    this.#self = self
    this.#log = log
  }

  /** The config in force for the next ledger. */
  get agreed(): ConsensusConfig {
    return this.#agreed
  }

  isValidator(key: PublicKey): boolean {
    return this.#agreed.unl.includes(key)
  }

  follow(stage: LedgerStage, ...listeners: LedgerListener[]): void {
    this.#stages[LEDGER_STAGES.indexOf(stage)]?.push(...listeners)
  }

  /** The ledgers share one sync. One that changes the config must come alone, so that `agreed` keeps up with the store. */
  async append(run: readonly ClosedLedger[], beganMs: number): Promise<void> {
    await this.#ledgers.appendAll(run, { sync: true })
    for (const closed of run) await this.#announce(closed, beganMs)
  }

  async #announce({ ledger, certificate }: ClosedLedger, beganMs: number): Promise<void> {
    const { seq } = ledger.header
    if (ledger.config !== null) {
      this.dates.note(ledger.header, ledger.config)
      this.#adoptConfig(ledger.config, seq)
    }
    for (const stage of this.#stages)
      for (const listener of stage) await listener.ledgerClosed(ledger, beganMs, certificate)
    this.#log.debug({ seq, inputs: ledger.inputs.length, users: ledger.users.length }, `ledger ${seq} closed`)
  }

  #adoptConfig(config: ConsensusConfig, seq: number): void {
    const wasValidator = this.isValidator(this.#self)
    const changed = listChanges(this.#agreed, config).join(', ')
    this.#agreed = config
    const role = wasValidator ? 'an observer' : 'a validator'
    const change = this.isValidator(this.#self) === wasValidator ? '' : `; this node is ${role} from now on`
    this.#log.info(`ledger ${seq} changes the config: ${changed}${change}`)
  }
}
