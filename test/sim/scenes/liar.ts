import type { Hash, Ledger, Proposal } from '../../../src/base/model/index.ts'
import { closeLedger, nextTip, tipOf } from '../../../src/consensus/close-ledger.ts'
import type { OwnProposal, ProposalDraft } from '../../../src/engine/replication/driver/proposal-pool.ts'
import type { Member, VirtualNet } from './virtual-net.ts'

/** A node examines this many gossiped proposals of one validator for one seq. */
const EXAMINED = 3

/** What the scripts of a lying validator have in common. It reads the honest validators' pools, as it hears all. */
export class Liar {
  readonly member: Member
  readonly honest: Member[]
  readonly #net: VirtualNet
  readonly #done = new Set<string>()
  #drafts = 0

  constructor(net: VirtualNet, place: number) {
    this.#net = net
    this.member = net.members[place]!
    this.honest = net.members.filter((member) => member !== this.member)
  }

  /** True the first time for each step. */
  isNew(...step: unknown[]): boolean {
    return !this.#done.has(step.join()) && this.#done.add(step.join()).has(step.join())
  }

  coordinatorOf(seq: number, round: number): Member {
    return this.#net.members[(seq + round) % this.#net.members.length]!
  }

  /** The own proposals of those among `members` that have proposed for `seq`. */
  proposalsOf(seq: number, members = this.honest): Proposal[] {
    return members.flatMap(({ pool, key }) => pool.held().filter((held) => held.seq === seq && held.validator === key))
  }

  /** Signs a new proposal beside an honest one. */
  draft({ seq, lcl, result }: Proposal, fields: Partial<ProposalDraft> = {}): OwnProposal {
    const selection = { users: [], inputs: [] }
    return this.member.pool.create({ seq, lcl, result, timeMs: ++this.#drafts, selection, approvals: [], ...fields })
  }

  /** Gossips `own`, and fills the receivers' room so that they examine no other of this validator's proposals. */
  proposeOnly(own: OwnProposal, to: Member[]): void {
    const fillers = Array.from({ length: EXAMINED - 1 }, () => this.draft(own.proposal, { lcl: 'ab'.repeat(32) }))
    for (const each of [own, ...fillers]) this.propose(each, to)
  }

  propose({ whole }: OwnProposal, to: Member[]): void {
    this.member.send({ type: 'proposal', proposal: whole }, to)
  }

  ledgerOf(proposals: Proposal[]): Ledger {
    const { seq } = proposals[0]!
    const before = this.honest.find(({ ledgers }) => ledgers.length >= seq - 1)!.ledgers.slice(0, seq - 1)
    const last = before.at(-1)?.ledger
    const tip = last === undefined ? tipOf(this.#net.genesis) : nextTip(tipOf(this.#net.genesis), last)
    return closeLedger(
      tip,
      proposals,
      before.findLast(({ ledger }) => ledger.config)?.ledger.config ?? this.#net.config
    )
  }

  vote(seq: number, round: number, hash: Hash | null, to = this.honest, hint: Hash[] = []): void {
    this.member.sendVote({ seq, round, kind: 'prevote', hash }, to, hint)
    this.member.sendVote({ seq, round, kind: 'precommit', hash }, to)
  }
}
