import type { Hash, Ledger } from '../../../src/base/model/index.ts'
import { WIRE, wireOf } from '../../../src/base/model/wire.ts'
import { ORIGINAL_PROGRAM } from '../../../src/consensus/approvals.ts'
import { expectedQuorum } from '../profile.ts'
import type { Stage } from './stage.ts'

/** Checks by the chain alone that a failed deploy is undone, and no other. It does not read the config's `fallback`. */
export class TrialChecks {
  readonly #stage: Stage
  /** The programs that fail wherever they run, each with the approvals that no deploy has used up. */
  readonly #broken = new Map<Hash, number>()
  #seq = 0
  /** The program before the one that the last ledger has deployed. */
  #before: Hash | null = null

  constructor(stage: Stage) {
    this.#stage = stage
  }

  isBroken(hash: Hash): boolean {
    return this.#broken.has(hash)
  }

  noteBroken(hash: Hash): void {
    this.#broken.set(hash, 0)
  }

  noteApproval(hash: Hash): void {
    const approvals = this.#broken.get(hash)
    if (approvals !== undefined) this.#broken.set(hash, approvals + 1)
  }

  /** Checks the ledgers that have closed since the last call. */
  check(): void {
    const { checks } = this.#stage
    while (checks.chain.has(this.#seq + 1)) {
      const problem = this.#findProblem(checks.chain.get(++this.#seq) as Ledger)
      if (problem !== null) checks.fail('program', `ledger ${this.#seq} ${problem}`)
    }
  }

  #findProblem({ header: { seq, result }, inputs }: Ledger): string | null {
    const { checks, marks } = this.#stage
    const config = checks.configAt(seq)
    const [old, next] = [config.program ?? ORIGINAL_PROGRAM, checks.configAt(seq + 1).program ?? ORIGINAL_PROGRAM]
    const before = this.#before
    this.#before = null
    if (before !== null) {
      if (next !== (result.status === 'ok' ? old : before))
        return `has the wrong program after a first execution that was ${result.status}`
      if (result.status !== 'ok') marks.add('deploy undone')
      return this.isBroken(next) ? 'keeps a program that cannot run' : null
    }
    if (next === old || wireOf(config) < WIRE.trials) return null
    this.#before = old
    if (inputs.length > 0) return 'tries a program on the inputs of users'
    const approvals = this.#broken.get(next)
    if (approvals === undefined) return null
    const left = approvals - expectedQuorum(config.unl.length, config.threshold)
    this.#broken.set(next, left)
    return left < 0 ? 'deploys a program again with the approvals of its last, failed deploy' : null
  }
}
