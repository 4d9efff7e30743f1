import { answersOwnWay } from '../own-outputs.ts'
import type { Patches } from '../patches.ts'
import type { Faults } from './faults.ts'
import type { Conduct } from './sim-runner.ts'
import type { Stage } from './stage.ts'
import type { WholeNode } from './whole-node.ts'

/** Draws how each execution goes on each node. */
export class Conducts {
  readonly #stage: Stage
  readonly #seed: number
  readonly #faults: Faults
  readonly #patches: Patches
  /** Ledgers, and whether their execution ends the node. */
  readonly #deadly = new Map<number, boolean>()

  constructor(stage: Stage, seed: number, faults: Faults, patches: Patches) {
    this.#stage = stage
    this.#seed = seed
    this.#faults = faults
    this.#patches = patches
  }

  of(node: WholeNode, seq: number): Conduct {
    const { stepMs, flaky, flakyRate, slowNodes, n, quorum, byzantine, isResident, isHotPocket } = this.#stage.profile
    const random = this.#stage.random
    const isFlaky = node.index < n && node.index >= n - flaky && this.#stage.healed === null
    const isSlow = node.index < slowNodes && this.#stage.healed === null
    const isOdd = isFlaky && random.chance(flakyRate)
    // Where more nodes fail than the others bear, that would be the agreed result.
    const crashes = isOdd && flaky <= n - quorum - byzantine && random.chance(0.5)
    const word = this.#stage.profile.mayVote ? `${seq} ${this.#faults.blackouts}` : null
    const kill = this.#isDeadly(seq) ? () => this.#faults.crash(node, 'kill') : null
    const ownStepMs = stepMs * (isSlow ? 20 : 1) * (0.5 + random.fraction())
    const mayChange = this.#stage.healed === null && this.#stage.checks.chain.has(seq)
    const request = this.#patches.requestOf(seq, this.#stage.checks.configAt(seq + 1), mayChange)
    if (request !== undefined) this.#stage.checks.requested.set(seq, request)
    if (this.#stage.checks.config.patch !== undefined) this.#stage.marks.add('config changed by the contract')
    return {
      stepMs: ownStepMs,
      crashes,
      differs: isOdd && !crashes,
      word,
      kill,
      request,
      marked: this.#stage.badRequests.conductOf(node, seq),
      accent: this.#accentOf(node, seq),
      onContinued: isResident && !isHotPocket ? (stale) => this.#onContinued(node, seq, stale) : null
    }
  }

  #onContinued({ name }: WholeNode, seq: number, stale: string | null): void {
    this.#stage.marks.add('resident contract continued')
    if (stale === null) return
    this.#stage.checks.fail(
      'stale-memory',
      `${name} keeps its contract for ledger ${seq}, although ${stale} has changed`
    )
  }

  /** The model knows only the true outputs, so no others may be agreed: neither by a lone validator, nor with a liar's help. */
  #accentOf({ index, name }: WholeNode, seq: number): string | null {
    const { isHotPocket, byzantine, ownOutputsRate = 0 } = this.#stage.profile
    const { ownOutputs } = this.#stage.checks
    if (!isHotPocket || byzantine > 0) return null
    const mayDiffer =
      this.#stage.healed === null &&
      this.#stage.checks.chain.has(seq) &&
      this.#stage.checks.configAt(seq + 1).unl.length > 1
    if (!ownOutputs.has(seq)) ownOutputs.set(seq, mayDiffer && ownOutputsRate > 0)
    return ownOutputs.get(seq) && answersOwnWay(this.#seed * 4096 + seq, index, ownOutputsRate) ? ` says ${name}` : null
  }

  #isDeadly(seq: number): boolean {
    const { deadlyRate } = this.#stage.profile
    if (deadlyRate === 0) return false
    const isDeadly = this.#deadly.get(seq) ?? (this.#stage.healed === null && this.#stage.random.chance(deadlyRate))
    this.#deadly.set(seq, isDeadly)
    return isDeadly
  }
}
