import type { PublicKey } from '../../base/model/index.ts'
import { BoundedMap } from '../../base/util/collections/index.ts'
import type { Refusal } from '../types.ts'

const MAX_TOLD_REASONS = 1000

interface LastError {
  text: string
  atMs: number
  refusal?: Refusal
}

/**
 * Bounded diagnostics that outlive a peer's connections: its traffic counters, last error and last wire version. The
 * operator sees them in `hp-p2p peers`, above all for peers that are not connected.
 */
export class PeerNotes {
  /** The bytes of all peers since the start, including forgotten peers. */
  readonly total = { in: 0, out: 0 }
  /** The counters survive a reconnect. */
  readonly #bytes: BoundedMap<PublicKey, { in: number; out: number }>
  readonly #lastErrors: BoundedMap<PublicKey, LastError>
  /** The newest wire version that each peer spoke in its last hello. */
  readonly wireVersions: BoundedMap<PublicKey, number>
  readonly #loggedReasons = new BoundedMap<string, true>(MAX_TOLD_REASONS)

  constructor(max: number) {
    this.#bytes = new BoundedMap(max)
    this.#lastErrors = new BoundedMap(max)
    this.wireVersions = new BoundedMap(max)
  }

  bytes(peer: PublicKey): { in: number; out: number } {
    return this.#bytes.get(peer) ?? { in: 0, out: 0 }
  }

  count(peer: PublicKey, direction: 'in' | 'out', bytes: number): void {
    let counted = this.#bytes.get(peer)
    if (counted === undefined) {
      counted = { in: 0, out: 0 }
      this.#bytes.set(peer, counted)
    }
    counted[direction] += bytes
    this.total[direction] += bytes
  }

  /** Peers that were refused at hello, by us or by them, and have not passed it since. */
  refused(): PublicKey[] {
    return [...this.#lastErrors].flatMap(([peer, { refusal }]) => (refusal === undefined ? [] : [peer]))
  }

  lastError(peer: PublicKey): LastError | null {
    return this.#lastErrors.get(peer) ?? null
  }

  remember(peer: PublicKey, error: string): void {
    this.#lastErrors.set(peer, { text: error, atMs: Date.now() })
  }

  rememberRefusal(peer: PublicKey, refusal: Refusal, reason: string): void {
    const text = `refused by ${refusal.by === 'us' ? 'us' : 'the peer'}: ${reason}`
    this.#lastErrors.set(peer, { text, atMs: Date.now(), refusal })
  }

  forgetError(peer: PublicKey): void {
    this.#lastErrors.delete(peer)
  }

  /** Returns true only the first time, so that a warning is logged once. */
  isNews(mark: string): boolean {
    if (this.#loggedReasons.has(mark)) return false
    this.#loggedReasons.set(mark, true)
    return true
  }
}
