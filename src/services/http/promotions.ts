/**
 * Decides which promoted reads (src/adapters/http/promotion.ts) this node sends through a ledger, and how long they wait.
 *
 * Invariant: a promotion is only an attempt. Whenever it is not made, or gets no answer, the caller has the read's answer.
 * So each limit here costs a write at worst, and never a page.
 *
 * - Addresses and the node have rates, so that a crawler cannot fill the ledgers. Sending a form earns a promotion back.
 *   Half of the node's allowance is kept for addresses that ask for little.
 * - Pages that fail in ledgers rest (promotion-failures.ts). That needs each outcome, also after its caller has left.
 * - While no ledger closes, only one caller at a time waits for one.
 * - Some writes happen only in reads, as when a server takes over a lease whose process it cannot see. If the state right
 *   after a promotion still has what the read overwrote, such reads stay reads for a while.
 * - A request whose reads keep writing is remembered, and its next few repetitions skip the read. Another request for
 *   that URL may write nothing, and its cookies and its page must then stay out of the ledgers.
 */
import type { Logger } from 'pino'
import type { HttpRequest } from '../../adapters/http/message.js'
import { BoundedMap } from '../../base/collections/index.js'
import { TokenBucket } from '../../base/rates/token-bucket.js'
import { keyOf, PromotionFailures } from './promotion-failures.js'

export const PROMOTION_LIMITS = {
  address: { perMinute: 20, burst: 120 },
  node: { perMinute: 300, burst: 600 },
  /** Few crawlers return cookies, so a request with cookies counts as this part of one. */
  costWithCookies: 0.25,
  /** The ledgers keep each response, so this many of its bytes count as a further request. */
  bytesPerRequest: 256 * 1024,
  waiting: 64,
  /** A caller waits this long for a ledger to close, and this long in all, which covers a server's start. */
  closeMs: 5000,
  answerMs: 20_000,
  /** A request cannot run later than this, so it does not take effect long after its caller has left. */
  lifeMs: 15_000,
  stallMs: 30_000,
  /** After this many reads in a row have written, that many requests skip the read, if they come soon. */
  streak: 3,
  skips: 8,
  skipMs: 60_000,
  vainMs: 60_000,
  routes: 4096,
  addresses: 65_536
}
const PATH_LENGTH_MAX = 512
const WARN_EVERY_MS = 60_000
const FAILING = 'such requests have failed in ledgers'
const UNANSWERED = { trouble: 'unanswered', reason: 'no ledger has answered' } as const

export interface Candidate {
  address: string
  request: HttpRequest
}

/**
 * `failed` is the fault of the page, as when nodes differ on it. `missed` says nothing about the page. `unanswered` is its
 * fault if ledgers have closed meanwhile.
 */
export type Attempt<Answer> = { answer: Answer } | { trouble: 'failed' | 'missed' | 'unanswered'; reason: string }

export interface PromotionParts {
  /** The number of the last closed ledger. */
  tip(): number
  /** Names the program in force. What is known of routes holds for one program. */
  program(): unknown
  log: Pick<Logger, 'warn'>
  now?: () => number
}

interface Streak {
  /** How many reads in a row have written, and what the last has sent. */
  reads: number
  bytes: number
  skips: number
  skipsUntilMs: number
}

const nameOf = ({ request: { method, target, headers, body } }: Candidate): string =>
  keyOf(`${method} ${target} ${headers.join('\n')}\n\n${body.toString('latin1')}`)

export class Promotions {
  readonly #parts: PromotionParts
  readonly #now: () => number
  readonly #streaks = new BoundedMap<string, Streak>(PROMOTION_LIMITS.routes)
  readonly #addresses = new BoundedMap<string, TokenBucket>(PROMOTION_LIMITS.addresses)
  /** For a read's stamp: the ledger that has run its request, and until when such writes are known to be in vain. */
  readonly #stamps = new BoundedMap<string, { seq: number; vainUntilMs: number }>(PROMOTION_LIMITS.routes)
  readonly #node: TokenBucket
  #failures: PromotionFailures
  #program: unknown
  #waiting = 0
  /** The ledger after which none has closed in time, and when the next caller may try. */
  #stall: { tip: number; untilMs: number } | null = null
  #warnedMs = Number.NEGATIVE_INFINITY

  constructor(parts: PromotionParts) {
    this.#parts = parts
    this.#now = parts.now ?? (() => performance.now())
    this.#node = this.#createBucket(PROMOTION_LIMITS.node)
    this.#failures = new PromotionFailures(this.#now)
  }

  /** True if this request should go to a ledger at once. */
  skipsRead(candidate: Candidate): boolean {
    this.#followProgram()
    const streak = this.#findStreak(candidate)
    return streak !== undefined && this.#now() < streak.skipsUntilMs && streak.skips-- > 0
  }

  /** Call this after each read. @param bytes the size of the response, if the read has written to the state */
  noteRead(candidate: Candidate, bytes: number | null): void {
    const streak = this.#findStreak(candidate)
    if (bytes === null) {
      if (streak !== undefined) this.#streaks.delete(nameOf(candidate))
      return
    }
    const reads = (streak?.reads ?? 0) + 1
    const skips = reads >= PROMOTION_LIMITS.streak ? PROMOTION_LIMITS.skips : 0
    this.#streaks.set(nameOf(candidate), { reads, bytes, skips, skipsUntilMs: this.#now() + PROMOTION_LIMITS.skipMs })
  }

  /** This ledger has served the request of a read with this stamp. */
  noteServed(stamp: string, seq: number): void {
    this.#stamps.set(stamp, { seq, vainUntilMs: 0 })
  }

  /**
   * True if a ledger would not write what this read has. Only the state right after the earlier ledger proves that,
   * because a later request may have put the old content back.
   *
   * @param seq the ledger whose state the read has seen
   */
  isInVain(stamp: string, seq: number): boolean {
    const known = this.#stamps.get(stamp)
    if (known?.seq === seq) known.vainUntilMs ||= this.#now() + PROMOTION_LIMITS.vainMs
    return this.#now() < (known?.vainUntilMs ?? 0)
  }

  /** The caller has had a ledger for a request such as a POST, and may have one for the form that leads to the next. */
  noteWrite(address: string): void {
    for (const bucket of [this.#addresses.get(address), this.#node]) bucket?.take(-1)
  }

  /**
   * Returns null if the caller must get the read's answer.
   *
   * @param bytes the size of the read's response, unless the read was skipped
   */
  async attempt<Answer>(
    candidate: Candidate,
    bytes: number | null,
    submit: () => Promise<Attempt<Answer>>
  ): Promise<Answer | null> {
    this.#followProgram()
    const { closeMs, answerMs, stallMs } = PROMOTION_LIMITS
    const tip = this.#parts.tip()
    const caller = { hasLeft: false }
    let timers: NodeJS.Timeout[] = []
    const impatience = new Promise<Attempt<Answer>>((resolve) => {
      const giveUp = (): void => {
        caller.hasLeft = true
        this.#stall = { tip: this.#parts.tip(), untilMs: this.#now() + stallMs }
        resolve(UNANSWERED)
      }
      timers = [setTimeout(() => this.#parts.tip() === tip && giveUp(), closeMs), setTimeout(giveUp, answerMs)]
    })
    const streak = this.#findStreak(candidate)
    const result = await Promise.race([
      this.#run(candidate, bytes ?? streak?.bytes ?? 0, submit, caller),
      impatience
    ]).finally(() => timers.forEach(clearTimeout))
    if ('answer' in result) return result.answer
    if (streak !== undefined) streak.skips = 0
    this.#warn(candidate, result.reason)
    return null
  }

  async #run<Answer>(
    candidate: Candidate,
    bytes: number,
    submit: () => Promise<Attempt<Answer>>,
    caller: { hasLeft: boolean }
  ): Promise<Attempt<Answer>> {
    const refusal = this.#admit(candidate, bytes)
    if (refusal !== null) return { trouble: 'missed', reason: refusal }
    const { target } = candidate.request
    this.#waiting++
    try {
      for (let wait = this.#failures.findWait(target); wait !== null; wait = this.#failures.findWait(target)) await wait
      if (caller.hasLeft) return UNANSWERED
      return this.#failures.allows(target)
        ? await this.#watch(target, submit())
        : { trouble: 'missed', reason: FAILING }
    } finally {
      this.#waiting--
    }
  }

  async #watch<Answer>(target: string, running: Promise<Attempt<Answer>>): Promise<Attempt<Answer>> {
    const tip = this.#parts.tip()
    const judge = (result: Attempt<Answer>) => {
      if ('answer' in result) return 'worked'
      const isAtFault = result.trouble === 'unanswered' ? this.#parts.tip() !== tip : result.trouble === 'failed'
      return isAtFault ? 'failed' : null
    }
    await this.#failures.watch(
      target,
      running.then(judge, () => null)
    )
    return await running
  }

  /** Returns why the request gets no ledger, or null. */
  #admit({ address, request }: Candidate, bytes: number): string | null {
    const limits = PROMOTION_LIMITS
    const stall = this.#stall?.tip === this.#parts.tip() ? this.#stall : null
    if (stall !== null && this.#now() < stall.untilMs) return 'no ledger closes'
    if (!this.#failures.allows(request.target)) return FAILING
    const hasCookies = request.headers.some(([name]) => name === 'cookie')
    const cost = (hasCookies ? limits.costWithCookies : 1) + bytes / limits.bytesPerRequest
    const own = this.#addresses.touch(address, () => this.#createBucket(limits.address))
    const reserve = own.left < limits.address.burst / 2 ? limits.node.burst / 2 : 0
    // An address pays even if the node refuses, or a crawler would soon look like one that asks for little.
    if (!own.take(cost) || this.#waiting >= limits.waiting || this.#node.left < cost + reserve)
      return 'there are too many'
    this.#node.take(cost)
    if (stall !== null) stall.untilMs = this.#now() + limits.stallMs
    return null
  }

  /** Most servers have no streak, and their reads need no hash. */
  #findStreak(candidate: Candidate): Streak | undefined {
    return this.#streaks.size === 0 ? undefined : this.#streaks.get(nameOf(candidate))
  }

  #followProgram(): void {
    const program = this.#parts.program()
    if (program === this.#program) return
    this.#program = program
    this.#streaks.clear()
    this.#stamps.clear()
    this.#failures = new PromotionFailures(this.#now)
  }

  #createBucket({ perMinute, burst }: { perMinute: number; burst: number }): TokenBucket {
    return new TokenBucket(perMinute / 60, burst, this.#now)
  }

  /** The query is left out, because it may hold a token. */
  #warn({ request: { method, target } }: Candidate, reason: string): void {
    if (this.#now() - this.#warnedMs < WARN_EVERY_MS) return
    this.#warnedMs = this.#now()
    this.#parts.log.warn(
      { path: target.split('?', 1)[0]?.slice(0, PATH_LENGTH_MAX), reason },
      `a ${method} that writes was answered as a read, which keeps nothing. If every such write counts, name its path in "writes" in "adapteroptions" of contract.json`
    )
  }
}
