import { setImmediate as nextTurn } from 'node:timers/promises'
import { isForged } from '../codec/index.js'
import { advanceNonces, isPremature, isStale, NO_NONCES } from '../consensus/nonces.js'
import type { ConsensusConfig, Ledger, LedgerInput } from '../model/index.js'

/** A running node verifies its chain too, and must keep voting meanwhile. */
const SIGNATURES_PER_TURN = 50

/** Checks the signed inputs of consecutive ledgers without trusting their certificates. */
export class InputAudit {
  #nonces = NO_NONCES

  /** Why no honest validator would have closed the ledger under `config`, or null. */
  async findProblem({ header: { seq }, inputs }: Ledger, config: ConsensusConfig): Promise<string | null> {
    const window = { seq: seq - 1, nonces: this.#nonces }
    for (const [index, input] of inputs.entries()) {
      if (input.signed === undefined && config.signedOnly) return `input ${input.id} is not signed`
      if (input.signed !== undefined && (index + 1) % SIGNATURES_PER_TURN === 0) await nextTurn()
      if (isForged(input)) return `the signature of input ${input.id} is not that of its user`
      if (isPremature(window, input)) return `input ${input.id} is valid for too long`
      if (isStale(window, input) || isOvertaken(input, inputs[index - 1])) {
        return `input ${input.id} has expired, or its nonce is not above its user's last`
      }
    }
    this.#nonces = advanceNonces(this.#nonces, seq, inputs)
    return null
  }
}

function isOvertaken({ user, signed }: LedgerInput, before: LedgerInput | undefined): boolean {
  return before?.user === user && before.signed !== undefined && (signed?.nonce ?? 0n) <= before.signed.nonce
}
