/**
 * A new network supports signed requests only after its first ledgers have raised the wire version. So that its first
 * clients are not refused, this holds their batches in order, and triggers ledgers until the version is reached. After
 * ten seconds the batches are passed on anyway, and get the usual refusal.
 */

import { WIRE, wireOf } from '../../../base/model/wire.js'
import type { AgreedChain, Engine, LedgerListener } from '../../../engine/api/engine.js'
import type { Outcome, Requests, Submission } from '../types.js'

export const HELD_LIMITS = { ms: 10_000, batches: 1024, bytes: 16 * 1024 * 1024 }

export interface YoungNetworkOptions {
  requests: Requests
  chain: Pick<AgreedChain, 'agreed'>
  wire: { mayReachSoon(version: number): boolean }
  engine: Pick<Engine, 'requestLedger'>
  signal: AbortSignal
}

export class YoungNetwork implements Requests, LedgerListener {
  readonly #options: YoungNetworkOptions
  #held: (() => void)[] = []
  #bytes = 0
  #timer: NodeJS.Timeout | undefined

  constructor(options: YoungNetworkOptions) {
    this.#options = options
    options.signal.addEventListener('abort', () => this.#release())
  }

  submit(submission: Submission): Promise<Outcome> {
    const { requests, engine } = this.#options
    const bytes = this.#bytes + submission.content.length
    const hasRoom = this.#held.length < HELD_LIMITS.batches && bytes <= HELD_LIMITS.bytes
    if (!hasRoom || (this.#held.length === 0 && !this.#isWorthWaiting)) return requests.submit(submission)
    this.#bytes = bytes
    this.#timer ??= setTimeout(() => this.#release(), HELD_LIMITS.ms)
    engine.requestLedger()
    return new Promise((resolve) => this.#held.push(() => resolve(requests.submit(submission))))
  }

  ledgerClosed(): void {
    if (this.#held.length === 0) return
    if (this.#isWorthWaiting) this.#options.engine.requestLedger()
    else this.#release()
  }

  get #isWorthWaiting(): boolean {
    const { chain, wire, signal } = this.#options
    return wireOf(chain.agreed) < WIRE.requestBatches && !signal.aborted && wire.mayReachSoon(WIRE.requestBatches)
  }

  #release(): void {
    const held = this.#held
    clearTimeout(this.#timer)
    this.#timer = undefined
    this.#held = []
    this.#bytes = 0
    for (const submit of held) submit()
  }
}
