/**
 * Plays everybody else against one consensus core. The driver has verified the signatures of what the core gets, so
 * the core is fed events. Any validator may send anything, even under the core's own key, and certified ledgers may
 * contradict its lock or change the UNL. The input's bytes choose the messages, the timers, and restarts from a torn
 * journal.
 */

import type { ConsensusConfig, Ledger, Proposal, PublicKey, VoteKind, VoteSet } from '../../../src/base/model/index.ts'
import { closeLedger, type LedgerTip } from '../../../src/consensus/close-ledger.ts'
import { Consensus } from '../../../src/consensus/consensus.ts'
import type { ConsensusEffect, ConsensusEvent, Journaled, Timer } from '../../../src/consensus/events.ts'
import { Random } from '../../sim/random.ts'
import { hashOf, makeConfig, makeProposal, RESULT, TIP } from '../../unit/consensus/helpers.ts'
import { target } from '../engine/target.ts'

const SIGNATURE = new Uint8Array(64)
const INPUT_BYTES = 600
const SEEDS = 50
const FAR_ROUNDS = [9, 40, 2 ** 31, 2 ** 32 - 1]

class Game {
  readonly #input: Uint8Array
  /** The config in force, which a certified ledger may replace. */
  #config: ConsensusConfig
  readonly #self: PublicKey
  readonly #wire: number
  /** What the core has signed or done, by which the fuzzer tells games apart. */
  readonly #seen = new Set<string>()
  #at = 0
  #core: Consensus
  #journaled: Journaled | null = null
  #timers: Timer[] = []
  /** The core's own messages, which have yet to come back to it. */
  #own: ConsensusEvent[] = []

  constructor(input: Uint8Array) {
    this.#input = input
    this.#config = this.#drawConfig()
    this.#self = this.#pick(this.#config.unl)
    this.#wire = this.#pick([7, 6, 5, 2])
    this.#core = this.#makeCore({ ...TIP, inputCount: 1 })
  }

  play(): string {
    this.#perform(this.#core.start())
    while (this.#at < this.#input.length) {
      this.#move()
      if (this.#draw(4) > 0) for (const event of this.#own.splice(0)) this.#step(event)
    }
    return [...this.#seen].sort().join()
  }

  #draw(below: number): number {
    return (this.#input[this.#at++] ?? 0) % below
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#draw(items.length)] as T
  }

  #move(): void {
    const move = this.#draw(32)
    if (move < 4) this.#propose()
    else if (move < 13) this.#vote('prevote')
    else if (move < 18) this.#vote('precommit')
    else if (move < 23) this.#nominate()
    else if (move < 27) this.#expireTimer()
    else if (move < 29) this.#execute()
    else if (move < 31) this.#restart()
    else if (this.#draw(4) === 0) this.#certify()
  }

  /** A smaller UNL may lack the core's own key, which makes it an observer. */
  #drawConfig(): ConsensusConfig {
    return makeConfig(this.#pick([4, 4, 4, 5, 7, 1, 2, 3]), this.#pick([67, 67, 80, 100]))
  }

  /** Mostly all validators, since little happens without a quorum. */
  #drawSenders(): PublicKey[] {
    const { unl } = this.#config
    const mask = this.#draw(256)
    if (mask >= 160) return [...unl, hashOf('stranger')].filter((_, index) => (mask >> index) % 2 === 1)
    return mask < 60 ? unl : unl.filter((key) => key !== this.#self)
  }

  #drawRound(): number {
    if (this.#draw(64) === 63) return this.#pick(FAR_ROUNDS)
    return Math.max(0, this.#core.round + this.#pick([0, 0, 0, 0, 0, 1, 1, -1, -2]))
  }

  #drawSeq(): number {
    return this.#core.seq + (this.#draw(16) === 15 ? this.#pick([1, 1, -1, 2]) : 0)
  }

  #proposalsOf(validators: readonly PublicKey[], salt: string): Proposal[] {
    return validators.map((validator) => makeProposal(validator, { tip: this.#core.tip, salt }))
  }

  /** One of a few rival ledgers, so that votes often meet. */
  #drawLedger(): Ledger {
    const { unl } = this.#config
    const validators = this.#pick([unl, unl, unl.slice(0, this.#core.quorum), unl.slice(0, 1)])
    return closeLedger(this.#core.tip, this.#proposalsOf(validators, this.#pick(['', '', 'second'])), this.#config)
  }

  #drawVotes(round: number, hash: string): VoteSet {
    const signatures = this.#drawSenders().map((validator) => ({ validator, signature: SIGNATURE }))
    return { seq: this.#drawSeq(), round, hash, signatures }
  }

  #propose(): void {
    const proposals = this.#proposalsOf(this.#drawSenders(), this.#pick(['', '', 'second']))
    for (const proposal of proposals) this.#step({ type: 'proposal', proposal })
  }

  #vote(kind: VoteKind): void {
    const isNil = this.#draw(4) < (kind === 'prevote' ? 1 : 3)
    const ledger = isNil ? null : this.#drawLedger()
    const hint = this.#draw(8) === 7 ? this.#drawLedger() : ledger
    const proposals = hint?.header.proposals ?? []
    const vote = { seq: this.#drawSeq(), round: this.#drawRound(), kind, hash: ledger?.hash ?? null, proposals }
    for (const validator of this.#drawSenders()) {
      this.#step({ type: 'vote', vote: { ...vote, validator, signature: SIGNATURE } })
    }
  }

  #nominate(): void {
    const { hash, header } = this.#drawLedger()
    const round = this.#drawRound()
    const validRound = Math.max(0, round - this.#draw(4))
    const votedFor = this.#draw(8) === 7 ? this.#drawLedger().hash : hash
    const prevotes = this.#draw(3) === 0 ? null : this.#drawVotes(validRound, votedFor)
    const candidate = { seq: this.#drawSeq(), round, hash, proposals: header.proposals, prevotes }
    for (const validator of this.#drawSenders()) {
      this.#step({ type: 'candidate', candidate: { ...candidate, validator } })
    }
  }

  #expireTimer(): void {
    const count = 1 + this.#draw(4)
    for (const timer of this.#timers.splice(-count)) this.#step({ type: 'timer', timer })
  }

  #execute(): void {
    const { seq, tip } = this.#core
    const result = { ...RESULT, stateRoot: this.#pick([RESULT.stateRoot, TIP.stateRoot]) }
    this.#step({ type: 'executed', seq: tip.seq, result })
    if (this.#draw(2) === 0) this.#step({ type: 'inputs-waiting' })
    for (const validator of this.#drawSenders()) {
      this.#step({ type: 'attestation', attestation: { validator, seq, lcl: tip.hash, result } })
    }
  }

  #certify(): void {
    const ledger = { ...this.#drawLedger(), config: this.#draw(2) === 0 ? this.#drawConfig() : null }
    this.#step({ type: 'certified', ledger, certificate: this.#drawVotes(0, ledger.hash) })
  }

  #restart(): void {
    const journaled = this.#journaled
    if (journaled !== null && this.#draw(3) === 0) {
      // A torn or damaged end loses the last vote. A lock goes with its precommit, while a pledge stays.
      const lost = journaled.votes.pop()
      if (lost?.kind === 'precommit' && lost.hash !== null) journaled.lock = null
    }
    this.#timers = []
    this.#own = []
    this.#core = this.#makeCore(this.#core.tip)
    this.#perform(this.#core.start())
  }

  #makeCore(tip: LedgerTip): Consensus {
    const isLost = this.#draw(16) === 15
    return new Consensus({
      self: this.#self,
      config: this.#config,
      tip,
      journaled: this.#journaled && { ...this.#journaled, votes: [...this.#journaled.votes] },
      abstentionReasons: isLost ? [{ cause: 'journal-lost', untilMs: tip.timeMs }] : [],
      wireOf: () => this.#wire
    })
  }

  #step(event: ConsensusEvent): void {
    this.#perform(this.#core.step(event))
    if (this.#core.config !== this.#config) this.#seen.add('new config')
    this.#config = this.#core.config
  }

  #journalOf(seq: number): Journaled {
    if (this.#journaled?.seq !== seq) this.#journaled = { seq, proposal: null, votes: [], lock: null }
    return this.#journaled
  }

  #perform(effects: ConsensusEffect[]): void {
    const validator = this.#self
    for (const effect of effects) {
      if (effect.type === 'timer') this.#timers.push(effect.timer)
      else if (effect.type === 'close') this.#seen.add('close')
      else if (effect.type === 'attest') this.#journalOf(effect.seq).attested = effect.result
      else if (effect.type === 'candidate') this.#own.push({ type: 'candidate', candidate: { ...effect, validator } })
      else if (effect.type === 'propose') {
        const proposal = makeProposal(validator, { tip: this.#core.tip, result: effect.result })
        this.#journalOf(effect.seq).proposal = proposal
        this.#own.push({ type: 'proposal', proposal })
      } else if (effect.type === 'vote') this.#recordVote(effect)
    }
  }

  #recordVote(effect: Extract<ConsensusEffect, { type: 'vote' }>): void {
    const { seq, round, kind, hash, lock } = effect
    const journaled = this.#journalOf(seq)
    const bound = journaled.lock
    if (kind === 'prevote' && hash !== null && bound !== null && bound.ledger.hash !== hash) {
      this.#seen.add(bound.prevotes === null ? 'pledge released' : 'lock released')
    }
    if (lock !== null) this.#seen.add(lock.prevotes === null ? 'pledge' : 'lock')
    journaled.votes.push({ round, kind, hash })
    journaled.lock = lock ?? bound
    this.#own.push({ type: 'vote', vote: { ...effect, validator: this.#self, signature: SIGNATURE } })
  }
}

function drawInput(seed: number): Uint8Array {
  const random = new Random(seed)
  return Uint8Array.from({ length: INPUT_BYTES }, () => random.between(0, 255))
}

export const consensusTargets = [
  target(
    'consensus-core',
    'no messages, timers or restarts break an invariant of the core, however many validators lie',
    () => ({
      shape: 'bytes',
      errors: [],
      maxBytes: 2 * INPUT_BYTES,
      seeds: Array.from({ length: SEEDS }, (_, seed) => drawInput(seed)),
      run: (input) => new Game(input).play()
    }),
    0.05
  )
]
