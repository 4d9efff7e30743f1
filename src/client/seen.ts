/** Only a liar names so many ledgers in falling order. */
const KEPT = 64

/** The newest ledger of which a client has seen an answer, an output, an event or a state. Its reads include that ledger. */
export class Seen {
  /** Falling, and in the order in which they were heard. The later ones count if the first turns out to be false. */
  #heard: readonly number[] = []
  #network: unknown

  get seq(): number {
    return this.#heard[0] ?? 0
  }

  /** What `correct` needs to know of this moment. */
  get heard(): readonly number[] {
    return this.#heard
  }

  /** Ignores what is no ledger's number. */
  raise(seq: unknown): void {
    if (typeof seq !== 'number' || !Number.isSafeInteger(seq) || seq <= 0 || seq === this.#heard.at(-1)) return
    this.#heard = [...this.#heard.filter((other) => other > seq).slice(0, KEPT), seq]
  }

  /**
   * Takes the ledger that has run a request. A higher one that was heard before the request was made did not exist,
   * or a recovery has abandoned it. Reads would wait for it in vain.
   */
  correct(heardBefore: readonly number[], seq: number): void {
    this.#heard = this.#heard.filter((other) => other < seq || !heardBefore.includes(other))
    this.raise(seq)
  }

  /** Another network at the same address, as after a restart of `dev`, numbers its ledgers anew. */
  enter(network: unknown): void {
    if (this.#network !== undefined && network !== this.#network) this.#heard = []
    this.#network = network
  }
}
