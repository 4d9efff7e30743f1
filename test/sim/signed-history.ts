import type { Ledger, PublicKey } from '../../src/base/model/index.ts'

/** Judges signed inputs apart from the code under test. It remembers every nonce for ever, where nodes keep a window. */
export class SignedHistory {
  readonly #last = new Map<PublicKey, bigint>()

  /** Takes the ledgers in order. @returns why an input must not be in this one, or null */
  add({ header: { seq }, inputs }: Ledger): string | null {
    for (const { user, signed } of inputs.filter((input) => input.kind === 'signed')) {
      const last = this.#last.get(user) ?? 0n
      if (signed.nonce <= last) return `ledger ${seq} has a user's nonce ${signed.nonce} after ${last}`
      if (signed.maxSeq < seq) return `ledger ${seq} has an input that expired with ledger ${signed.maxSeq}`
      this.#last.set(user, signed.nonce)
    }
    return null
  }
}
