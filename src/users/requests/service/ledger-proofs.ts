/**
 * Builds the part of a receipt that all requests of a ledger share. A receipt lets a client verify an answer offline,
 * knowing only the network id.
 *
 * The shared part has the genesis, the milestones (the ledgers that changed the validators or the threshold) with their
 * certificates, and the certified header of the next ledger, which contains the agreed outputs root. Pruned and joined
 * nodes have the genesis and all milestones too. See protocols/receipts.md.
 */

import {
  configHashOf,
  encodePublicConfig,
  encodePublicGenesis,
  hashedHeaderOf,
  plainOutputsRootOf
} from '../../../base/codec/index.ts'
import { RECEIPT_LIMITS } from '../../../base/codec/receipts/receipt.ts'
import { toHex } from '../../../base/crypto/index.ts'
import type { ConsensusConfig, LedgerProof, ReceiptLink, ReceiptMilestone } from '../../../base/model/index.ts'
import { BoundedMap } from '../../../base/util/collections/index.ts'
import { quorumOf } from '../../../consensus/quorum.ts'
import type { RecordedAnswers } from '../../../engine/run/ledger-requests.ts'
import { decodeLinkRecord, type LedgerEntry, quorumRuleOf, type SharedLedgers } from '../../../storage/ledger/index.ts'

export type ProofLedgers = Pick<SharedLedgers, 'getGenesis' | 'getConfig' | 'linkRecord' | 'milestones'>

/** This node cannot make the receipts of a ledger. The message is for users. */
export class NoProofError extends Error {}

/** The milestones that lead to some validators, and the config at their end. */
interface Lineage {
  milestones: ReceiptMilestone[]
  config: ConsensusConfig
}

const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64')

export class LedgerProofs {
  readonly #ledgers: ProofLedgers
  readonly #lineages = new BoundedMap<string, Lineage>(4)

  constructor(ledgers: ProofLedgers) {
    this.#ledgers = ledgers
  }

  /** The next ledger must have closed. @throws NoProofError, or LedgerStoreError for damage */
  async prove({ record, outputs }: Pick<RecordedAnswers, 'record' | 'outputs'>): Promise<LedgerProof> {
    const { seq, timeMs, configHash } = record.context
    const genesis = this.#ledgers.getGenesis()
    const [config, next] = await Promise.all([
      this.#ledgers.getConfig(toHex(configHash)),
      this.#ledgers.linkRecord(seq + 1)
    ])
    if (genesis === null || config === null || next === null)
      throw new NoProofError(`ledger ${seq + 1} is no longer kept here`)
    const entry = decodeLinkRecord(next)
    const rest = plainOutputsRootOf(outputs)
    if (entry.header.result.outputsRoot !== record.rootWith(rest))
      throw new NoProofError(`ledger ${seq + 1} did not agree on these answers`)
    const lineage = await this.#lineageOf(genesis.config, config)
    return {
      seq,
      timeMs,
      rest,
      genesis: base64(encodePublicGenesis(genesis)),
      ...(configHashOf(lineage.config) !== toHex(configHash) && { config: base64(encodePublicConfig(config)) }),
      milestones: lineage.milestones,
      next: linkOf(entry, config)
    }
  }

  /** Proves that the validators of this config were put in force. @throws NoProofError, or LedgerStoreError for damage */
  async proveValidators(config: ConsensusConfig): Promise<Pick<LedgerProof, 'genesis' | 'milestones'>> {
    const genesis = this.#ledgers.getGenesis()
    if (genesis === null) throw new NoProofError('this node has no genesis')
    const { milestones } = await this.#lineageOf(genesis.config, config)
    return { genesis: base64(encodePublicGenesis(genesis)), milestones }
  }

  async #lineageOf(first: ConsensusConfig, config: ConsensusConfig): Promise<Lineage> {
    const rule = quorumRuleOf(config)
    const lineage = this.#lineages.get(rule) ?? (await this.#findLineage(first, rule))
    this.#lineages.set(rule, lineage)
    return lineage
  }

  /**
   * Finds the shortest chain of milestones that leads to the quorum rule `rule`. It omits changes that left the rule
   * alone, and changes that were later undone.
   */
  async #findLineage(first: ConsensusConfig, rule: string): Promise<Lineage> {
    let lineage: Lineage = { milestones: [], config: first }
    if (quorumRuleOf(first) === rule) return lineage
    let lengths = new Map([[quorumRuleOf(first), { length: 0, config: first }]])
    for await (const record of this.#ledgers.milestones()) {
      const entry = decodeLinkRecord(record)
      const config = entry.config ?? lineage.config
      const reached = quorumRuleOf(config)
      const earlier = lengths.get(reached)
      if (earlier !== undefined) {
        lineage = { milestones: lineage.milestones.slice(0, earlier.length), config: earlier.config }
        lengths = new Map([...lengths].filter(([, { length }]) => length <= earlier.length))
        continue
      }
      // A recovery is a new root of trust, so nothing before it is needed.
      const isRecovery = config.recoveredAt !== lineage.config.recoveredAt
      if (isRecovery) lengths.clear()
      const milestone = { ...linkOf(entry, lineage.config), config: base64(encodePublicConfig(config)) }
      lineage = { milestones: [...(isRecovery ? [] : lineage.milestones), milestone], config }
      lengths.set(reached, { length: lineage.milestones.length, config })
      if (reached !== rule) continue
      if (lineage.milestones.length <= RECEIPT_LIMITS.milestones) return lineage
      throw new NoProofError(`the validators have changed more than ${RECEIPT_LIMITS.milestones} times`)
    }
    throw new NoProofError('the ledgers that changed the validators are not all kept here')
  }
}

/** Signatures beyond the quorum are left out. @param config in force for the ledger */
function linkOf(entry: LedgerEntry, { unl, threshold }: ConsensusConfig): ReceiptLink {
  const { round, isUnanimous, signatures } = entry.certificate(unl)
  const needed = isUnanimous ? signatures : signatures.slice(0, quorumOf(unl.length, threshold))
  const byKey = new Map(needed.map(({ validator, signature }) => [validator, base64(signature)]))
  return {
    header: base64(hashedHeaderOf(entry.header)),
    attempt: isUnanimous ? 'unanimous' : round,
    signatures: needed.length === 0 ? [] : unl.map((key) => byKey.get(key) ?? '')
  }
}
