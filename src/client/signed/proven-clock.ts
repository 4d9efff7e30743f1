/**
 * The clock from which a client computes the expiry of its requests. If the local clock is behind, requests expire
 * before they arrive. The client cannot simply adopt a node's time, because a faulty node could then obtain requests
 * that stay valid for far too long. So this clock moves forward only to a time that a quorum of validators has signed.
 * See protocols/outcomes.md, "Proving the time".
 */

import { decodeText } from '../../base/codec/frames.ts'
import { bareIdOf } from '../../base/model/network-id.ts'
import { parseJson } from '../../base/util/json.ts'
import { type Calls, REFUSAL_BOUNDS } from '../calls/calls.ts'
import type { Settings } from '../options.ts'
import { checkTimeProof } from '../receipts/no-effect-proof.ts'
import { type ProofSettings, proofOptionsOf } from '../verified/proof-options.ts'

const TIME_CALL = 3

export const CLOCK_LIMITS = {
  /** A clock that is less behind only shortens a request's life a little. */
  toleratedMs: 5000,
  /** Even a forged proof moves the clock no further. It covers a clock that has missed summer time. */
  correctionMs: 2 * 3_600_000,
  /** A proof is given up before the monotonic clock can drift. */
  keptMs: 600_000,
  /** A node waits 5 s for the validators, and a slow link adds its round trip. */
  waitMs: 10_000,
  /** The minimum time between two queries to one node. Requests are sent without a proof meanwhile. */
  pauseMs: 2000
}

export class ProvenClock {
  private readonly settings: Pick<Settings, 'sign' | 'network'> & ProofSettings
  #proven = { networkId: '', timeMs: 0, steadyMs: 0 }
  /** For each connection, the question that is under way, or the monotonic time of its end. */
  readonly #asked = new WeakMap<Calls, Promise<void> | number>()

  constructor(settings: Pick<Settings, 'sign' | 'network'> & ProofSettings) {
    this.settings = settings
  }

  /** The time from which a batch of this network may count its life. A proof says nothing about another network. */
  nowMs(networkId: string): number {
    const ownMs = Date.now()
    // The wall clock may be set at any moment. The monotonic one can only fall behind, while the machine sleeps.
    const ageMs = performance.now() - this.#proven.steadyMs
    const provenMs = Math.floor(this.#proven.timeMs + ageMs)
    const counts = networkId === this.#proven.networkId && ageMs < CLOCK_LIMITS.keptMs
    return counts && provenMs - ownMs <= CLOCK_LIMITS.correctionMs ? Math.max(ownMs, provenMs) : ownMs
  }

  /** Asks the nodes for a proof if they say that this clock is behind. Returns null if a batch need not wait for one. */
  catchUp(nodes: Calls[], said: { network: string; nodeMs: number }, lifeMs: number): Promise<unknown> | null {
    if (this.settings.sign !== true) return null
    const network = this.settings.network ?? said.network
    const lagMs = said.nodeMs - this.nowMs(bareIdOf(network))
    if (lagMs <= Math.min(CLOCK_LIMITS.toleratedMs, lifeMs / 2)) return null
    const questions = nodes.flatMap((calls) => this.#question(calls, network) ?? [])
    return questions.length === 0 ? null : Promise.any(questions).catch(() => {})
  }

  #question(calls: Calls, network: string): Promise<void> | null {
    const last = this.#asked.get(calls) ?? Number.NEGATIVE_INFINITY
    if (typeof last !== 'number') return last
    if (!calls.serves('time') || performance.now() - last < CLOCK_LIMITS.pauseMs) return null
    const question = askTime(calls)
      .then((proof) => this.#take(proof, network, calls))
      .finally(() => this.#asked.set(calls, performance.now()))
    this.#asked.set(calls, question)
    return question
  }

  #take(proof: Uint8Array, network: string, { isUntrusted }: Calls): void {
    const options = proofOptionsOf(this.settings, network, isUntrusted)
    const timeMs = checkTimeProof(parseJson(decodeText(proof), REFUSAL_BOUNDS), options)
    const networkId = bareIdOf(network)
    // An old proof is true too, but must not take the place of a newer one, or end the wait for other nodes.
    if (timeMs <= this.nowMs(networkId)) throw new Error('the proof is out of date')
    this.#proven = { networkId, timeMs, steadyMs: performance.now() }
  }
}

function askTime(calls: Calls): Promise<Uint8Array> {
  let timer: ReturnType<typeof setTimeout>
  return new Promise<Uint8Array>((answer, fail) => {
    const cancel = calls.open(TIME_CALL, new Uint8Array(), { answer, refusal: fail, loss: fail })
    timer = setTimeout(() => {
      cancel()
      fail(new Error('the node did not prove the time'))
    }, CLOCK_LIMITS.waitMs)
  }).finally(() => clearTimeout(timer))
}
