import { EMPTY_OUTPUTS_ROOT } from '../../../src/base/codec/index.ts'
import { WIRE } from '../../../src/base/model/wire.ts'
import { KEYS } from '../../../src/storage/ledger/keys.ts'
import { expectedQuorum } from '../profile.ts'
import type { Crowd } from './crowd.ts'
import type { Faults } from './faults.ts'
import type { Stage } from './stage.ts'
import { LEDGERS_PATH, type WholeNode } from './whole-node.ts'

/** Ledgers to be closed after the faults. */
const LEDGERS_AFTER = 4
/** An execution is settled by the next ledger, and that one may still be on its way to the contract. */
const UNSETTLED = 2

/** What must go on after the faults, and whether it does. */
export class Healing {
  readonly #stage: Stage
  readonly #crowd: Crowd
  readonly #faults: Faults
  /** Honest nodes that take part. */
  readonly #honest: readonly WholeNode[]
  readonly #goal: number
  /** Ledgers up to this one have their outputs at a node. */
  readonly #answered = new Map<WholeNode, number>()
  /** The node that was not well last. */
  #laggard: WholeNode | undefined

  private constructor(stage: Stage, crowd: Crowd, faults: Faults, honest: readonly WholeNode[]) {
    this.#stage = stage
    this.#crowd = crowd
    this.#faults = faults
    this.#honest = honest
    this.#goal = stage.checks.newest + LEDGERS_AFTER
  }

  /** Draws who takes part from here on. Byzantine nodes go on as they did. */
  static choose(stage: Stage, faults: Faults): { healed: WholeNode[]; isQuorumAlone: boolean } {
    const { random, checks, nodes, profile } = stage
    const { unl, threshold } = checks.config
    const quorum = expectedQuorum(unl.length, threshold)
    const validators = nodes.filter((node) => unl.includes(node.publicKey) && !stage.isLiar(node))
    // Who has lost its journal is silent for a while: the others must be a quorum. A change of the UNL may still be on its way.
    const mayBeSilent = faults.lost.size > 0
    // The wire version rises only while all validators are there.
    const needsAll = profile.changeEveryMs > 0 || profile.firstWire < WIRE.newest || profile.raisesHistory === true
    if (random.chance(0.6) || mayBeSilent || needsAll) {
      return { healed: [...nodes], isQuorumAlone: false }
    }
    const chosen = random.shuffle(validators).slice(0, quorum)
    const healed = nodes.filter((node) => chosen.includes(node) || stage.isLiar(node))
    return { healed, isQuorumAlone: chosen.length < validators.length }
  }

  static begin(stage: Stage, crowd: Crowd, faults: Faults): Healing {
    stage.hub.heal()
    const healed = stage.healed ?? []
    for (const node of stage.nodes) {
      node.machine.repairDisk()
      if (!healed.includes(node)) {
        if (node.isRunning) {
          node.crash('kill')
          stage.checks.crashed(node, 'kill')
        }
      } else if (!node.isRunning) node.start()
    }
    const honest = healed.filter((node) => !stage.isLiar(node))
    return new Healing(stage, crowd, faults, honest)
  }

  /** All ledgers are here, sound and executed, their outputs kept, and the users who are connected then are answered. */
  isDone(): boolean {
    this.#letGoOn()
    if (!this.#crowd.isProbing && this.#stage.openRollout !== null) return false
    if (this.#crowd.isProbing && this.#crowd.unanswered > 0) return false
    // Who is still fetching ledgers has not caught up, whatever it has executed.
    const goal = Math.max(this.#goal, this.#stage.checks.newest - UNSETTLED)
    // Who was not well a moment ago will not be so now, mostly: the others need not be looked at.
    if (this.#laggard !== undefined && !this.#isWell(this.#laggard, goal)) return false
    this.#laggard = this.#honest.find((of) => !this.#isWell(of, goal))
    if (this.#laggard !== undefined) return false
    if (!this.#crowd.isProbing) this.#crowd.probe()
    return this.#crowd.unanswered === 0
  }

  /** One alone that lacks its journal waits for its operator, who sees that nobody is ahead of it. */
  #letGoOn(): void {
    const { checks } = this.#stage
    const { unl } = checks.config
    if (unl.length > 1) return
    const alone = this.#honest.find(({ publicKey }) => publicKey === unl[0])
    if (alone === undefined || !alone.isUp || alone.node === null) return
    const { engine, ledgers } = alone.node
    if (engine.status.abstention !== null && ledgers.tip().seq === checks.newest) this.#faults.forgetVotes(alone)
  }

  #isWell(of: WholeNode, goal: number): boolean {
    const { isUp, node } = of
    if (!isUp || node === null || node.ledgers.tip().seq < goal || node.engine.status.backlog > 1) return false
    const { seq } = node.ledgers.tip()
    if (node.engine.status.diverged !== null || !this.#hasNewState(seq, node.state.committedRoot)) return false
    return this.#missingOutputs(of) === null && this.#faults.damaged(of) === null
  }

  /** The state is the one that the last ledger here agrees on, or that of one of the two before. */
  #hasNewState(tip: number, root: string): boolean {
    return [tip, tip - 1, tip - 2].some((seq) => this.#stage.checks.chain.get(seq)?.header.result.stateRoot === root)
  }

  /** The first ledger whose agreed outputs a node should have and has not. */
  #missingOutputs(of: WholeNode): number | null {
    const { node, machine } = of
    if (node === null) return null
    const { chain } = this.#stage.checks
    let seq = Math.max(node.ledgers.first(), this.#answered.get(of) ?? 1)
    for (; seq <= node.ledgers.tip().seq - UNSETTLED; seq++) {
      const agreed = chain.get(seq + 1)?.header.result
      if (agreed?.status !== 'ok' || agreed.outputsRoot === EMPTY_OUTPUTS_ROOT) continue
      if (machine.level(LEDGERS_PATH).get(KEYS.outputs(seq).toString()) === undefined) return seq
    }
    this.#answered.set(of, seq)
    return null
  }

  /** What is not as it should be. */
  describe(): { isOutputs: boolean; words: string } {
    const rows = this.#honest.map((of) => {
      const { name, isUp, isRunning, node } = of
      if (!isUp || node === null) return `${name} ${isRunning ? 'starts' : 'is down'}`
      const { seq } = node.ledgers.tip()
      const missing = this.#missingOutputs(of)
      const damaged = this.#faults.damaged(of)
      const lack = `${missing === null ? '' : `, without the outputs of ledger ${missing}`}${damaged === null ? '' : `, with the damaged ${damaged}`}`
      return `${name} at ${seq}, round ${node.engine.status.round}, backlog ${node.engine.status.backlog}, ${node.engine.status.diverged ?? 'not diverged'}${lack}`
    })
    const lag = this.#honest.every(
      ({ isUp, node }) =>
        isUp && node !== null && node.ledgers.tip().seq >= this.#goal && node.engine.status.backlog <= 1
    )
    const isOutputs = lag && this.#honest.some((of) => this.#missingOutputs(of) !== null)
    const words = `not all reached ledger ${this.#goal} with ${this.#crowd.unanswered} users left unanswered: ${rows.join('; ')}`
    const rollout = this.#stage.openRollout
    return { isOutputs, words: rollout === null ? words : `${rollout}; ${words}` }
  }
}
