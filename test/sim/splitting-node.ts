import { blake3Hex } from '../../src/base/crypto/index.ts'
import type { Hash, Proposal, PublicKey, Vote } from '../../src/base/model/index.ts'
import type { Plot } from './colluding-node.ts'
import type { ClosedLedger, Message, Peer } from './messages.ts'
import type { Scene } from './scene.ts'

/** Votes for this hash count as dissent from every ledger. */
const DECOY = blake3Hex(Buffer.from('decoy'))

/**
 * One of the validators that attack pledges. Mostly they let the lucky node alone close a ledger unanimously, keep the
 * others from locking, and put another ledger to the vote. In every third ledger they instead show each node another
 * proposal and fall silent, so that the nodes pledge to different ledgers.
 */
export class SplittingNode implements Peer {
  readonly index: number
  readonly key: PublicKey
  readonly up = true
  readonly #scene: Scene
  readonly #plot: Plot
  readonly #lucky: number

  constructor(scene: Scene, index: number, key: PublicKey, plot: Plot, lucky: number) {
    this.#scene = scene
    this.index = index
    this.key = key
    this.#plot = plot
    this.#lucky = lucky
  }

  start(): void {}

  receive(message: Message, from: number): void {
    if (this.#scene.isByzantine(from)) return
    if (message.type === 'proposal') this.#onProposal(message.proposal)
    else if (message.type === 'vote') this.#onVote(message.vote, from)
  }

  serveProposal(hash: Hash): Proposal | null {
    return this.#plot.proposals.get(hash) ?? null
  }

  serveVotedUntil(): null {
    return null
  }

  serveLedgers(): ClosedLedger[] {
    return []
  }

  get #splitsProposals(): boolean {
    return this.#plot.seq % 3 === 0
  }

  #tell(to: number, message: Message): void {
    if (!this.#scene.isByzantine(to)) this.#scene.send(this.index, to, message)
  }

  #onProposal(heard: Proposal): void {
    this.#plot.enterSeq(heard.seq)
    const { seq, lcl, timeMs, result, hash } = heard
    if (seq !== this.#plot.seq) return
    this.#plot.proposals.set(hash, heard)
    if (!this.#plot.once(`${this.index} proposes`)) return
    const unsigned = { validator: this.key, seq, lcl, timeMs, result, users: [], inputs: [], approvals: [] }
    for (const { index } of this.#scene.peers) {
      const variant = this.#splitsProposals ? this.#scene.random.between(0, 2) : 0
      const proposal = this.#scene.signProposal({ ...unsigned, timeMs: timeMs + variant })
      this.#plot.proposals.set(proposal.hash, proposal)
      this.#tell(index, { type: 'proposal', proposal })
    }
  }

  #onVote(heard: Vote, from: number): void {
    this.#plot.enterSeq(heard.seq)
    const { seq, round, kind, hash } = heard
    if (seq !== this.#plot.seq || this.#splitsProposals) return
    for (const at of [round, round + 1]) this.#coordinate(at, from)
    const helps = (round === 0 && kind === 'prevote' && from === this.#lucky) || this.#plot.ledgers.has(hash ?? '')
    const value = helps ? hash : kind === 'prevote' ? DECOY : null
    const vote = this.#scene.signVote({ validator: this.key, seq, round, kind, hash: value, proposals: [] })
    this.#tell(from, { type: 'vote', vote })
  }

  /** The candidate leaves out a proposal, and is therefore not the ledger of round 0. */
  #coordinate(round: number, to: number): void {
    const { seq } = this.#plot
    const tip = this.#scene.tipAt(seq - 1)
    if (tip === null || round === 0) return
    const config = this.#scene.configAt(seq)
    const chosen = [...this.#plot.proposals.values()].slice(0, this.#scene.quorum)
    if (config.unl[(seq + round) % config.unl.length] !== this.key || chosen.length < this.#scene.quorum) return
    const { hash, header } = this.#scene.closeLedger(tip, chosen, config)
    this.#plot.ledgers.add(hash)
    const unsigned = { validator: this.key, seq, round, hash, proposals: header.proposals, prevotes: null }
    this.#tell(to, { type: 'candidate', candidate: this.#scene.signCandidate(unsigned) })
  }
}
