/**
 * Keeps pages that fail in ledgers, as when nodes differ on them, from being promoted again and again (promotions.ts).
 * Each such failure restarts the servers of all nodes, and delays the requests that shared its ledger.
 *
 * One page often has endless URLs. So failures are counted for a section: the URLs whose paths begin with the same segment.
 * A section that fails rests, and soon so long that it leaves the node's allowance of failures to the others. A URL that
 * has worked is exempt from both limits, until such a URL of its section fails.
 */
import { hash } from 'node:crypto'
import { BoundedMap } from '../../base/collections/index.js'
import { TokenBucket } from '../../base/rates/token-bucket.js'

export const FAILURE_LIMITS = {
  node: { perMinute: 0.2, burst: 5 },
  /** After a section's second failure. Each further one makes the rest four times as long. */
  restMs: 30_000,
  restMsMax: 3_600_000,
  /** A success proves nothing about a page that fails at random, so only this long without a failure ends the count. */
  forgetMs: 900_000,
  /** This many URLs that have not worked yet may be in ledgers at once. */
  trials: 2,
  remembered: 4096
}

interface Section {
  failures: number
  restsUntilMs: number
  /** The successes up to this number exempt no URL. */
  revoked: number
}

/** A URL may be far longer than its hash. */
export const keyOf = (text: string): string => hash('sha256', text, 'base64')

export class PromotionFailures {
  readonly #sections = new BoundedMap<string, Section>(FAILURE_LIMITS.remembered)
  /** For a URL, the number of its last success. */
  readonly #worked = new BoundedMap<string, number>(FAILURE_LIMITS.remembered)
  readonly #trials = new Set<Promise<void>>()
  readonly #allowance: TokenBucket
  #successes = 0
  #failedMs = Number.NEGATIVE_INFINITY

  constructor(private readonly now: () => number) {
    const { perMinute, burst } = FAILURE_LIMITS.node
    this.#allowance = new TokenBucket(perMinute / 60, burst, now)
  }

  allows(target: string): boolean {
    return this.#hasWorked(target) || (this.now() >= this.#sectionOf(target).restsUntilMs && this.#allowance.left > 0)
  }

  /**
   * Returns what this URL must wait for. Ledgers find a request on which nodes differ by halving its group, so a dozen of
   * them at once would stop everybody's writes for a minute.
   */
  findWait(target: string): Promise<void> | null {
    return this.#trials.size < FAILURE_LIMITS.trials || this.#hasWorked(target) ? null : Promise.race(this.#trials)
  }

  /** @param verdict must not reject. It is null if the promotion has said nothing about the page. */
  watch(target: string, verdict: Promise<'worked' | 'failed' | null>): Promise<void> {
    const [section, beganMs] = [this.#sectionOf(target), this.now()]
    const noted: Promise<void> = verdict.then((found) => {
      this.#trials.delete(noted)
      if (found === 'worked') this.#worked.set(keyOf(target), ++this.#successes)
      if (found === 'failed') this.#noteFailure(target, section, beganMs)
    })
    if (!this.#hasWorked(target)) this.#trials.add(noted)
    return noted
  }

  /** Any request can be void once, as after the restart of a node. */
  #noteFailure(target: string, section: Section, beganMs: number): void {
    const { restMs, restMsMax, forgetMs } = FAILURE_LIMITS
    if (this.#hasWorked(target)) section.revoked = this.#successes
    // Requests that have waited together may have shared one void ledger.
    if (beganMs < this.#failedMs) return
    this.#failedMs = this.now()
    this.#allowance.take()
    section.failures = this.#failedMs - section.restsUntilMs > forgetMs ? 1 : section.failures + 1
    const lengthMs = section.failures === 1 ? 0 : Math.min(restMs * 4 ** (section.failures - 2), restMsMax)
    section.restsUntilMs = this.#failedMs + lengthMs
  }

  #hasWorked(target: string): boolean {
    return (this.#worked.get(keyOf(target)) ?? 0) > this.#sectionOf(target).revoked
  }

  #sectionOf(target: string): Section {
    const create = () => ({ failures: 0, restsUntilMs: 0, revoked: 0 })
    return this.#sections.touch(keyOf(target.split(/[/?]/, 2)[1] ?? ''), create)
  }
}
