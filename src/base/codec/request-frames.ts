/**
 * Encodes signed requests as frames for the contract, and finds the answering frames in its output.
 * protocols/messages.md specifies frames. One looks like this, with RS (0x1e), LF and backslash escaped in the payload:
 *
 * `RS <20 digits of the ledger's hash><5-digit request number> SP <kind> SP <payload> LF`
 *
 * The code works on single bytes, because it runs for every request of every ledger.
 */

import type { Hash, RequestAnswer } from '../model/index.ts'
import { END, escapedLength, removeEscapes, START, writeEscaped } from './escapes.ts'

const SPACE = 0x20
const ZERO = 0x30

/** No input can hold this much of the hash of its own ledger, so no input can pass for a signed request or its answer. */
const HASH_DIGITS = 20
/** The number of a request within its ledger has a fixed width, which makes frames quick to write and to read. */
const NUMBER_DIGITS = 5
const ID_END = 1 + HASH_DIGITS + NUMBER_DIGITS
const REQUEST = ' request '
const KINDS = (['text', 'json', 'bytes', 'error'] as const).map((kind) => ({ kind, word: Buffer.from(`${kind} `) }))
const KIND_BY_INITIAL = new Map(KINDS.map((each) => [each.word[0], each]))

/** An answer, and the place of its whole frame in the user's output. */
export interface AnswerFrame extends RequestAnswer {
  start: number
  end: number
}

/** The frames of one ledger's requests, which are numbered from 0 in the ledger's order. */
export class RequestFrames {
  readonly #head: Buffer

  constructor(ledgerHash: Hash) {
    this.#head = Buffer.from(`\x1e${ledgerHash.slice(0, HASH_DIGITS)}${'0'.repeat(NUMBER_DIGITS)}${REQUEST}`)
  }

  /** The id that the frame of a request has. */
  idOf(number: number): string {
    return this.#head.toString('latin1', 1, 1 + HASH_DIGITS) + String(number).padStart(NUMBER_DIGITS, '0')
  }

  /** @param first the number of the first message */
  encode(messages: readonly Uint8Array[], first: number): Uint8Array {
    const head = this.#head
    const sizes = messages.map(escapedLength)
    const frames = Buffer.allocUnsafe(sizes.reduce((sum, size) => sum + head.length + size + 1, 0))
    let at = 0
    let next = first
    for (const message of messages) {
      frames.set(head, at)
      // The head has zeros for the request's number, whose digits are filled in from the right.
      for (let left = next, place = at + ID_END - 1; left > 0; left = Math.floor(left / 10))
        frames[place--] = ZERO + (left % 10)
      at = writeEscaped(frames, at + head.length, message, sizes[next++ - first] as number)
      frames[at++] = END
    }
    return frames
  }

  /** The first well-formed answer to each number in a user's output. */
  findAnswers(output: Uint8Array): Map<number, AnswerFrame> {
    const answers = new Map<number, AnswerFrame>()
    for (let first = output.indexOf(START); first >= 0;) {
      const end = output.indexOf(END, first) + 1
      if (end === 0) break
      // An RS always begins a frame, so an unfinished frame does not swallow the next.
      const start = output.lastIndexOf(START, end - 1)
      const number = this.#numberAt(output, start)
      const answer = number === null || answers.has(number) ? null : readAnswer(output, start, end)
      if (number !== null && answer !== null) answers.set(number, answer)
      first = end < output.length ? output.indexOf(START, end) : -1
    }
    return answers
  }

  #numberAt(output: Uint8Array, start: number): number | null {
    for (let at = 1; at <= HASH_DIGITS; at++) if (output[start + at] !== this.#head[at]) return null
    let number = 0
    for (let at = 1 + HASH_DIGITS; at < ID_END; at++) {
      const digit = (output[start + at] ?? 0) - ZERO
      if (digit < 0 || digit > 9) return null
      number = 10 * number + digit
    }
    return output[start + ID_END] === SPACE ? number : null
  }
}

/** Reads the frame of a signed request's answer, whose id is not checked. Returns null if it is malformed. */
export function readAnswer(output: Uint8Array, start: number, end: number): AnswerFrame | null {
  const at = start + ID_END + 1
  const found = KIND_BY_INITIAL.get(output[at])
  if (found === undefined) return null
  for (let index = 1; index < found.word.length; index++) if (output[at + index] !== found.word[index]) return null
  const payload = removeEscapes(output.subarray(at + found.word.length, end - 1))
  return payload && { kind: found.kind, payload, start, end }
}
