/**
 * Limits the CPU time that untrusted peers ("outsiders") can take from a node that is serving users. All their sockets
 * share one budget. The time from the arrival of their bytes to the end of that turn of the event loop is charged to
 * it. When the budget is spent, the sockets are paused, and TCP backpressure leaves the data with the senders. An idle
 * node throttles nobody.
 */

import type { Socket } from 'node:net'
import { TimeShare } from '../../base/util/rates/time-share.ts'
import { startWorkTimer } from '../../base/util/rates/work-timer.ts'
import type { Context } from '../context.ts'

/** The time that outsiders may take in one turn of the event loop. */
const TURN_MS = 5
/** A shorter pause is not worth a timer. */
const REST_MIN_MS = 2
/** The pause is capped, so that an honest peer is still read occasionally. */
const REST_MAX_MS = 1000
/** A socket is not paused within its first bytes, which the handshake needs to identify the peer. */
const NEWCOMER_BYTES = 8 * 1024

export class Outsiders {
  /** Answers to outsiders are charged to this budget too. */
  readonly time: TimeShare
  readonly #options: Context['options']
  readonly #sockets = new Set<Socket>()
  #turnMs: (() => number) | null = null
  /** The timer is null until the length of the pause is known. */
  #pause: { timer: NodeJS.Timeout | null; paused: Socket[] } | null = null
  #isOver = false

  constructor({ options, limits }: Context) {
    this.#options = options
    this.time = new TimeShare(limits.outsiderShare, limits.outsiderBurstMs)
  }

  add(socket: Socket): void {
    if (this.#isOver || this.#sockets.has(socket)) return
    this.#sockets.add(socket)
    // The measurement must start before the other listeners do their work.
    socket.prependListener('data', this.#onData)
    socket.once('close', () => this.#sockets.delete(socket))
  }

  /** Stops throttling a socket that has turned out to belong to a trusted peer. */
  release(socket: Socket): void {
    if (!this.#sockets.delete(socket)) return
    socket.off('data', this.#onData)
    const paused = this.#pause?.paused ?? []
    if (paused.includes(socket)) {
      paused.splice(paused.indexOf(socket), 1)
      socket.resume()
    }
  }

  end(): void {
    this.#isOver = true
    this.#resume()
    for (const socket of this.#sockets) socket.off('data', this.#onData)
    this.#sockets.clear()
  }

  /**
   * Most work that the bytes cause ends within this turn of the event loop, so the rest of the turn is charged.
   * That includes unrelated work: the busier the node, the less is left for outsiders.
   */
  readonly #onData = (): void => {
    if (this.#turnMs === null) {
      this.#turnMs = startWorkTimer()
      setImmediate(() => this.#endTurn())
    } else if (this.#turnMs() > TURN_MS && this.#pause === null && this.#options.node.isBusy?.()) {
      this.#pause = { timer: null, paused: this.#pauseAll([]) }
    }
  }

  #endTurn(): void {
    const tookMs = this.#turnMs?.() ?? 0
    this.#turnMs = null
    const restMs = !this.#isOver && this.#options.node.isBusy?.() ? this.time.spend(tookMs) : 0
    // Sockets that have passed `NEWCOMER_BYTES` are paused too.
    if (this.#pause !== null) this.#pauseAll(this.#pause.paused)
    if (this.#pause?.timer) return
    if (restMs < REST_MIN_MS) {
      this.#resume()
      return
    }
    this.#pause ??= { timer: null, paused: this.#pauseAll([]) }
    this.#pause.timer = setTimeout(() => this.#resume(), Math.min(restMs, REST_MAX_MS))
  }

  /** A socket that is paused for another reason is left alone. */
  #pauseAll(paused: Socket[]): Socket[] {
    for (const socket of this.#sockets) {
      if (socket.isPaused() || socket.bytesRead < NEWCOMER_BYTES) continue
      socket.pause()
      paused.push(socket)
    }
    return paused
  }

  #resume(): void {
    if (this.#pause === null) return
    clearTimeout(this.#pause.timer ?? undefined)
    const { paused } = this.#pause
    this.#pause = null
    // The order is random, or the oldest sockets would always use up the budget.
    for (let left = paused.length; left > 0; left--) {
      paused.splice(Math.floor(Math.random() * left), 1)[0]?.resume()
    }
  }
}
