import type { Faults } from './faults.ts'
import type { Stage } from './stage.ts'
import type { WholeNode } from './whole-node.ts'

/** A node's history is raised once it has pruned this many ledgers. */
const PRUNED_MIN = 60
/** The share of the requests for old ledgers that a power cut follows, and the time within which it does. */
const CUT = { share: 0.4, withinMs: 60 }

/** With `raisesHistory`, the first node keeps all ledgers. The others prune, and then fetch them back under power cuts. */
export class Raises {
  readonly #stage: Stage
  readonly #faults: Faults
  /** The nodes whose history is raised, each with its first ledger at its last power cut. */
  readonly #firsts = new Map<WholeNode, number>()

  constructor(stage: Stage, faults: Faults) {
    this.#stage = stage
    this.#faults = faults
  }

  begin(): void {
    const stage = this.#stage
    if (!stage.profile.raisesHistory) return
    stage.nodes[0]?.keepAll()
    stage.every(500, () => {
      const of = stage.random.pick(stage.nodes)
      if (stage.healed !== null || this.#firsts.has(of) || (of.node?.ledgers.first() ?? 0) <= PRUNED_MIN) return
      of.keepAll()
      this.#firsts.set(of, Number.POSITIVE_INFINITY)
      this.#faults.crash(of)
    })
  }

  onRequest(of: WholeNode): void {
    const { random, clock, marks } = this.#stage
    if (!this.#firsts.has(of) || !random.chance(CUT.share)) return
    clock.schedule(random.fraction() * CUT.withinMs, () => {
      if (this.#stage.healed !== null || !of.node?.ledgers.older.awaited) return
      marks.add('power cut during a backfill')
      this.#firsts.set(of, of.node.ledgers.first())
      this.#faults.crash(of, 'power')
    })
  }

  onUp(of: WholeNode): void {
    const [before, ledgers] = [this.#firsts.get(of), of.node?.ledgers]
    if (before === undefined || ledgers === undefined) return
    const first = ledgers.first()
    if (first > before) this.#stage.checks.fail('not-durable', `${of.name} has lost ledgers ${before} to ${first - 1}`)
    if (first > 1 && ledgers.older.awaited === null)
      this.#stage.checks.fail('chain', `${of.name} no longer awaits the ledgers before ${first}`)
  }

  /** What must still happen after the faults, or null. */
  get open(): string | null {
    const late = [...this.#firsts.keys()].find(({ node }) => node?.ledgers.first() !== 1)
    return late === undefined ? null : `${late.name} lacks old ledgers`
  }
}
