import type { ConfigApproval, ConsensusConfig } from '../../src/base/model/index.ts'
import { applyApprovals } from '../../src/consensus/approvals.ts'
import type { Changes } from './changes.ts'
import type { Random } from './random.ts'

/** What the contract of a run writes to patch.cfg. The first execution of a ledger decides for all others. */
export class Patches {
  readonly #random: Random
  readonly #changes: Changes | null
  readonly #requests = new Map<number, ConsensusConfig | undefined>()

  /** @param changes null in a run whose faults count on a fixed UNL */
  constructor(random: Random, changes: Changes | null) {
    this.#random = random
    this.#changes = changes
  }

  /** The config that the execution of ledger `seq` asks for, when `config` is in force. */
  requestOf(seq: number, config: ConsensusConfig, mayChange: boolean): ConsensusConfig | undefined {
    if (config.interface !== 'hotpocket' || seq === 0) return undefined
    if (!this.#requests.has(seq)) this.#requests.set(seq, mayChange ? this.#draw(seq, config) : undefined)
    return this.#requests.get(seq)
  }

  #draw(seq: number, config: ConsensusConfig): ConsensusConfig | undefined {
    if (!this.#random.chance(0.4)) return undefined
    const approval = this.#changes?.draw(config, seq)
    return { ...applyApprovals(config, approval ? [approval] : []), patch: JSON.stringify({ version: `1.${seq}` }) }
  }
}

/** Operators leave the quorum to a contract that governs it, because two safe changes can be unsafe together. */
export function isLeftToContract(approval: ConfigApproval, config: ConsensusConfig): boolean {
  return config.interface === 'hotpocket' && (approval.kind !== 'set' || approval.name === 'threshold')
}
