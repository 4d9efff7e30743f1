import type { Hash, Ledger } from '../../src/base/model/index.ts'

const LIFE_MS = 300_000

/** Judges batches of requests, and what nodes tell of them, apart from the code under test. It forgets nothing. */
export class BatchHistory {
  readonly #taken = new Map<Hash, number>()
  /** What nodes have told of batches that no known ledger has: a ledger, or null for never. */
  readonly #told = new Map<Hash, number | null>()
  /** The user and expiry of each sole batch that was taken. */
  readonly #claims = new Set<string>()
  #newest = 0

  /** Takes the ledgers in order. @returns why this one must not be as it is, or null */
  add({ header: { seq, timeMs, networkId }, inputs }: Ledger): string | null {
    this.#newest = seq
    for (const [index, input] of inputs.entries()) {
      if (input.kind !== 'batch') continue
      const { id, user, batch } = input
      const before = inputs[index - 1]
      this.#taken.set(batch.claim ?? id, seq)
      if (batch.claim !== undefined) {
        if (this.#claims.has(`${user} ${batch.expiryMs}`)) return `ledger ${seq} has a second sole batch of one claim`
        this.#claims.add(`${user} ${batch.expiryMs}`)
      }
      if (batch.networkId !== networkId) return `ledger ${seq} has a batch of another network`
      if (batch.expiryMs < timeMs) return `ledger ${seq} has an expired batch`
      if (batch.expiryMs > timeMs + LIFE_MS) return `ledger ${seq} has a batch that lives too long`
      if (before?.user === user && before.kind === 'batch' && before.batch.nonce > batch.nonce)
        return `ledger ${seq} has falling nonces`
    }
    for (const [id, told] of this.#told) {
      const problem = this.#judge(id, told)
      if (problem !== null) return problem
    }
    return null
  }

  /** @param seq the ledger that is said to have taken the batch; null if none ever will */
  tell(id: Hash, seq: number | null): string | null {
    if (this.#told.has(id) && this.#told.get(id) !== seq) return `nodes tell different fates of batch ${id}`
    this.#told.set(id, seq)
    return this.#judge(id, seq)
  }

  #judge(id: Hash, told: number | null): string | null {
    // The first node to close a ledger tells its users before these checks hear of it.
    if (told !== null && told > this.#newest) return null
    if (told !== null) this.#told.delete(id)
    const seq = this.#taken.get(id) ?? null
    return seq === told ? null : `batch ${id} is in ledger ${seq ?? 'none'}, and a node said ${told ?? 'none'}`
  }
}
