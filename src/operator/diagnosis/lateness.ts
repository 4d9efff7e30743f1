/** Tells a validator that stays late from one that only serves its probation after an outage. */

import type { PublicKey } from '../../base/model/index.ts'
import { TERM_MAX } from '../../consensus/slow-validator-detector.ts'
import type { EngineStatus } from '../../engine/api/status.ts'
import type { Network } from '../../network/index.ts'

interface View {
  engine: { status: Pick<EngineStatus, 'tip' | 'slowValidators' | 'isCatchingUp'> }
  network: Pick<Network, 'peer'>
  startedAtMs: number
}

/** A node that starts or returns gets its peers' messages late, or not at all. */
const SETTLING_MS = 15_000

/** False while this node's own start or backlog would make healthy validators look slow or silent. */
export const canJudgePace = ({ startedAtMs, engine }: Pick<View, 'startedAtMs' | 'engine'>): boolean =>
  !engine.status.isCatchingUp && Math.abs(Date.now() - startedAtMs) > SETTLING_MS

/** A time in which a validator counts as slow. A new connection ends it, and a short break does not. */
interface Period {
  connectedSince: number | null
  firstMs: number
  lastMs: number
  /** The ledgers since it has had time to settle. */
  ledgers: number
}

/** Tracks for how long each validator has counted as slow. */
export class Lateness {
  readonly #periods = new Map<PublicKey, Period>()
  #seq = 0

  /** Called each second. */
  poll(node: View): void {
    const nowMs = performance.now()
    const { tip, slowValidators } = node.engine.status
    for (const key of canJudgePace(node) ? slowValidators : []) {
      const { connectedSince } = node.network.peer(key)
      const period = this.#periods.get(key)
      if (period === undefined || period.connectedSince !== connectedSince)
        this.#periods.set(key, { connectedSince, firstMs: nowMs, lastMs: nowMs, ledgers: 0 })
      else if (nowMs - period.firstMs > SETTLING_MS) period.ledgers += tip.seq - this.#seq
    }
    for (const [key, period] of this.#periods) {
      if (slowValidators.includes(key)) period.lastMs = nowMs
      else if (nowMs - period.lastMs > SETTLING_MS) this.#periods.delete(key)
    }
    this.#seq = tip.seq
  }

  /** True if even the longest probation would have ended by now, had the validator been on time. */
  persists(key: PublicKey): boolean {
    return (this.#periods.get(key)?.ledgers ?? 0) > TERM_MAX
  }
}
