import type { ExecutionResult } from '../../../src/base/model/index.ts'
import { workOf } from '../../../src/base/model/retry.ts'
import { WIRE, wireOf } from '../../../src/base/model/wire.ts'
import type { Random } from '../random.ts'
import { BAD_KINDS } from './bad-profile.ts'
import { isMarked } from './load-profile.ts'
import type { MarkedConduct } from './marked-run.ts'
import type { Program } from './program.ts'
import type { Stage } from './stage.ts'
import type { WholeNode } from './whole-node.ts'

/** The node's clock sees a request late, and looks only now and then. So an `edge` may take this much longer. */
const EDGE_MS = 150

/** Draws which requests are bad, what requests take on each node, and whom the liars blame. */
export class BadRequests {
  readonly #stage: Stage
  readonly #random: Random
  readonly #program: Program
  #named = 0

  constructor(stage: Stage, random: Random, program: Program) {
    this.#stage = stage
    this.#random = random
    this.#program = program
  }

  get #share(): number {
    return this.#stage.profile.badShare ?? 0
  }

  /** What is left to happen after the faults, or null. */
  get open(): string | null {
    const { chain, newest } = this.#stage.checks
    return chain.get(newest)?.retry === undefined ? null : `ledger ${newest} still carries inputs`
  }

  /** The text to send in place of a good one. The checks know a request by its text, so each gets a number. */
  spoil(text: string): string {
    if (this.#share === 0) return text
    const { healed, profile } = this.#stage
    const isBad = healed === null && this.#random.chance(this.#share)
    return `${isBad ? `${this.#random.pick(profile.badKinds ?? BAD_KINDS)} ` : ''}${text} #${this.#named++}`
  }

  conductOf(node: WholeNode, seq: number): MarkedConduct | null {
    const { checks, profile } = this.#stage
    if (!isMarked(profile)) return null
    const { budgetMs = 0 } = profile
    return {
      program: this.#program,
      budgetMs,
      msOf: (text) => {
        if (text.startsWith('hang')) return Number.POSITIVE_INFINITY
        if (text.startsWith('work')) return Number(text.split(' ')[1]) * (0.98 + 0.04 * this.#random.fraction())
        if (text.startsWith('edge')) return budgetMs + EDGE_MS * this.#random.fraction()
        return text.startsWith('slow') ? budgetMs * (0.6 + 0.2 * this.#random.fraction()) : 0
      },
      onEnded: (end) => {
        if (this.#stage.isLiar(node)) return
        if (end.isOvertime) checks.givenUp(seq)
        checks.retries.executed(seq, end)
      }
    }
  }

  /** What a liar proposes for ledger `seq`. All liars blame the same request, whatever it has done. */
  slander(seq: number, result: ExecutionResult): ExecutionResult {
    const { checks, marks } = this.#stage
    const ledger = checks.chain.get(seq - 1)
    if (this.#share === 0 || ledger === undefined || wireOf(checks.configAt(seq)) < WIRE.retries) return result
    const user = workOf(ledger)[0]?.user
    if (user === undefined || this.#random.chance(0.2)) return result
    marks.add('request blamed by a liar')
    const cause = seq % 4 === 0 ? 'full' : 'time'
    return { ...result, report: { fits: 1, suspect: { user, index: 0, cause } } }
  }
}
