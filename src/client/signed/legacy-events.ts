import { bytesToHex, randomBytes } from '@noble/hashes/utils.js'
import { encodeFrame, tryDecodeText } from '../../base/codec/frames.js'
import type { ClientEmitter } from '../client-events.js'
import { HotPocketClientError } from '../errors.js'
import type { Settings } from '../options.js'
import type { Executed } from './batch.js'

const randomHex = (bytes: number): string => bytesToHex(randomBytes(bytes))

/**
 * Keeps applications working that were written for unsigned requests. An unsigned request causes an `output` event and
 * an `inputs_settled` notice, while a signed request only resolves its promise. This class synthesises those events for
 * signed requests, if the client's options ask for them.
 */
export class LegacyEvents {
  /** The ledgers whose notice is due, each with the number of its requests. */
  readonly #settled = new Map<number, { status: string; count: number }>()

  constructor(
    private readonly emitter: ClientEmitter,
    private readonly settings: Pick<Settings, 'notices' | 'answersAsOutput'>
  ) {}

  follow(outcome: Promise<Executed>): Promise<Executed> {
    if (this.settings.answersAsOutput || this.settings.notices.includes('inputs_settled')) {
      outcome.then(
        (executed) => this.#emitForAnswer(executed),
        (error: unknown) => this.#emitForError(error)
      )
    }
    return outcome
  }

  /** Raises the notices that are due. */
  flush(): void {
    for (const [seq, { status, count }] of this.#settled) {
      this.#settled.delete(seq)
      // The requests of a batch share one id, but programs count on one for each.
      const ids = Array.from({ length: count }, () => randomHex(32))
      this.emitter.emitNotice({ hotpocket: 0.1, type: 'notice', notice: 'inputs_settled', seq, status, ids })
    }
  }

  #emitForAnswer({ answer, seq }: Executed): void {
    // The request went unsigned, and the node has told the listeners.
    if (seq === undefined) return
    if (answer !== null && this.settings.answersAsOutput) {
      const bytes = encodeFrame({ id: randomHex(12), ...answer })
      this.emitter.emitOutput({ bytes, text: tryDecodeText(bytes) })
    }
    this.#settle(seq, 'ok')
  }

  #emitForError(error: unknown): void {
    if (!(error instanceof HotPocketClientError) || error.seq === undefined) return
    if (error.code === 'answer_dropped') this.#settle(error.seq, 'ok')
    if (error.code === 'no_effect') this.#settle(error.seq, this.emitter.wasVoid(error.seq) ? 'void' : 'failed')
  }

  /** As a node's notice does, this one comes after the callers have their answers. */
  #settle(seq: number, status: string): void {
    if (this.#settled.size === 0) setTimeout(() => this.flush())
    this.#settled.set(seq, { status, count: (this.#settled.get(seq)?.count ?? 0) + 1 })
  }
}
