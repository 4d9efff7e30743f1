/** The newest ledger of which a client has seen an answer, an output, an event or a state. Its reads include that ledger. */
export class Seen {
  #seq = 0
  #network: unknown

  get seq(): number {
    return this.#seq
  }

  /** Ignores what is no ledger's number. */
  raise(seq: unknown): void {
    if (Number.isSafeInteger(seq)) this.#seq = Math.max(this.#seq, seq as number)
  }

  /** Another network at the same address, as after a restart of `dev`, numbers its ledgers anew. */
  enter(network: unknown): void {
    if (this.#network !== undefined && network !== this.#network) this.#seq = 0
    this.#network = network
  }
}
