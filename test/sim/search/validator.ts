import type { Candidate, Hash, Proposal, PublicKey, Vote } from '../../../src/base/model/index.ts'
import type { Consensus } from '../../../src/consensus/consensus.ts'
import type {
  ConsensusEffect,
  ConsensusEvent,
  ConsensusOptions,
  Journaled,
  Lock,
  Timer
} from '../../../src/consensus/events.ts'
import { RESULT } from '../../unit/consensus/helpers.ts'
import type { Clock } from '../clock.ts'
import { idOf } from '../ids.ts'
import { type ClosedLedger, SIGNATURE } from '../messages.ts'
import type { Core } from '../world.ts'

export type Message = Extract<ConsensusEvent, { type: 'proposal' | 'vote' | 'candidate' }>

/** What a validator needs of the network, and what it shows to whoever watches it. */
export interface Surroundings {
  clock: Clock
  /** What pings tell a validator of the network's delay. */
  delayMs: number
  broadcast(from: Validator, message: Message, isRepeat: boolean): void
  fetch(by: Validator, proposals: Hash[], from: PublicKey[]): void
  behind?(who: Validator, seq: number, from: PublicKey): void
  entered?(who: Validator): void
  timerSet?(who: Validator, timer: Timer, delayMs: number): void
  closed(who: Validator, closed: ClosedLedger): void
}

type Setup = Pick<ConsensusOptions, 'self' | 'config' | 'tip' | 'wireOf'>
type Journal = Omit<Journaled, 'votes'> & { votes: Vote[] }

/** As in the gossip intake, a message this near to the current round is taken only once. */
const NEAR_ROUNDS = 4

/** A Byzantine validator has several variants of its proposal. */
export function idOfProposal(validator: PublicKey, seq: number, variant = 0): Hash {
  return idOf(`proposal ${variant} of ${validator} for ${seq}`)
}

export function proposalOf(validator: PublicKey, tip: Setup['tip'], variant = 0): Proposal {
  const seq = tip.seq + 1
  const hash = idOfProposal(validator, seq, variant)
  return { hash, validator, seq, lcl: tip.hash, timeMs: seq, result: RESULT, users: [], inputs: [], approvals: [] }
}

/** The field of a proposal that names slow validators is absent without any. */
export function naming(slow: PublicKey[]): Pick<Proposal, 'slow'> {
  return slow.length > 0 ? { slow } : {}
}

export function placeOf(message: Message): { validator: PublicKey; seq: number; round: number } {
  if (message.type === 'proposal') return { validator: message.proposal.validator, seq: message.proposal.seq, round: 0 }
  return message.type === 'vote' ? message.vote : message.candidate
}

/**
 * An honest validator: a real core, and the least driver around it. Inputs always wait, and executions and writes take
 * no time. This is the only place of the search that turns effects into events.
 */
export class Validator {
  readonly key: PublicKey
  readonly ledgers: ClosedLedger[] = []
  readonly proposals = new Map<Hash, Proposal>()
  journal: Journal | null = null
  core: Consensus
  readonly #create: () => Consensus
  readonly #around: Surroundings
  readonly #heard = new Set<Message>()
  readonly #queue: ConsensusEvent[] = []
  #said: Message[] = []
  #isRunning = false
  #place = { seq: -1, round: -1 }

  constructor(code: Core, setup: Setup, around: Surroundings, journal: Journal | null = null) {
    this.key = setup.self
    this.journal = journal
    this.#around = around
    this.#create = () => {
      const last = this.ledgers.at(-1)
      return new code.Consensus({ ...setup, tip: last ? code.tipOf(last.ledger) : setup.tip, journaled: this.journal })
    }
    this.core = this.#create()
  }

  /** The lock or pledge in the journal. */
  get lock(): Lock | null {
    return this.journal?.seq === this.core.seq ? this.journal.lock : null
  }

  start(): void {
    const { proposal = null, votes = [] } = this.journal?.seq === this.core.seq ? this.journal : {}
    for (const held of this.lock?.proposals ?? []) this.proposals.set(held.hash, held)
    this.#said = votes.map((vote) => ({ type: 'vote', vote }))
    if (proposal !== null) this.#said.unshift({ type: 'proposal', proposal })
    this.#queue.push(...this.#stillCounting(this.core.round))
    this.#execute()
    this.#run(this.core.start())
  }

  restart(): void {
    this.core = this.#create()
    this.proposals.clear()
    this.#heard.clear()
    this.start()
  }

  hasHeard(message: Message): boolean {
    return this.#heard.has(message)
  }

  receive(message: Message): void {
    if (this.#heard.has(message)) return
    const { seq, round } = placeOf(message)
    const { core } = this
    if (seq === core.seq && round <= core.round + NEAR_ROUNDS) this.#heard.add(message)
    const isSurplus = message.type === 'vote' && message.vote.kind === 'prevote' && core.hasPrevoteQuorum(seq, round)
    if (message.type === 'vote' && (isSurplus || seq < core.seq)) {
      this.step({ type: 'late-vote', validator: message.vote.validator })
    } else this.step(message)
  }

  step(event: ConsensusEvent): void {
    this.#queue.push(event)
    if (!this.#isRunning) this.#run([])
  }

  #run(first: ConsensusEffect[]): void {
    this.#isRunning = true
    for (let effects = first; ;) {
      if (this.#place.seq !== this.core.seq || this.#place.round !== this.core.round) {
        this.#place = { seq: this.core.seq, round: this.core.round }
        this.#around.entered?.(this)
      }
      for (const effect of effects) this.#perform(effect)
      const event = this.#queue.shift()
      if (event === undefined) break
      if (event.type === 'proposal') this.proposals.set(event.proposal.hash, event.proposal)
      effects = this.core.step(event)
    }
    this.#isRunning = false
  }

  #perform(effect: ConsensusEffect): void {
    const { core, key: validator } = this
    switch (effect.type) {
      case 'propose': {
        const proposal = {
          ...proposalOf(validator, core.tip),
          seq: effect.seq,
          lcl: effect.lcl,
          ...naming(effect.slow)
        }
        this.#journalFor(effect.seq).proposal = proposal
        this.#say({ type: 'proposal', proposal })
        break
      }
      case 'vote': {
        const { seq, round, kind, hash, proposals, lock } = effect
        const vote: Vote = { validator, seq, round, kind, hash, proposals, signature: SIGNATURE }
        const journal = this.#journalFor(seq)
        journal.votes.push(vote)
        journal.lock = lock ?? journal.lock
        this.#say({ type: 'vote', vote })
        break
      }
      case 'candidate': {
        const { seq, round, hash, proposals, prevotes } = effect
        const candidate: Candidate = { validator, seq, round, hash, proposals, prevotes }
        this.#say({ type: 'candidate', candidate })
        break
      }
      case 'timer':
        this.#around.timerSet?.(this, effect.timer, effect.delayMs)
        this.#around.clock.schedule(effect.delayMs, () => {
          if (this.core === core && core.seq === effect.timer.seq) this.step({ type: 'timer', timer: effect.timer })
        })
        break
      case 'resend':
        for (const message of this.#stillCounting(effect.round)) this.#around.broadcast(this, message, true)
        break
      case 'fetch':
        this.#around.fetch(this, effect.proposals, [effect.from])
        break
      case 'behind':
        this.#around.behind?.(this, effect.seq, effect.from)
        break
      case 'close':
        this.ledgers.push(effect)
        this.#said = []
        this.#heard.clear()
        this.#around.closed(this, effect)
        this.#execute()
    }
  }

  #execute(): void {
    const measures = { executionMs: 0, delayMs: this.#around.delayMs }
    this.#queue.push({ type: 'inputs-waiting' }, { type: 'executed', seq: this.core.tip.seq, result: RESULT, measures })
  }

  #say(message: Message): void {
    this.#said.push(message)
    this.#queue.push(message)
    this.#around.broadcast(this, message, false)
  }

  /** The proposal, the messages of `round`, the votes of the round before, and the precommit of the lock. */
  #stillCounting(round: number): Message[] {
    const ofLock = this.#said.findLast(
      (said) => said.type === 'vote' && said.vote.kind === 'precommit' && said.vote.hash !== null
    )
    const isRecent = (said: Message): boolean => placeOf(said).round >= round - (said.type === 'vote' ? 1 : 0)
    return this.#said.filter((said) => said.type === 'proposal' || said === ofLock || isRecent(said))
  }

  #journalFor(seq: number): Journal {
    if (this.journal?.seq !== seq) this.journal = { seq, proposal: null, votes: [], lock: null }
    return this.journal
  }
}
