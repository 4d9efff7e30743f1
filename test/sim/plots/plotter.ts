import type { Signed } from '../../../src/codec/index.js'
import type { ConfigWish, Hash, Proposal, PublicKey } from '../../../src/model/index.js'
import type { OwnProposal } from '../../../src/node/driver/proposal-pool.js'
import { Liar } from '../scenes/liar.js'
import type { Described, Member, VirtualNet } from '../scenes/virtual-net.js'
import type { Cue, Draft, Phase, Plot, Rule } from './plot.js'

const UNKNOWN = 'ee'.repeat(32)

interface Attempt {
  seq: number
  attempt: number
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
  readonly #attempts = new Map<string, Attempt>()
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
      const isItsTurn = this.#turnOf(to.driver!.attempt) % this.#cast.length === index
      const serves = answer === 'serve' || (answer === 'in turns' && isItsTurn)
      return serves ? hashes.flatMap((hash) => this.member.pool.whole(hash) ?? []) : []
    }
  }

  get victim(): Member {
    return this.honest[this.#plot.victim]!
  }

  see(from: Member, message: Described): void {
    if (message.type === 'wishes') this.#lists.set(from.key, message.signed)
    if (message.type === 'wishes' || message.type === 'evidence' || message.seq < this.#seq) return
    const { seq } = message
    if (seq > this.#seq) this.#drafts.clear()
    this.#seq = seq
    if (message.type === 'proposal' && this.proposalsOf(seq).length === this.honest.length) this.#cue('begun', 0)
    if (message.type !== 'vote' && message.type !== 'candidate') return
    const { attempt, hash, proposals } = message
    const state = this.#attemptOf(attempt)
    if (hash !== null && proposals.length > 0) this.#contents.set(hash, proposals)
    this.#cue('begun', attempt)
    if (message.type === 'candidate') {
      if (from !== this.coordinatorOf(seq, attempt)) return
      state.candidate = hash
      this.#cue('candidate', attempt)
    } else if (message.kind === 'prevote') {
      state.prevotes.set(from, hash)
      this.#cue('first prevote', attempt)
      if (state.prevotes.size === this.honest.length) this.#cue('last prevote', attempt)
    } else {
      this.#cue('first precommit', attempt)
      if (hash === null) this.#cue('begun', attempt + 1)
    }
  }

  /** Numbers the attempts that the liar coordinates. Any other attempt has the number of its next one. */
  #turnOf(attempt: number): number {
    const n = this.#net.members.length
    return Math.ceil((this.#seq + Math.max(1, attempt) - this.#plot.place) / n)
  }

  #attemptOf(attempt: number): Attempt {
    const name = `${this.#seq} ${attempt}`
    const state = this.#attempts.get(name) ?? { seq: this.#seq, attempt, candidate: null, prevotes: new Map() }
    this.#attempts.set(name, state)
    return state
  }

  #cue(cue: Cue, attempt: number): void {
    if (!this.isNew(this.#seq, attempt, cue)) return
    const state = this.#attemptOf(attempt)
    for (const rule of this.phase.rules) if (rule.cue === cue) setTimeout(() => this.#follow(rule, state), rule.afterMs)
  }

  #follow(rule: Rule, state: Attempt): void {
    const { seq, attempt } = state
    const { kind } = rule
    const theirs = this.proposalsOf(seq)
    if (seq !== this.#seq || theirs.length < this.honest.length - 1) return
    const recipients = this.#cast.filter((_, index) => (rule.to >> index) & 1)
    if (kind === 'wishes') this.#sendWishes(theirs[0]!.wishes, recipients)
    else if (kind === 'candidate' && (attempt === 0 || this.coordinatorOf(seq, attempt) !== this.member)) return
    for (const to of kind === 'wishes' ? [] : recipients) {
      const own = (): OwnProposal => this.#draftFor(rule.draft, attempt, to, theirs[0]!)
      if (kind === 'proposal') {
        const drafted = own()
        if (this.isNew(drafted.proposal.hash, to.key)) this.propose(drafted, [to])
        continue
      }
      const build = (): Hash => (rule.draft === 'stale' ? UNKNOWN : this.#build(own().proposal, theirs))
      if (kind === 'candidate') {
        const hash = rule.value === 'unknown' ? UNKNOWN : this.#ifHarmless(build())
        state.candidate = hash
        this.member.sendCandidate({ seq, attempt, hash, proposals: this.#hintOf(rule, hash, to) }, [to])
        continue
      }
      for (const [ahead, value] of this.#valuesOf(rule, state, build).entries()) {
        const vote = { seq, attempt: attempt + ahead, hash: value && this.#ifHarmless(value) }
        const hint = this.#hintOf(rule, vote.hash, to)
        if (kind !== 'precommit') this.member.sendVote({ ...vote, kind: 'prevote' }, [to], hint)
        if (kind !== 'prevote') this.member.sendVote({ ...vote, kind: 'precommit' }, [to])
      }
    }
  }

  /** Its list shares the others' wishes, and its proposals take that back. */
  #sendWishes(wishes: ConfigWish[], to: Member[]): void {
    const signed = this.member.pool.wishBook?.renew(this.victim.driver!.tip, wishes)
    if (signed) this.member.send({ type: 'wishes', signed }, to)
  }

  #draftFor(draft: Draft, attempt: number, to: Member, model: Proposal): OwnProposal {
    const name = `${draft} ${draft === 'common' ? '' : draft === 'fresh' ? this.#turnOf(attempt) : to.key}`
    const known = this.#drafts.get(name)
    if (known !== undefined) return known
    const { accuses, carries } = this.#plot
    const own = this.draft(model, {
      seq: draft === 'stale' ? model.seq - 1 : model.seq,
      slow: accuses && this.#net.config.wireVersion! >= 6 ? [this.victim.key] : [],
      wishLists: carries ? [...this.#lists.keys()].sort().map((key) => this.#lists.get(key)!) : []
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

  #valuesOf({ value }: Rule, { candidate, prevotes }: Attempt, build: () => Hash): (Hash | null)[] {
    if (value === 'nil' || value === 'unknown') return [value === 'nil' ? null : UNKNOWN]
    const voted = [...prevotes.values()].filter((hash) => hash !== null)
    if (value === 'each') return [...new Set(voted)]
    const countOf = (hash: Hash): number => voted.filter((other) => other === hash).length
    const leading = voted.toSorted((a, b) => countOf(b) - countOf(a))[0] ?? candidate
    return [value === 'leading' && leading !== null ? leading : build()]
  }

  /** The liar never backs a ledger that removes it. */
  #ifHarmless(hash: Hash): Hash {
    if (this.victim.wishes.length === 0) return hash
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
