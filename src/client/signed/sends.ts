import { messageOf } from '../../base/thrown.js'
import type { CallLine } from '../calls/line.js'
import type { ClientEmitter } from '../client-events.js'
import type { HotPocketClientError } from '../errors.js'
import { copyMessage } from '../frames.js'
import type { Notice } from '../messages.js'
import type { RawAnswer } from './request.js'
import { Terms } from './terms.js'

/** A node of the prototype never says its terms, so only the first inputs of a connection are kept. */
const EARLY = { inputs: 1024, bytes: 1024 * 1024 }
const NOT_RUN = new Set(['input_refused', 'too_much_unsent', 'not_connected', 'unsupported', 'wrong_clock'])

/** Lets `send` work in a network that takes no unsigned inputs: there each input becomes a raw signed request. */
export class SignedSends {
  /** What was sent unsigned before the node had said its terms, by its number on this connection. */
  #early: Uint8Array[] = []
  #earlyBytes = 0
  /** So many first inputs of this connection were sent again with a signature. */
  #repeated = 0
  /** All raw requests of a ledger get the same output, which listeners must hear once. */
  #answeredSeq = 0

  constructor(
    private readonly line: CallLine,
    private readonly emitter: ClientEmitter,
    private readonly requestRaw: (input: string | Uint8Array) => Promise<RawAnswer>
  ) {
    line.follow({ up: () => this.#repeatEarly(), ended: () => this.reset() })
  }

  /** Returns false if the caller has to send the input unsigned. */
  take(input: string | Uint8Array, ordinal: number): boolean {
    if (this.#isNeeded) {
      void this.#sign(input, ordinal)
      return true
    }
    if (this.line.calls === null && ordinal === this.#early.length && ordinal < EARLY.inputs) {
      this.#earlyBytes += input.length
      if (this.#earlyBytes <= EARLY.bytes) this.#early.push(copyMessage(input))
    }
    return false
  }

  /** True if the notice refuses the unsigned form of an input that is now on its way with a signature. */
  isOutdated({ notice, input }: Notice): boolean {
    return notice === 'input_refused' && input !== undefined && input < this.#repeated
  }

  /** A new connection numbers its inputs anew. */
  reset(): void {
    this.#early = []
    this.#earlyBytes = 0
    this.#repeated = 0
  }

  get #isNeeded(): boolean {
    const terms = this.line.calls && Terms.of(this.line.calls)
    return terms?.signedOnly === true && terms.takesRequests
  }

  #repeatEarly(): void {
    const early = this.#early.splice(0)
    if (!this.#isNeeded || early.length === 0) return
    this.#repeated = early.length
    for (const [ordinal, input] of early.entries()) void this.#sign(input, ordinal)
  }

  async #sign(input: string | Uint8Array, ordinal: number): Promise<void> {
    try {
      const { seq, bytes, text } = await this.requestRaw(input)
      if (seq !== this.#answeredSeq && bytes.length > 0) this.emitter.emitOutput({ bytes, text })
      this.#answeredSeq = seq
    } catch (thrown) {
      const error = thrown as HotPocketClientError
      if (NOT_RUN.has(error.code))
        this.emitter.emitNotice({ notice: 'input_refused', input: ordinal, reason: messageOf(error) })
      else if (error.code !== 'aborted') this.emitter.emit('error', error)
    }
  }
}
