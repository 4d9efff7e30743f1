/**
 * Tells whether the program has accepted a request, which makes its sender known to the `RefusalBudget`.
 *
 * A raw input has no answer of its own. It shares its user's whole output with that user's other inputs of the ledger,
 * from any node, and with what the program sends unasked. A sender can thus choose how that output begins, so all of it
 * is judged, and one refusal in it counts against all of those inputs.
 */

import { END, START } from '../../../base/codec/escapes.ts'
import { decodeText, type Frame, isFrame, splitFrames } from '../../../base/codec/frames.ts'
import { decodeRequestBatch } from '../../../base/codec/request-batch.ts'
import type { RequestAnswer } from '../../../base/model/index.ts'
import { judgeAnswer } from '../../server/recent-calls.ts'

type Part = Frame | Uint8Array

/** True if no other input of the user can be a part of these messages, as far as a library is concerned. */
export const isSelfContained = (messages: Uint8Array[]): boolean =>
  messages[0]?.[0] === START && messages.at(-1)?.at(-1) === END

const isQuote = (part: Part): boolean => isFrame(part) && (part.kind === 'request' || part.kind === 'confirm')

const isNull = (part: Part): boolean =>
  isFrame(part) && part.kind === 'json' && part.payload.length === 4 && decodeText(part.payload) === 'null'

function isPositive(part: Part): boolean {
  if (isFrame(part)) return judgeAnswer(part.payload, part.kind) === 'ok'
  return judgeAnswer(part) === 'ok' && !Buffer.from(part.buffer, part.byteOffset, part.length).includes('\nerror: ')
}

/** Says which raw inputs an output accepts: those that are self-contained frames, and all others. */
export function judgeRawOutput(output: Uint8Array = new Uint8Array()): { frames: boolean; others: boolean } {
  const parts = splitFrames(output)
  const isClean = parts.every((part) => isQuote(part) || isPositive(part))
  return {
    frames: isClean && parts.length > 0,
    // A handler may leave a line unanswered. But `null` may answer an upload's `cancel`, of which the input is a piece.
    others: isClean && !parts.some(isNull)
  }
}

/** @param content a well-formed batch */
export function isBatchAccepted(content: Uint8Array, answers: (RequestAnswer | null)[]): boolean {
  const { isRaw, messages } = decodeRequestBatch(content)
  if (!isRaw) return answers.some((each) => each !== null && judgeAnswer(each.payload, each.kind) === 'ok')
  const accepts = judgeRawOutput(answers[0]?.payload)
  return isSelfContained(messages) ? accepts.frames : accepts.others
}
