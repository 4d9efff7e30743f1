/**
 * Tracks the newest ledger that a client has seen in an answer, an output, an event or a state. The client's reads wait
 * for that ledger, which gives it monotonic reads and read-your-writes across nodes.
 *
 * A faulty node could name a ledger that does not exist, and so block all reads. Lower numbers that arrive later are
 * therefore kept as fallbacks, and `correct` discards the numbers that a later request has disproved.
 */

/** Only a faulty node names this many ledgers in descending order. */
const KEPT = 64

/** The ledger numbers that one client has seen. */
export class Seen {
  /** Descending, and also in order of arrival. The later entries apply if the first turns out to be false. */
  #heard: readonly number[] = []
  #network: unknown

  get seq(): number {
    return this.#heard[0] ?? 0
  }

  /** A snapshot to take before a request is sent, and to pass to `correct` afterwards. */
  get heard(): readonly number[] {
    return this.#heard
  }

  /** Records a ledger number, and ignores any other value. */
  raise(seq: unknown): void {
    if (typeof seq !== 'number' || !Number.isSafeInteger(seq) || seq <= 0 || seq === this.#heard.at(-1)) return
    this.#heard = [...this.#heard.filter((other) => other > seq).slice(0, KEPT), seq]
  }

  /**
   * Records the ledger that has executed a request. A higher number that was seen before the request was made must be
   * false, or from a branch that a recovery has abandoned. It is discarded, because reads would wait for it forever.
   */
  correct(heardBefore: readonly number[], seq: number): void {
    this.#heard = this.#heard.filter((other) => other < seq || !heardBefore.includes(other))
    this.raise(seq)
  }

  /** Discards numbers of a chain that the network has left. */
  discard(heardBefore: readonly number[]): void {
    this.#heard = this.#heard.filter((other) => !heardBefore.includes(other))
  }

  /** Forgets all numbers if the network has changed, as it does when `hp-p2p dev` restarts at the same address. */
  enter(network: unknown): void {
    if (this.#network !== undefined && network !== this.#network) this.#heard = []
    this.#network = network
  }
}
