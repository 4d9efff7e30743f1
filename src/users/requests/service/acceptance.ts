/**
 * Tells whether the program has accepted a request, which makes its sender known to the `RefusalBudget`.
 *
 * A raw input has no answer of its own. It shares its user's whole output with that user's other inputs of the ledger,
 * from any node, and with what the program sends unasked. A sender can thus choose how that output begins, so all of it
 * is judged, and one refusal in it counts against all of those inputs.
 */

import { END, START } from '../../../base/codec/escapes.ts'
import { decodeText, type Frame, isFrame, splitFrames } from '../../../base/codec/frames.ts'
import { decodeRequestBatch, isRawBatch } from '../../../base/codec/request-batch.ts'
import type { RequestAnswer, UserOutput } from '../../../base/model/index.ts'
import { BoundedMap } from '../../../base/util/collections/index.ts'
import { judgeAnswer } from '../../server/recent-calls.ts'

type Part = Frame | Uint8Array

/** The libraries drop errors near their default limit on a ledger's outputs, which is twice this. */
const CROWDED_BYTES = 16 * 1024 * 1024
/** A request is judged as soon as its ledger is settled. */
const CROWDED_REMEMBERED = 64
/** The answer to an upload's `begin` or `piece`. */
const RECEIVED = /^\{"received":\d+\}$/m

/** True if no other input of the user can be a part of these messages, as far as a library is concerned. */
export const isSelfContained = (messages: Uint8Array[]): boolean =>
  messages[0]?.[0] === START && messages.at(-1)?.at(-1) === END

const isQuote = (part: Part): boolean => isFrame(part) && (part.kind === 'request' || part.kind === 'confirm')

const isNull = (part: Part): boolean =>
  isFrame(part) && part.kind === 'json' && part.payload.length === 4 && decodeText(part.payload) === 'null'

const latin1Of = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1')

export interface AcceptanceOptions {
  isAdapted(): boolean
  /** The network's limit on a ledger's outputs. */
  outputBytes(): number
}

export class Acceptance {
  readonly #options: AcceptanceOptions
  /** The ledgers whose outputs may have had no room for an error. */
  readonly #crowded = new BoundedMap<number, true>(CROWDED_REMEMBERED)

  constructor(options: AcceptanceOptions) {
    this.#options = options
  }

  /** Call this before the ledger's requests are judged. */
  noteOutputs(seq: number, outputs: readonly UserOutput[]): void {
    const bytes = outputs.reduce((sum, { content }) => sum + content.length, 0)
    if (bytes > Math.min(CROWDED_BYTES, this.#options.outputBytes() / 2)) this.#crowded.set(seq, true)
  }

  /** Says which raw inputs an output accepts: those that are self-contained frames, and all others. */
  judgeRawOutput(seq: number, output: Uint8Array = new Uint8Array()): { frames: boolean; others: boolean } {
    const parts = splitFrames(output)
    const isClean = !this.#crowded.has(seq) && parts.every((part) => isQuote(part) || this.#isPositive(part))
    return {
      frames: isClean && parts.length > 0,
      // A handler may leave a line unanswered. But `null` may answer an upload's `cancel`, of which the input is a piece.
      others: isClean && !parts.some(isNull)
    }
  }

  /** @param content a well-formed batch */
  isBatchAccepted(seq: number, content: Uint8Array, answers: (RequestAnswer | null)[]): boolean {
    if (!isRawBatch(content)) return answers.some((each) => each !== null && this.#isPositiveAnswer(each))
    const accepts = this.judgeRawOutput(seq, answers[0]?.payload)
    return isSelfContained(decodeRequestBatch(content).messages) ? accepts.frames : accepts.others
  }

  #isPositive(part: Part): boolean {
    if (isFrame(part)) return this.#isPositiveAnswer(part)
    const text = latin1Of(part)
    if (judgeAnswer(part) !== 'ok' || text.includes('\nerror: ')) return false
    return !(this.#options.isAdapted() && RECEIVED.test(text))
  }

  /** An adapter answers the steps of anybody's upload in JSON, and passes on what its program says as text or bytes. */
  #isPositiveAnswer({ kind, payload }: { kind: string; payload: Uint8Array }): boolean {
    if (kind === 'json' && this.#options.isAdapted()) return false
    return judgeAnswer(payload, kind) === 'ok'
  }
}
