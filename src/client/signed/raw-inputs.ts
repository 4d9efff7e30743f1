/** What `client.send` and the command's sessions share when they send an input as a raw signed request. */
import type { Output } from '../client-events.ts'
import type { ClientErrorCode } from '../errors.ts'
import type { RawAnswer } from './request.ts'

/** After these errors, the input is in no ledger. */
export const NOT_TAKEN: ReadonlySet<ClientErrorCode> = new Set([
  'input_refused',
  'too_much_unsent',
  'not_connected',
  'unsupported',
  'wrong_clock'
])

/** All raw requests of a ledger get the same output, which the user must hear once. */
export class RawOutputs {
  private readonly hear: (output: Output) => void
  #lastSeq = 0

  constructor(hear: (output: Output) => void) {
    this.hear = hear
  }

  take({ seq, bytes, text }: RawAnswer): void {
    if (seq !== this.#lastSeq && bytes.length > 0) this.hear({ bytes, text })
    this.#lastSeq = seq
  }
}
