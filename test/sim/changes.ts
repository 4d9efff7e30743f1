import type { ConfigApproval, ConsensusConfig, PublicKey } from '../../src/base/model/index.ts'
import { applyApprovals, isFulfilled } from '../../src/consensus/approvals.ts'
import { expectedQuorum } from './profile.ts'
import type { Random } from './random.ts'

/** The last approvals that some operators may still have. */
const HELD = 3
/** An older one lies in proposals on their way, until so many ledgers are closed. */
const LEDGERS_ON_THE_WAY = 2
/** Of which every subset is looked at. */
const IN_FLIGHT_MAX = 8

interface Approved {
  approval: ConfigApproval
  /** Ledgers that were closed when nobody had it any more. */
  leftAt: number | null
}

/**
 * What the operators of a run want changed, one thing after another. Only such changes as leave the Byzantine
 * validators too few for a fork, and the others enough for a quorum, in whichever order they come into force.
 */
export class Changes {
  readonly #random: Random
  readonly #byzantine: ReadonlySet<PublicKey>
  readonly #spares: PublicKey[]
  readonly #mustLive: boolean
  #recent: Approved[] = []

  /** @param spares honest nodes outside the first UNL */
  constructor(random: Random, byzantine: ReadonlySet<PublicKey>, spares: PublicKey[], mustLive: boolean) {
    this.#random = random
    this.#byzantine = byzantine
    this.#spares = spares
    this.#mustLive = mustLive
  }

  /**
   * The next approval, or null when the one drawn would not be safe.
   *
   * @param ledgers closed by somebody
   */
  draw(config: ConsensusConfig, ledgers: number): ConfigApproval | null {
    this.#recent = this.#recent.filter(({ approval, leftAt }) => {
      return !isFulfilled(approval, config) && (leftAt === null || ledgers <= leftAt + LEDGERS_ON_THE_WAY)
    })
    const approval = this.#drawAny(config)
    if (approval === null || isFulfilled(approval, config) || this.#recent.length >= IN_FLIGHT_MAX) return null
    const all = [...this.#recent.map((recent) => recent.approval), approval]
    for (let subset = 0; subset < 2 ** all.length; subset++) {
      const some = all.filter((_, index) => subset & (1 << index))
      if (!this.#isSafe(applyApprovals(config, some))) return null
    }
    this.#recent.push({ approval, leftAt: null })
    for (const older of this.#recent.slice(0, -HELD)) older.leftAt ??= ledgers
    return approval
  }

  #drawAny(config: ConsensusConfig): ConfigApproval | null {
    const { unl } = config
    const kind = this.#random.pick(['add', 'add', 'remove', 'threshold', 'pace', 'bytes'])
    if (kind === 'threshold') {
      return { kind: 'set', name: 'threshold', value: this.#random.pick([67, 70, 75, 80, 90, 100]) }
    }
    if (kind === 'pace') return { kind: 'set', name: 'roundtimeMs', value: this.#random.pick([50, 200, 1000]) }
    if (kind === 'bytes') return { kind: 'set', name: 'ledgerInputBytes', value: this.#random.pick([20, 200, 10_000]) }
    if (kind === 'remove') return { kind: 'remove-validator', key: this.#random.pick([...unl]) }
    const outside = [...this.#spares, ...this.#byzantine].filter((key) => !unl.includes(key))
    return outside.length === 0 ? null : { kind: 'add-validator', key: this.#random.pick(outside) }
  }

  #isSafe({ unl, threshold }: ConsensusConfig): boolean {
    const n = unl.length
    const q = expectedQuorum(n, threshold)
    const byzantine = unl.filter((key) => this.#byzantine.has(key)).length
    return byzantine <= 2 * q - n - 1 && (!this.#mustLive || byzantine <= n - q)
  }
}
