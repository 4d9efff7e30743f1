/**
 * Runs concurrent requests for the same piece of data to several peers. The first complete answer wins. At the end of
 * each interval, called a lap, the requests that lag behind are aborted. `fetch.ts` decides whom to ask and when, and
 * protocols/sync.md states the rule.
 *
 * The race has its own clock, which stops while this node does local work such as a disk write, so that no peer is
 * blamed for that time.
 */

import type { PublicKey } from '../../base/model/index.ts'

/** The shortest lap, and so the longest that a slow source goes without a rival at the start of a fetch. */
export const LAP_MS = 500
/**
 * A lap lasts at least this share of the race so far. Bytes prove nothing until the answer is verified, so a source may
 * take the lead with garbage. Growing laps let an honest rival finish all the same.
 */
const LAP_SHARE = 1 / 8
/** A request that is behind goes on only if it is more than this many times as fast as those ahead. */
const FASTER = 2
/** A source is not asked for the same piece again sooner. This stays within the rate limit of every protocol. */
const REST_MS = 2000
const TICK_MS = 100

/** One source's attempt at a piece. */
export interface Turn {
  source: PublicKey
  /** Aborted when the source is replaced, or the piece is no longer needed. */
  signal: AbortSignal
  /** Must be told of the bytes of the answer as they arrive. */
  onBytes: (count: number) => void
  /** Awaits work of this node, such as a write. Its time counts against no source, and its failure ends the fetch. */
  locally: <R>(work: Promise<R>) => Promise<R>
}

/** Asks one source for a piece. Returns null or throws if the source does not deliver all of it. */
export type Ask<T> = (turn: Turn) => Promise<T | null>

interface Runner {
  controller: AbortController
  startMs: number
  firstByteMs: number
  bytes: number
  lapBytes: number
}

export interface RaceEvents {
  onBytes: (count: number) => void
  onError: (source: PublicKey, error: unknown) => void
}

export class Race<T> {
  /** The time spent waiting for sources. All other times of the race are read from this clock. */
  ageMs = 0
  winner: { source: PublicKey; value: T; tookMs: number } | null = null
  /** Every source that was asked, in order. */
  readonly asked = new Set<PublicKey>()
  /** The sources whose request ended without the piece, other than by being dropped. */
  readonly failed = new Set<PublicKey>()
  readonly #ask: Ask<T>
  readonly #events: RaceEvents
  readonly #open = new Map<PublicKey, Runner>()
  readonly #endedMs = new Map<PublicKey, number>()
  readonly #running = new Set<Promise<void>>()
  #ownFailure: { error: unknown } | null = null
  #ownWork = 0
  #lapStartMs = 0
  #tickedMs = performance.now()
  #wake = (): void => {}

  constructor(ask: Ask<T>, events: RaceEvents) {
    this.#ask = ask
    this.#events = events
  }

  get isOver(): boolean {
    return this.winner !== null || this.#ownFailure !== null
  }

  get isEmpty(): boolean {
    return this.#open.size === 0
  }

  get lapMs(): number {
    return Math.max(LAP_MS, this.#lapStartMs * LAP_SHARE)
  }

  get isLapOver(): boolean {
    return this.ageMs >= this.#lapStartMs + this.lapMs
  }

  /**
   * The source of the newest open request, if that began during this lap and after another. Losing now says nothing
   * about its speed.
   */
  get latecomer(): PublicKey | undefined {
    const [source, runner] = [...this.#open].at(-1) ?? []
    return runner !== undefined && runner.startMs > 0 && runner.startMs >= this.#lapStartMs ? source : undefined
  }

  mayEnter(source: PublicKey): boolean {
    return !this.#open.has(source) && this.ageMs >= (this.#endedMs.get(source) ?? -REST_MS) + REST_MS
  }

  enter(source: PublicKey): void {
    const runner = { controller: new AbortController(), startMs: this.ageMs, firstByteMs: 0, bytes: 0, lapBytes: 0 }
    this.asked.add(source)
    this.#open.set(source, runner)
    const running: Promise<void> = this.#run(source, runner).finally(() => this.#running.delete(running))
    this.#running.add(running)
  }

  /**
   * Drops each request that is behind another and does not gain on it quickly. The one that is furthest always stays,
   * so a slow link never starts over. A silent request stays too, because it costs nothing.
   *
   * @returns the bytes that were received in vain
   */
  endLap(): number {
    let speedAhead = -1
    let wasted = 0
    const heard = [...this.#open].filter(([, { bytes }]) => bytes > 0)
    for (const [source, runner] of heard.sort(([, a], [, b]) => b.bytes - a.bytes)) {
      const speed = runner.lapBytes / Math.max(1, this.ageMs - Math.max(this.#lapStartMs, runner.firstByteMs))
      runner.lapBytes = 0
      if (speed > FASTER * speedAhead) speedAhead = speed
      else if (runner.startMs <= this.#lapStartMs) {
        wasted += runner.bytes
        this.#close(source)
      }
    }
    this.#lapStartMs = this.ageMs
    return wasted
  }

  /** Resolves when a request ends, or after a short time. */
  async next(): Promise<void> {
    let timer: NodeJS.Timeout | undefined
    await new Promise<void>((resolve) => {
      this.#wake = resolve
      timer = setTimeout(resolve, TICK_MS)
    })
    clearTimeout(timer)
    this.#tick()
  }

  /** Gives up all open requests. */
  readonly stop = (): void => {
    for (const source of [...this.#open.keys()]) this.#close(source)
    this.#wake()
  }

  /** Waits until no request does anything any more. Throws what this node's own work threw. */
  async settle(): Promise<void> {
    await Promise.all(this.#running)
    if (this.#ownFailure !== null) throw this.#ownFailure.error
  }

  async #run(source: PublicKey, runner: Runner): Promise<void> {
    const { signal } = runner.controller
    const onBytes = (count: number): void => {
      this.#tick()
      if (runner.bytes === 0) runner.firstByteMs = this.ageMs
      runner.bytes += count
      runner.lapBytes += count
      this.#events.onBytes(count)
    }
    try {
      const value = await this.#ask({ source, signal, onBytes, locally: (work) => this.#locally(work) })
      this.#tick()
      if (value !== null) this.winner ??= { source, value, tookMs: this.ageMs - runner.startMs }
    } catch (error) {
      if (!signal.aborted && this.#ownFailure === null) this.#events.onError(source, error)
    }
    if (!signal.aborted) {
      if (this.winner?.source !== source) this.failed.add(source)
      this.#open.delete(source)
      this.#endedMs.set(source, this.ageMs)
    }
    this.#wake()
  }

  async #locally<R>(work: Promise<R>): Promise<R> {
    this.#tick()
    this.#ownWork += 1
    try {
      return await work
    } catch (error) {
      this.#ownFailure ??= { error }
      throw error
    } finally {
      this.#tick()
      this.#ownWork -= 1
    }
  }

  #close(source: PublicKey): void {
    this.#open.get(source)?.controller.abort()
    this.#open.delete(source)
    this.#endedMs.set(source, this.ageMs)
  }

  #tick(): void {
    const nowMs = performance.now()
    // A longer gap between ticks means that this process stood still, which is no source's fault.
    if (this.#ownWork === 0) this.ageMs += Math.min(nowMs - this.#tickedMs, 2 * TICK_MS)
    this.#tickedMs = nowMs
  }
}
