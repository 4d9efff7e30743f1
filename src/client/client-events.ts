/** The events that an application can listen for on a client, and the emitter that filters and decodes them. */

import { isFrame, NO_ID, splitFrames } from '../base/codec/frames.ts'
import { Emitter } from '../base/util/collections/emitter.ts'
import type { HotPocketClientError } from './errors.ts'
import { decodeAnswer } from './frames.ts'
import type { Notice } from './messages.ts'

/** What the contract wrote to the user. */
export interface Output {
  /** The output, byte for byte. */
  bytes: Uint8Array
  /** The output as text if the node sent it as text, and otherwise null. */
  text: string | null
}

/** The names that `client.on` takes, and what each listener gets. */
export interface ClientEvents {
  /** The client has connected, and may send inputs. */
  open: { url: string; challenge: string }
  /** All that the contract wrote to this user in one ledger, except the answers to signed requests. */
  output: Output
  /** A value that the contract sent to this user with `ledger.send`. */
  message: unknown
  /** The node reports a refused input, or a failed execution. */
  notice: Notice
  /** A connection ended. Its unanswered inputs may or may not be in a ledger. */
  close: { url: string; code: number; reason: string; willReconnect: boolean }
  /** An attempt to connect failed, the client gave up, or the contract sent an error that names no request. */
  error: HotPocketClientError
}

/** Listeners get these notices only if the option `notices` names them. */
const OPTIONAL_NOTICES = new Set(['input_rate', 'inputs_unread', 'inputs_settled', 'reads', 'calls'])

/** Emits a client's events. It drops duplicate notices, and those that the application has not asked for. */
export class ClientEmitter extends Emitter<ClientEvents> {
  private readonly notices: readonly string[]
  /** The last ledger that was reported as void or failed. */
  #lostSeq: number | undefined

  constructor(notices: readonly string[]) {
    super(reportUncaught)
    this.notices = notices
  }

  emitNotice(notice: Notice): void {
    if (notice.notice === 'ledger_void' || notice.notice === 'execution_failed') {
      // Each batch of such a ledger reports it, and the node does so for unsigned inputs.
      if (notice.seq !== undefined && notice.seq === this.#lostSeq) return
      this.#lostSeq = notice.seq
    }
    if (!OPTIONAL_NOTICES.has(notice.notice) || this.notices.includes(notice.notice)) this.emit('notice', notice)
  }

  emitOutput(output: Output): void {
    // A large value takes far more memory than its text, so it is built only for somebody who listens.
    const isHeard = this.hasListeners('message') || this.hasListeners('error')
    const frames = isHeard ? splitFrames(output.bytes).filter(isFrame) : []
    this.emit('output', output)
    for (const frame of frames) {
      try {
        if (frame.id === NO_ID) this.emit('message', decodeAnswer(frame))
      } catch (error) {
        this.emit('error', error as HotPocketClientError)
      }
    }
  }
}

export function reportUncaught(error: unknown): void {
  queueMicrotask(() => {
    throw error
  })
}
