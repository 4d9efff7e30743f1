/**
 * Chooses the peer from which to download something: ledgers, proposals, outputs, state or programs. Any peer may be
 * slow or malicious, and no fixed timeout suits both fast and slow links. So this uses hedged requests: a source is
 * replaced when another proves quicker. See "Choosing a source" in protocols/sync.md.
 * - A piece is what one call of `get` fetches, such as a range of ledgers. A `Race` holds its open requests.
 * - A trial is an additional request for the same piece to another source, the rival.
 * - A lap is the interval after which the open requests are compared, and those that lag are dropped.
 * - The leader is the source that last overtook another. It is asked first for the next piece.
 *
 * For example, peer A trickles its answer. After 500 ms, B is asked as well and finishes first. B then gets the next
 * piece, and A is asked last for a minute. Trials become rarer while data flows, since the local link may be the limit.
 */

import type { Logger } from 'pino'
import { CodecError } from '../../base/codec/index.ts'
import type { PublicKey } from '../../base/model/index.ts'
import { BoundedMap } from '../../base/util/collections/index.ts'
import { messageOf } from '../../base/util/thrown.ts'
import type { RequestOptions } from '../index.ts'
import { type Ask, LAP_MS, Race, type Turn } from './race.ts'

/** After this long, an answer goes on only while it arrives at an honest link's pace. */
export const ANSWER_MS_MAX = 180_000
/** Below this many bytes between two trials, the link is not the bottleneck, so trials need not become rarer. */
const FEW_BYTES = 4096
const PAUSE_MS_MAX = 30_000
/** After a rival's bytes were wasted, this many laps pass without a trial. */
const QUIET_LAPS = 3
/** A piece that takes this many times as long as any before shows that its source has slowed down. */
const OVERDUE = 4
const DEMOTION_MS = 60_000
/** This bound exceeds the number of connections. */
const DEMOTED_MAX = 1024

/** Returns the request options for one attempt. The timeouts only decide when a source counts as gone. */
export function optionsOf(
  { signal, onBytes }: Turn,
  maxResponseBytes: number,
  timeouts: RequestOptions['timeouts'] = {}
): RequestOptions {
  return { signal, onBytes, maxResponseBytes, timeouts: { totalMs: ANSWER_MS_MAX, ...timeouts } }
}

/** Remembers replaced sources from one fetch to the next. One validator could otherwise delay each of them. */
export class Demotions {
  readonly #untilMs = new BoundedMap<PublicKey, number>(DEMOTED_MAX)

  /** Demotes the sources that were asked before the winner. */
  note(asked: Iterable<PublicKey>, winner: PublicKey): void {
    this.#untilMs.delete(winner)
    for (const source of asked) {
      if (source === winner) return
      this.#untilMs.set(source, performance.now() + DEMOTION_MS)
    }
  }

  has(source: PublicKey): boolean {
    return (this.#untilMs.get(source) ?? 0) > performance.now()
  }
}

export interface FetchOptions {
  /** The peers that may be asked now, best first. */
  sources: () => readonly PublicKey[]
  log?: Logger | undefined
  demotions?: Demotions | undefined
  /** A source's answer threw a CodecError. This fetch does not ask it again. */
  onWrongAnswer?: (source: PublicKey, error: CodecError) => void
}

/** Fetches the pieces of one thing, one after another, each from the quickest source that it has found. */
export class Fetch {
  /** The first error since the last piece was asked for. */
  failure: { source: PublicKey; error: unknown } | null = null
  readonly #options: FetchOptions
  readonly #demotions: Demotions
  readonly #barred = new Set<PublicKey>()
  readonly #invited = new Set<PublicKey>()
  /** The number of the latest request to each source. */
  readonly #lastAsked = new Map<PublicKey, number>()
  #requests = 0
  /** The source that has replaced another. */
  #leader: PublicKey | undefined
  /**
   * A rival whose trial was cut short because the piece was finished. At the next piece it starts together with the
   * first source.
   */
  #latecomer: PublicKey | undefined
  /** The time that earlier pieces waited for sources. */
  #waitedMs = 0
  #longestMs = Number.POSITIVE_INFINITY
  #trialAtMs = LAP_MS
  #pauseMs = LAP_MS
  #bytesSinceTrial = 0

  constructor(options: FetchOptions) {
    this.#options = options
    this.#demotions = options.demotions ?? new Demotions()
  }

  /**
   * Gets the next piece. `ask` may run for several sources concurrently, and all those calls have ended when this
   * returns.
   *
   * @param what names the piece in the log
   * @returns null when every source has failed, or the signal is aborted
   */
  async get<T>(what: string, ask: Ask<T>, signal: AbortSignal): Promise<T | null> {
    if (signal.aborted) return null
    this.failure = null
    const race = new Race(ask, {
      onBytes: (count) => {
        this.#bytesSinceTrial += count
      },
      onError: (source, error) => this.#noteError(what, source, error)
    })
    signal.addEventListener('abort', race.stop)
    try {
      await this.#steer(race, signal)
      this.#noteEnd(what, race)
    } finally {
      signal.removeEventListener('abort', race.stop)
      race.stop()
      await race.settle()
    }
    return race.winner?.value ?? null
  }

  /**
   * Lets a source that has just announced the data skip the wait for a trial. A malicious source can make that wait
   * long with an endless answer.
   */
  invite(source: PublicKey): void {
    this.#invited.add(source)
  }

  /**
   * Like `get`, for an answer that is checked only as it is used. If `use` returns false, its source is not asked again.
   *
   * @returns whether an answer was used
   */
  async getAndUse<T>(
    what: string,
    ask: Ask<T>,
    use: (value: T, source: PublicKey) => Promise<boolean>,
    signal: AbortSignal
  ): Promise<boolean> {
    const askAndName = async (turn: Turn) => {
      const value = await ask(turn)
      return value === null ? null : { value, source: turn.source }
    }
    for (;;) {
      const answer = await this.get(what, askAndName, signal)
      if (answer === null || signal.aborted) return false
      if (await use(answer.value, answer.source)) return true
      this.#barred.add(answer.source)
    }
  }

  async #steer<T>(race: Race<T>, signal: AbortSignal): Promise<void> {
    if (!this.#refill(race)) return
    if (this.#latecomer !== undefined && this.#rivals(race).includes(this.#latecomer))
      this.#enter(race, this.#latecomer)
    else this.#tryRival(race)
    let failures = 0
    let isOverdue = false
    while (!race.isOver && !signal.aborted) {
      if (race.isEmpty) {
        if (!this.#refill(race)) return
      } else if (race.failed.size > failures) {
        // A rival that lacks the piece has used up no trial.
        const untried = this.#rivals(race).find((source) => !this.#lastAsked.has(source))
        if (untried !== undefined) this.#enter(race, untried)
      }
      failures = race.failed.size
      if (race.ageMs >= LAP_MS) this.#enterInvited(race)
      if (race.isLapOver) {
        if (!isOverdue && race.ageMs > OVERDUE * this.#longestMs) {
          isOverdue = true
          this.#pauseMs = LAP_MS
          this.#trialAtMs = 0
        }
        this.#endLap(race)
      }
      await race.next()
    }
  }

  /** Asks the best source that has not failed at this piece. Returns false if there is none. */
  #refill<T>(race: Race<T>): boolean {
    const source = this.#ranked().find((peer) => !race.failed.has(peer))
    if (source !== undefined) this.#enter(race, source)
    return source !== undefined
  }

  #enterInvited<T>(race: Race<T>): void {
    if (this.#invited.size === 0) return
    const sources = new Set(this.#ranked())
    for (const source of this.#invited) {
      if (!sources.has(source)) this.#invited.delete(source)
      else if (race.mayEnter(source)) this.#enter(race, source)
    }
  }

  #endLap<T>(race: Race<T>): void {
    const quietUntilMs = this.#waitedMs + race.ageMs + QUIET_LAPS * race.lapMs
    if (race.endLap() >= FEW_BYTES) this.#trialAtMs = Math.max(this.#trialAtMs, quietUntilMs)
    this.#tryRival(race)
  }

  /** Begins a trial if one is due. While data flows, trials become rarer, because this node's link may be the limit. */
  #tryRival<T>(race: Race<T>): void {
    const nowMs = this.#waitedMs + race.ageMs
    const [rival] = nowMs < this.#trialAtMs ? [] : this.#rivals(race)
    if (rival === undefined) return
    if (this.#bytesSinceTrial >= FEW_BYTES) {
      const growthMs = this.#lastAsked.has(rival) ? this.#pauseMs : LAP_MS
      this.#pauseMs = Math.min(PAUSE_MS_MAX, this.#pauseMs + growthMs)
    }
    this.#bytesSinceTrial = 0
    this.#trialAtMs = nowMs + this.#pauseMs
    this.#enter(race, rival)
  }

  #enter<T>(race: Race<T>, source: PublicKey): void {
    this.#invited.delete(source)
    this.#lastAsked.set(source, ++this.#requests)
    race.enter(source)
  }

  #ranked(): PublicKey[] {
    const rank = (source: PublicKey): number => (source === this.#leader ? -1 : Number(this.#demotions.has(source)))
    const sources = [...new Set(this.#options.sources())].filter((source) => !this.#barred.has(source))
    return sources.sort((a, b) => rank(a) - rank(b))
  }

  /** The source that has waited longest comes first, so that slow ones cannot keep a good one from its trial. */
  #rivals<T>(race: Race<T>): PublicKey[] {
    const rivals = this.#ranked().filter((source) => race.mayEnter(source))
    return rivals.sort((a, b) => (this.#lastAsked.get(a) ?? 0) - (this.#lastAsked.get(b) ?? 0))
  }

  #noteError(what: string, source: PublicKey, error: unknown): void {
    this.failure ??= { source, error }
    this.#options.log?.debug(`${what} could not be fetched from ${source}: ${messageOf(error)}`)
    if (!(error instanceof CodecError)) return
    this.#barred.add(source)
    this.#options.onWrongAnswer?.(source, error)
  }

  #noteEnd<T>(what: string, race: Race<T>): void {
    const { winner, asked } = race
    this.#waitedMs += race.ageMs
    this.#latecomer = race.latecomer
    if (winner === null) return
    this.#longestMs = Number.isFinite(this.#longestMs) ? Math.max(this.#longestMs, winner.tookMs) : winner.tookMs
    this.#demotions.note(asked, winner.source)
    const [first] = asked
    if (first === winner.source) return
    this.#leader = winner.source
    this.#options.log?.debug(`${winner.source} replaces ${first} as the source of ${what}`)
  }
}
