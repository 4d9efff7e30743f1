/**
 * Decides which promoted reads (src/adapters/http/promotion.ts) this node sends through a ledger, and how long they wait.
 *
 * Invariant: a promotion is only an attempt. Whenever it is not made, or gets no answer, the caller has the read's answer.
 * So each limit here costs a write at worst, and never a page.
 *
 * - Addresses and the node have rates, so that a crawler cannot fill the ledgers. Sending a form earns a promotion back.
 * - A ledger that is void or undone restarts the servers of all nodes. So a route that fails again and again rests, and
 *   after several failures only those routes are tried that have worked.
 * - While no ledger closes, only one caller at a time waits for one.
 * - Some writes happen only in reads, as when a server takes over a lease whose process it cannot see. If the state right
 *   after a promotion still has what the read overwrote, such reads stay reads for a while.
 * - A route whose reads keep writing is remembered, and its next few requests skip the read.
 */
import type { Logger } from 'pino'
import { BoundedMap } from '../../base/collections/index.js'
import { TokenBucket } from '../../base/rates/token-bucket.js'

export const PROMOTION_LIMITS = {
  address: { perMinute: 20, burst: 120 },
  node: { perMinute: 300, burst: 600 },
  failures: { perMinute: 0.2, burst: 5 },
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
  /** After the second failure in a row. Each further one makes the rest four times as long. */
  restMs: 30_000,
  restMsMax: 3_600_000,
  /** After this many reads in a row have written, that many requests skip the read, if they come soon. */
  streak: 3,
  skips: 8,
  skipMs: 60_000,
  vainMs: 60_000,
  routes: 4096,
  addresses: 65_536
}
const ROUTE_LENGTH_MAX = 512
const WARN_EVERY_MS = 60_000

export interface Candidate {
  address: string
  method: string
  target: string
  hasCookies: boolean
}

/** `failed` is the fault of the page, as when nodes differ on it. `missed` says nothing about the page. */
export type Attempt<Answer> = { answer: Answer } | { trouble: 'failed' | 'missed'; reason: string }

export interface PromotionParts {
  /** The number of the last closed ledger. */
  tip(): number
  /** Names the program in force. What is known of routes holds for one program. */
  program(): unknown
  log: Pick<Logger, 'warn'>
  now?: () => number
}

interface Route {
  hasWorked: boolean
  failures: number
  restsUntilMs: number
  /** How many of its reads in a row have written, and what the last has sent. */
  streak: number
  bytes: number
  skips: number
  skipsUntilMs: number
}

/** Whether a page writes often depends on whether its caller has a session. */
const nameOf = ({ method, target, hasCookies }: Candidate): string =>
  `${method} ${Number(hasCookies)} ${target}`.slice(0, ROUTE_LENGTH_MAX)

export class Promotions {
  readonly #parts: PromotionParts
  readonly #now: () => number
  readonly #routes = new BoundedMap<string, Route>(PROMOTION_LIMITS.routes)
  readonly #addresses = new BoundedMap<string, TokenBucket>(PROMOTION_LIMITS.addresses)
  /** For a read's stamp: the ledger that has run its request, and until when such writes are known to be in vain. */
  readonly #stamps = new BoundedMap<string, { seq: number; vainUntilMs: number }>(PROMOTION_LIMITS.routes)
  readonly #node: TokenBucket
  #failures: TokenBucket
  #program: unknown
  #waiting = 0
  /** The ledger after which none has closed in time, and when the next caller may try. */
  #stall: { tip: number; untilMs: number } | null = null
  #failedMs = Number.NEGATIVE_INFINITY
  #warnedMs = Number.NEGATIVE_INFINITY

  constructor(parts: PromotionParts) {
    this.#parts = parts
    this.#now = parts.now ?? (() => performance.now())
    this.#node = this.#createBucket(PROMOTION_LIMITS.node)
    this.#failures = this.#createBucket(PROMOTION_LIMITS.failures)
  }

  /** True if this request should go to a ledger at once. */
  skipsRead(candidate: Candidate): boolean {
    this.#followProgram()
    const route = this.#routes.get(nameOf(candidate))
    return route !== undefined && this.#now() < route.skipsUntilMs && route.skips-- > 0
  }

  /** Call this after each read. @param bytes the size of the response, if the read has written to the state */
  noteRead(candidate: Candidate, bytes: number | null): void {
    const route = bytes === null ? this.#routes.get(nameOf(candidate)) : this.#routeOf(candidate)
    if (route === undefined) return
    route.streak = bytes === null ? 0 : route.streak + 1
    route.skips = route.streak >= PROMOTION_LIMITS.streak ? PROMOTION_LIMITS.skips : 0
    route.skipsUntilMs = this.#now() + PROMOTION_LIMITS.skipMs
    route.bytes = bytes ?? 0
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
   * @param submit must end soon after its signal is aborted
   */
  async attempt<Answer>(
    candidate: Candidate,
    bytes: number | null,
    submit: (signal: AbortSignal) => Promise<Attempt<Answer>>
  ): Promise<Answer | null> {
    const route = this.#routeOf(candidate)
    const refusal = this.#admit(candidate, route, bytes ?? route.bytes)
    const beganMs = this.#now()
    const result = refusal === null ? await this.#await(submit) : { trouble: 'missed', reason: refusal }
    if ('answer' in result) {
      Object.assign(route, { hasWorked: true, failures: 0 })
      return result.answer
    }
    route.skips = 0
    // Requests that have waited together may have shared one void ledger.
    if (result.trouble === 'failed' && beganMs >= this.#failedMs) this.#noteFailure(route)
    this.#warn(candidate, result.reason)
    return null
  }

  /** Returns why the request gets no ledger, or null. */
  #admit({ address, hasCookies }: Candidate, route: Route, bytes: number): string | null {
    const limits = PROMOTION_LIMITS
    const nowMs = this.#now()
    const stall = this.#stall?.tip === this.#parts.tip() ? this.#stall : null
    if (stall !== null && nowMs < stall.untilMs) return 'no ledger closes'
    if (nowMs < route.restsUntilMs || (!route.hasWorked && this.#failures.left === 0))
      return 'such requests have failed in ledgers'
    const cost = (hasCookies ? limits.costWithCookies : 1) + bytes / limits.bytesPerRequest
    const own = this.#addresses.touch(address, () => this.#createBucket(limits.address))
    if (this.#waiting >= limits.waiting || this.#node.left < cost || !own.take(cost)) return 'there are too many'
    this.#node.take(cost)
    if (stall !== null) stall.untilMs = nowMs + limits.stallMs
    return null
  }

  async #await<Answer>(submit: (signal: AbortSignal) => Promise<Attempt<Answer>>): Promise<Attempt<Answer>> {
    const { closeMs, answerMs, stallMs } = PROMOTION_LIMITS
    const tip = this.#parts.tip()
    const patience = new AbortController()
    const giveUp = (): void => {
      this.#stall = { tip: this.#parts.tip(), untilMs: this.#now() + stallMs }
      patience.abort()
    }
    const timers = [setTimeout(() => this.#parts.tip() === tip && giveUp(), closeMs), setTimeout(giveUp, answerMs)]
    this.#waiting++
    try {
      const result = await submit(patience.signal)
      return patience.signal.aborted && 'trouble' in result ? { ...result, reason: 'no ledger has answered' } : result
    } finally {
      this.#waiting--
      for (const timer of timers) clearTimeout(timer)
    }
  }

  /** Any request can be void once, as after the restart of a node. */
  #noteFailure(route: Route): void {
    const { restMs, restMsMax } = PROMOTION_LIMITS
    this.#failedMs = this.#now()
    this.#failures.take()
    if (++route.failures > 1)
      route.restsUntilMs = this.#failedMs + Math.min(restMs * 4 ** (route.failures - 2), restMsMax)
  }

  #routeOf(candidate: Candidate): Route {
    this.#followProgram()
    const create = () => ({
      hasWorked: false,
      failures: 0,
      restsUntilMs: 0,
      streak: 0,
      bytes: 0,
      skips: 0,
      skipsUntilMs: 0
    })
    return this.#routes.touch(nameOf(candidate), create)
  }

  #followProgram(): void {
    const program = this.#parts.program()
    if (program === this.#program) return
    this.#program = program
    this.#routes.clear()
    this.#stamps.clear()
    this.#failures = this.#createBucket(PROMOTION_LIMITS.failures)
  }

  #createBucket({ perMinute, burst }: { perMinute: number; burst: number }): TokenBucket {
    return new TokenBucket(perMinute / 60, burst, this.#now)
  }

  /** The query is left out, because it may hold a token. */
  #warn({ method, target }: Candidate, reason: string): void {
    if (this.#now() - this.#warnedMs < WARN_EVERY_MS) return
    this.#warnedMs = this.#now()
    this.#parts.log.warn(
      { path: target.split('?', 1)[0]?.slice(0, ROUTE_LENGTH_MAX), reason },
      `a ${method} that writes was answered as a read, which keeps nothing. If every such write counts, name its path in "writes" in "adapteroptions" of contract.json`
    )
  }
}
