import type { ConsensusConfig, PublicKey } from '../../src/base/model/index.ts'
import { Consensus } from '../../src/consensus/consensus.ts'
import type { ConsensusEffect, ConsensusEvent } from '../../src/consensus/events.ts'
import { hashOf, makeConfig, makeProposal, RESULT, TIP } from '../unit/consensus/helpers.ts'
import { Clock } from './clock.ts'
import { Random } from './random.ts'

export const EXECUTION_MS = 100
const ANSWER = { ...RESULT, outputsRoot: hashOf('answer') }

/** A validator that executes one ledger after another. */
class PacedValidator {
  readonly key: PublicKey
  private readonly net: PacedNet
  /** Its first execution takes so much longer, ms. */
  private delayMs: number
  readonly core: Consensus
  #executed = TIP.seq
  #isExecuting = false

  constructor(key: PublicKey, net: PacedNet, delayMs: number) {
    this.key = key
    this.net = net
    this.delayMs = delayMs
    this.core = new Consensus({ self: key, config: net.config, tip: { ...TIP, inputCount: 1 } })
  }

  start(): void {
    this.#perform(this.core.start())
    this.#execute()
  }

  hear(event: ConsensusEvent): void {
    this.#perform(this.core.step(event))
  }

  #execute(): void {
    if (this.#isExecuting || this.#executed > this.core.tip.seq) return
    this.#isExecuting = true
    const takesMs = EXECUTION_MS + this.delayMs
    this.delayMs = 0
    this.net.clock.schedule(takesMs, () => {
      this.#isExecuting = false
      const seq = this.#executed++
      if (this.net.load === 'busy') this.hear({ type: 'inputs-waiting' })
      this.hear({ type: 'executed', seq, result: ANSWER, measures: { executionMs: takesMs, delayMs: 0 } })
      this.#execute()
    })
  }

  #perform(effects: ConsensusEffect[]): void {
    const { clock } = this.net
    for (const effect of effects) {
      if (effect.type === 'timer') {
        clock.schedule(effect.delayMs, () => this.hear({ type: 'timer', timer: effect.timer }))
      } else if (effect.type === 'propose') {
        const proposal = makeProposal(this.key, { tip: this.core.tip, result: ANSWER, timeMs: 2000 + clock.nowMs })
        this.net.send(this, { type: 'proposal', proposal: { ...proposal, slow: effect.slow } })
      } else if (effect.type === 'attest') {
        this.net.send(this, { type: 'attestation', attestation: { ...effect, validator: this.key } })
      } else if (effect.type === 'result-certain') {
        this.net.answered.add(this.key)
      } else if (effect.type === 'resend') {
        this.net.waste.resends++
      } else if (effect.type === 'vote') {
        if (effect.round > 0) this.net.waste.laterVotes++
        const { seq, round, kind, hash, proposals } = effect
        const signature = new Uint8Array(64)
        this.net.send(this, {
          type: 'vote',
          vote: { validator: this.key, seq, round, kind, hash, proposals, signature }
        })
      } else if (effect.type === 'close') {
        this.net.closed(effect.ledger.header.seq, effect.ledger.header.proposals.length)
        this.#execute()
      }
    }
  }
}

/** A network without faults, in which only the executions take different times. */
export class PacedNet {
  readonly load: 'busy' | 'one input'
  private readonly delayMaxMs: number
  readonly clock = new Clock()
  readonly config: ConsensusConfig
  /** The validators that have answered before the next ledger. */
  readonly answered = new Set<PublicKey>()
  readonly validators: PacedValidator[]
  /** How many proposals each ledger is made of. */
  readonly sizes = new Map<number, number>()
  readonly waste = { resends: 0, laterVotes: 0 }
  readonly #random = new Random(7)

  /** @param lateMs how much longer each validator's first execution takes */
  constructor(lateMs: number[], load: 'busy' | 'one input', delayMaxMs = 4) {
    this.load = load
    this.delayMaxMs = delayMaxMs
    this.config = makeConfig(lateMs.length)
    this.validators = this.config.unl.map((key, index) => new PacedValidator(key, this, lateMs[index]!))
  }

  send(from: PacedValidator, event: ConsensusEvent): void {
    for (const to of this.validators) {
      this.clock.schedule(to === from ? 0 : this.#random.between(1, this.delayMaxMs), () => to.hear(event))
    }
  }

  closed(seq: number, proposals: number): void {
    this.sizes.set(seq, proposals)
  }
}
