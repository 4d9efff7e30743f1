/**
 * The WebSocket call that submits a batch of signed requests. It decodes the call, hands the batch to the node's
 * `Requests` service, and encodes the outcome. See protocols/users.md, "Signed requests".
 */
import { CodecError } from '../../base/codec/error.ts'
import { REQUEST_BATCH, scanRequestBatch } from '../../base/codec/request-batch.ts'
import type { Hash, PublicKey } from '../../base/model/index.ts'
import type { Answered, Outcome, Requests } from '../requests/types.ts'
import type { Call, CallService } from './calls.ts'

const WANTS_RECEIPTS = 1
/** The batch is of another user than the connection, and that user's key follows it. */
const NAMES_USER = 2
/** The answer is to say `fits` and `notRunFrom`. Without this flag, JSON follows the answers only for receipts. */
const WANTS_ADVICE = 4
const KEY_BYTES = 32
/** The flags and the signature precede the batch. */
const BATCH_AT = 65
/** With its tag, id and kind, a call is this much larger than its batch. */
const CALL_OVERHEAD_BYTES = 21 + BATCH_AT
const ANSWER_KINDS = { text: 1, json: 2, bytes: 3, error: 4 }

/** What a client must know before it signs. All of it may change while the node runs. */
export interface RequestTerms {
  networkId: Hash
  /** The time that a ledger would have now, as far as this node knows. */
  timeMs: number
  signedOnly: boolean
  /** The largest input, and the largest WebSocket message. */
  inputBytes: number
  messageBytes: number
  /** How many requests this user, or else a new one, should sign together. */
  fits(user?: PublicKey): number
}

export class RequestCalls implements CallService {
  private readonly requests: Requests
  private readonly terms: () => RequestTerms
  readonly kind = 1
  readonly name = 'request'

  constructor(requests: Requests, terms: () => RequestTerms) {
    this.requests = requests
    this.terms = terms
  }

  describe() {
    const { networkId, timeMs, signedOnly, inputBytes, messageBytes, fits } = this.terms()
    return {
      network: networkId,
      timeMs,
      // A client that is told otherwise sends unsigned inputs.
      takesRequests: true,
      signedOnly,
      batchBytes: Math.max(0, Math.min(inputBytes, messageBytes - CALL_OVERHEAD_BYTES)),
      batchMessages: REQUEST_BATCH.messages,
      fits: fits()
    }
  }

  serve(call: Call, body: Buffer): void {
    const problem = findProblem(body)
    if (problem !== null) return void this.#reply(call, { status: 'refused', code: 'malformed', reason: problem })
    // A view of a small body would keep the socket's whole buffer alive.
    const isSmall = 2 * body.length < body.buffer.byteLength
    const own = isSmall ? new Uint8Array(body) : new Uint8Array(body.buffer, body.byteOffset, body.length)
    const end = endOfBatch(body)
    const wantsReceipts = ((own[0] ?? 0) & WANTS_RECEIPTS) !== 0
    const wantsAdvice = ((own[0] ?? 0) & WANTS_ADVICE) !== 0
    const submission = {
      user: end < body.length ? body.toString('hex', end) : call.user,
      content: own.subarray(BATCH_AT, end),
      signature: own.subarray(1, BATCH_AT),
      wantsReceipts,
      wantsNoEffectProof: wantsReceipts,
      origin: call.link.address,
      signal: call.signal
    }
    void this.requests.submit(submission).then((outcome) => this.#reply(call, outcome, wantsAdvice))
  }

  #reply(call: Call, outcome: Outcome, wantsAdvice = false): void {
    // Answers may be large, and a connection that has closed may have had many calls open.
    if (call.signal.aborted) return
    if (outcome.status === 'answered') {
      const advice = wantsAdvice ? { fits: this.terms().fits(call.user), notRunFrom: outcome.notRunFrom } : undefined
      return void call.answer(encodeAnswers(outcome, advice))
    }
    const { code, reason, ...details } = outcome
    call.refuse(code, reason, { ...details, nonceThatRan: undefined, timeMs: this.terms().timeMs })
  }
}

function findProblem(body: Buffer): string | null {
  const flags = body[0] ?? 0
  if (flags > WANTS_RECEIPTS + NAMES_USER + WANTS_ADVICE) return `the flags ${flags} of a call are not known`
  try {
    scanRequestBatch(body.subarray(BATCH_AT, endOfBatch(body)))
    return null
  } catch (error) {
    if (!(error instanceof CodecError)) throw error
    return error.message
  }
}

const endOfBatch = (body: Buffer): number => Math.max(0, body.length - ((body[0] ?? 0) & NAMES_USER ? KEY_BYTES : 0))

export function encodeAnswers({ seq, answers, proof, noProof }: Answered, advice?: object): Buffer {
  const json = (proof ?? noProof ?? advice) === undefined ? '' : JSON.stringify({ proof, noProof, ...advice })
  const answerBytes = answers.reduce((sum, answer) => sum + 5 + (answer?.payload.length ?? 0), 0)
  const bytes = Buffer.allocUnsafe(8 + answerBytes + Buffer.byteLength(json))
  let at = bytes.writeBigUInt64BE(BigInt(seq))
  for (const answer of answers) {
    bytes[at] = answer === null ? 0 : ANSWER_KINDS[answer.kind]
    at = bytes.writeUInt32BE(answer?.payload.length ?? 0, at + 1)
    if (answer === null) continue
    bytes.set(answer.payload, at)
    at += answer.payload.length
  }
  bytes.write(json, at)
  return bytes
}
