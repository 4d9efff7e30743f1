import type { Signed } from '../../../src/base/codec/index.ts'
import type { ConfigApproval, Hash, Proposal, PublicKey } from '../../../src/base/model/index.ts'
import type { OwnProposal } from '../../../src/engine/replication/driver/proposal-pool.ts'
import { Liar } from '../scenes/liar.ts'
import type { Described, Member, VirtualNet } from '../scenes/virtual-net.ts'
import type { Cue, Draft, Phase, Plot, Rule } from './plot.ts'

const UNKNOWN = 'ee'.repeat(32)

interface Round {
  seq: number
  round: number
  candidate: Hash | null
  prevotes: Map<Member, Hash | null>
}

/** Carries out a plot. It sees each honest message as it is sent, and all that the honest validators hold. */
export class Plotter extends Liar {
  phase: Phase
  /** The proposals in the requests that it has left open. */
  stalled = 0
  readonly #net: VirtualNet
  readonly #plot: Plot
  /** The honest validators, the victim first. */
  readonly #cast: Member[]
  readonly #rounds = new Map<string, Round>()
  /** Its proposals for the newest seq, by their purpose. */
  readonly #drafts = new Map<string, OwnProposal>()
  readonly #contents = new Map<Hash, Hash[]>()
  readonly #lists = new Map<PublicKey, Signed>()
  #seq = 0

  constructor(net: VirtualNet, plot: Plot) {
    super(net, plot.place)
    this.#net = net
    this.#plot = plot
    this.#cast = [this.victim, ...this.honest.filter((member) => member !== this.victim)]
    this.phase = plot.main
    this.member.script = () => {}
    this.member.serve = async (hashes, to) => {
      const index = this.#cast.indexOf(to)
      const answer = this.phase.answers[index]
      if (answer === 'stall') {
        this.stalled += hashes.length
        await new Promise(() => {})
      }
      const isItsTurn = this.#turnOf(to.driver!.round) % this.#cast.length === index
      const serves = answer === 'serve' || (answer === 'in turns' && isItsTurn)
      return serves ? hashes.flatMap((hash) => this.member.pool.whole(hash) ?? []) : []
    }
  }

  get victim(): Member {
    return this.honest[this.#plot.victim]!
  }

  see(from: Member, message: Described): void {
    if (message.type === 'approvals') this.#lists.set(from.key, message.signed)
    if (message.type === 'approvals' || message.type === 'evidence' || message.seq < this.#seq) return
    const { seq } = message
    if (seq > this.#seq) this.#drafts.clear()
    this.#seq = seq
    if (message.type === 'proposal' && this.proposalsOf(seq).length === this.honest.length) this.#cue('begun', 0)
    if (message.type !== 'vote' && message.type !== 'candidate') return
    const { round, hash, proposals } = message
    const state = this.#roundOf(round)
    if (hash !== null && proposals.length > 0) this.#contents.set(hash, proposals)
    this.#cue('begun', round)
    if (message.type === 'candidate') {
      if (from !== this.coordinatorOf(seq, round)) return
      state.candidate = hash
      this.#cue('candidate', round)
    } else if (message.kind === 'prevote') {
      state.prevotes.set(from, hash)
      this.#cue('first prevote', round)
      if (state.prevotes.size === this.honest.length) this.#cue('last prevote', round)
    } else {
      this.#cue('first precommit', round)
      if (hash === null) this.#cue('begun', round + 1)
    }
  }

  /** Numbers the rounds that the liar coordinates. Any other round has the number of its next one. */
  #turnOf(round: number): number {
    const n = this.#net.members.length
    return Math.ceil((this.#seq + Math.max(1, round) - this.#plot.place) / n)
  }

  #roundOf(round: number): Round {
    const name = `${this.#seq} ${round}`
    const state = this.#rounds.get(name) ?? { seq: this.#seq, round, candidate: null, prevotes: new Map() }
    this.#rounds.set(name, state)
    return state
  }

  #cue(cue: Cue, round: number): void {
    if (!this.isNew(this.#seq, round, cue)) return
    const state = this.#roundOf(round)
    for (const rule of this.phase.rules) if (rule.cue === cue) setTimeout(() => this.#follow(rule, state), rule.afterMs)
  }

  #follow(rule: Rule, state: Round): void {
    const { seq, round } = state
    const { kind } = rule
    const theirs = this.proposalsOf(seq)
    if (seq !== this.#seq || theirs.length < this.honest.length - 1) return
    const recipients = this.#cast.filter((_, index) => (rule.to >> index) & 1)
    if (kind === 'approvals') this.#sendApprovals(theirs[0]!.approvals, recipients)
    else if (kind === 'candidate' && (round === 0 || this.coordinatorOf(seq, round) !== this.member)) return
    for (const to of kind === 'approvals' ? [] : recipients) {
      const own = (): OwnProposal => this.#draftFor(rule.draft, round, to, theirs[0]!)
      if (kind === 'proposal') {
        const drafted = own()
        if (this.isNew(drafted.proposal.hash, to.key)) this.propose(drafted, [to])
        continue
      }
      const build = (): Hash => (rule.draft === 'stale' ? UNKNOWN : this.#build(own().proposal, theirs))
      if (kind === 'candidate') {
        const hash = rule.value === 'unknown' ? UNKNOWN : this.#ifHarmless(build())
        state.candidate = hash
        this.member.sendCandidate({ seq, round, hash, proposals: this.#hintOf(rule, hash, to) }, [to])
        continue
      }
      for (const [ahead, value] of this.#valuesOf(rule, state, build).entries()) {
        const vote = { seq, round: round + ahead, hash: value && this.#ifHarmless(value) }
        const hint = this.#hintOf(rule, vote.hash, to)
        if (kind !== 'precommit') this.member.sendVote({ ...vote, kind: 'prevote' }, [to], hint)
        if (kind !== 'prevote') this.member.sendVote({ ...vote, kind: 'precommit' }, [to])
      }
    }
  }

  /** Its list shares the others' approvals, and its proposals take that back. */
  #sendApprovals(approvals: ConfigApproval[], to: Member[]): void {
    const signed = this.member.pool.approvalBook?.renew(this.victim.driver!.tip, approvals)
    if (signed) this.member.send({ type: 'approvals', signed }, to)
  }

  #draftFor(draft: Draft, round: number, to: Member, model: Proposal): OwnProposal {
    const name = `${draft} ${draft === 'common' ? '' : draft === 'fresh' ? this.#turnOf(round) : to.key}`
    const known = this.#drafts.get(name)
    if (known !== undefined) return known
    const { accuses, carries } = this.#plot
    const own = this.draft(model, {
      seq: draft === 'stale' ? model.seq - 1 : model.seq,
      slow: accuses && this.#net.config.wireVersion! >= 6 ? [this.victim.key] : [],
      approvalLists: carries ? [...this.#lists.keys()].sort().map((key) => this.#lists.get(key)!) : []
    })
    this.#drafts.set(name, own)
    return own
  }

  #build(own: Proposal, theirs: Proposal[]): Hash {
    const taken = theirs.filter(({ validator }) => !this.#plot.omits || validator !== this.victim.key)
    const { hash, header } = this.ledgerOf([...taken, own])
    this.#contents.set(hash, header.proposals)
    return hash
  }

  #valuesOf({ value }: Rule, { candidate, prevotes }: Round, build: () => Hash): (Hash | null)[] {
    if (value === 'nil' || value === 'unknown') return [value === 'nil' ? null : UNKNOWN]
    const voted = [...prevotes.values()].filter((hash) => hash !== null)
    if (value === 'each') return [...new Set(voted)]
    const countOf = (hash: Hash): number => voted.filter((other) => other === hash).length
    const leading = voted.toSorted((a, b) => countOf(b) - countOf(a))[0] ?? candidate
    return [value === 'leading' && leading !== null ? leading : build()]
  }

  /** The liar never backs a ledger that removes it. */
  #ifHarmless(hash: Hash): Hash {
    if (this.victim.approvals.length === 0) return hash
    const all = [...this.proposalsOf(this.#seq), ...[...this.#drafts.values()].map(({ proposal }) => proposal)]
    const proposals = all.filter((proposal) => this.#contents.get(hash)?.includes(proposal.hash))
    return proposals.length > 0 && this.ledgerOf(proposals).config !== null ? UNKNOWN : hash
  }

  #hintOf({ hint }: Rule, hash: Hash | null, to: Member): Hash[] {
    const truth = (hash !== null && this.#contents.get(hash)) || []
    if (hint === 'true' || hint === 'none') return hint === 'true' ? truth : []
    const drafts = [...this.#drafts.values()].map(({ proposal }) => proposal.hash)
    const lacking = drafts.filter((draft) => to.pool.whole(draft) === undefined)
    if (hint === 'reversed') lacking.reverse()
    // A hint counts only with as many proposals as a ledger can have.
    const honest = this.proposalsOf(this.#seq).map((proposal) => proposal.hash)
    return [...lacking, ...honest].slice(0, this.#net.members.length)
  }
}
