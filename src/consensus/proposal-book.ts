import type { ConsensusConfig, Hash, Ledger, Proposal, PublicKey } from '../base/model/index.ts'
import { closeLedger, type LedgerTip } from './close-ledger.ts'
import { quorumOf } from './quorum.ts'

/** Limits the ledgers that are kept for one seq, because a Byzantine validator can name many candidates. */
const LEDGERS_MAX = 64

export interface Content {
  ledger: Ledger
  proposals: Proposal[]
}

/**
 * Stores the proposals for the ledger being decided, and caches the ledgers that have been built from them. It keeps
 * each validator's first proposal. A second one proves equivocation, and is kept only while a vote or candidate names
 * it, so that a Byzantine validator cannot fill the memory.
 */
export class ProposalBook {
  readonly #tip: () => LedgerTip
  readonly #config: ConsensusConfig
  readonly #quorum: number
  readonly #first = new Map<PublicKey, Proposal>()
  readonly #byHash = new Map<Hash, Proposal>()
  readonly #equivocators = new Set<PublicKey>()
  readonly #wanted = new Set<Hash>()
  readonly #contents = new Map<Hash, Content>()
  readonly #built = new Map<string, Hash>()

  /** @param tip the last ledger, whose deduplication log may still be extended */
  constructor(tip: () => LedgerTip, config: ConsensusConfig) {
    this.#tip = tip
    this.#config = config
    this.#quorum = quorumOf(config.unl.length, config.threshold)
  }

  /**
   * @returns the earlier proposal when this one contradicts it, for evidence; 'known' when it adds nothing
   */
  add(proposal: Proposal): 'added' | 'known' | { contradicts: Proposal } {
    if (this.#byHash.has(proposal.hash)) return 'known'
    const first = this.#first.get(proposal.validator)
    if (first === undefined) {
      this.#first.set(proposal.validator, proposal)
      this.#byHash.set(proposal.hash, proposal)
      return 'added'
    }
    if (this.#wanted.has(proposal.hash)) this.#byHash.set(proposal.hash, proposal)
    else if (this.#equivocators.has(proposal.validator)) return 'known'
    this.#equivocators.add(proposal.validator)
    return { contradicts: first }
  }

  /** The validators of which two proposals have come. */
  get equivocators(): ReadonlySet<PublicKey> {
    return this.#equivocators
  }

  firstOf(validator: PublicKey): Proposal | undefined {
    return this.#first.get(validator)
  }

  has(validator: PublicKey): boolean {
    return this.#first.has(validator)
  }

  /** Validators that have proposed, equivocators included. */
  proposers(): PublicKey[] {
    return [...this.#first.keys()]
  }

  /** The proposals for a candidate, which excludes the equivocators. */
  held(): Proposal[] {
    return [...this.#first.values()].filter((proposal) => !this.#equivocators.has(proposal.validator))
  }

  /** The first proposal of every validator, including equivocators. A candidate names them by hash, so all nodes agree. */
  firsts(): Proposal[] {
    return [...this.#first.values()]
  }

  content(hash: Hash): Content | undefined {
    return this.#contents.get(hash)
  }

  /** Keeps a ledger that came with its content, from the journal. */
  keep({ ledger, proposals }: Content): void {
    for (const proposal of proposals) this.add(proposal)
    this.#contents.set(ledger.hash, { ledger, proposals })
  }

  build(proposals: Proposal[]): Content {
    const key = proposals
      .map((proposal) => proposal.hash)
      .sort()
      .join()
    const known = this.#contents.get(this.#built.get(key) ?? '')
    if (known !== undefined) return known
    const content = { ledger: closeLedger(this.#tip(), proposals, this.#config), proposals }
    this.#built.set(key, content.ledger.hash)
    this.#contents.set(content.ledger.hash, content)
    return content
  }

  /**
   * The ledger of a candidate that somebody else named.
   *
   * @returns 'invalid' when the candidate breaks the rules, 'missing' with the hashes of proposals not in hand
   */
  buildFrom(hashes: Hash[]): Content | 'invalid' | { missing: Hash[] } {
    if (hashes.length < this.#quorum || new Set(hashes).size !== hashes.length) return 'invalid'
    const proposals = hashes.flatMap((hash) => this.#byHash.get(hash) ?? [])
    if (new Set(proposals.map((proposal) => proposal.validator)).size !== proposals.length) return 'invalid'
    const missing = hashes.filter((hash) => !this.#byHash.has(hash))
    return missing.length > 0 ? { missing } : this.build(proposals)
  }

  /** Allows these proposals to be kept even if their validators have equivocated. */
  want(hashes: Hash[]): void {
    for (const hash of hashes) this.#wanted.add(hash)
  }

  /** True if this proposal is held here, or would be kept if it came. */
  needs(hash: Hash): boolean {
    return this.#byHash.has(hash) || this.#wanted.has(hash)
  }

  /**
   * Drops all but each validator's first proposal, the `named` ones and the `bound` ledgers. An equivocator can bring new
   * proposals into every round, so the old ones must make room.
   */
  trim(named: Hash[], bound: Content[]): void {
    this.#wanted.clear()
    this.want(named)
    for (const { ledger } of bound) this.want(ledger.header.proposals)
    for (const [hash, proposal] of this.#byHash) {
      if (!this.#wanted.has(hash) && this.#first.get(proposal.validator) !== proposal) this.#byHash.delete(hash)
    }
    const isFull = this.#contents.size > LEDGERS_MAX
    for (const [hash, { proposals }] of this.#contents) {
      if (bound.some(({ ledger }) => ledger.hash === hash)) continue
      if (isFull || proposals.some((proposal) => !this.#byHash.has(proposal.hash))) this.#contents.delete(hash)
    }
    for (const [key, hash] of this.#built) if (!this.#contents.has(hash)) this.#built.delete(key)
  }
}
