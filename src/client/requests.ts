/**
 * Unsigned requests, which a client sends only with the option `sign: false`.
 *
 * Such a request is an ordinary input that holds one frame with a random id, and its answer is the output frame with
 * the same id. If no answer comes, the node's notices say why. An unsigned request is never resent, because it could
 * run twice.
 */
import { bytesToHex, hexToBytes, randomBytes, utf8ToBytes } from '@noble/hashes/utils.js'
import { encodeFrame, type Frame, isSameBytes, tryDecodeText } from '../base/codec/frames.ts'
import { HotPocketClientError } from './errors.ts'
import type { Notice } from './messages.ts'
import { taggedHash } from './receipts/messages.ts'
import { type Ending, Waiters } from './waiting.ts'

const LOSSES = ['execution_failed', 'ledger_void', 'outputs_dropped']

const ID_DIGITS = 24
/** Asking the system for random bytes costs the same for one id as for many. */
const IDS_PER_REFILL = 256
let spareDigits = ''

function takeId(): string {
  if (spareDigits === '') spareDigits = bytesToHex(randomBytes((IDS_PER_REFILL * ID_DIGITS) / 2))
  const id = spareDigits.slice(0, ID_DIGITS)
  spareDigits = spareDigits.slice(ID_DIGITS)
  return id
}

interface Sender {
  readonly publicKey: string
  readonly challenge: string | null
  send(input: string | Uint8Array): number
}

export interface SentRequest extends Frame {
  /** The connection's challenge and the input's number on it, by which a refusal names the input. */
  challenge: string
  ordinal: number
  user: string
  content: Uint8Array
  /** Most requests are answered before a notice names any input, so the hash is computed on demand. */
  inputId: string | null
}

/** Sends a request. Its id is random, because every connection of a key gets all of that key's outputs. */
export function sendRequest(sender: Sender, kind: 'request' | 'confirm', payload: Uint8Array): SentRequest {
  const id = takeId()
  const content = encodeFrame({ id, kind, payload })
  // A binary input would make the node send the connection's later outputs as binary too.
  const ordinal = sender.send(tryDecodeText(content) ?? content)
  const challenge = sender.challenge as string
  return { id, kind, payload, challenge, ordinal, user: sender.publicKey, content, inputId: null }
}

/** See protocols/users.md, "Input ids". The node's own hash is machine code, which browsers cannot load. */
export function hashInput(input: Pick<SentRequest, 'user' | 'challenge' | 'ordinal' | 'content'>): string {
  const { user, challenge, ordinal, content } = input
  const position = hexToBytes(ordinal.toString(16).padStart(16, '0'))
  return bytesToHex(taggedHash('hp-p2p/input/1', hexToBytes(user), utf8ToBytes(challenge), position, content))
}

function inputIdOf(request: SentRequest): string {
  request.inputId ??= hashInput(request)
  return request.inputId
}

/** Matches what one node sends to the requests that wait for an answer. */
export class PendingRequests {
  readonly #waiters = new Waiters<string, SentRequest, Frame>()
  /** The notice that says why a ledger has no outputs precedes the notice that names the inputs. */
  #lastLoss: Notice | null = null
  /** The requests that were answered since the last `inputs_settled`. */
  #answered = 0
  /** Requests can still be sent between `inputs_unread` and the close, so the notice is applied again at the close. */
  #rejectUnread = (): void => {}

  get size(): number {
    return this.#waiters.size
  }

  wait(request: SentRequest, signal: Ending): Promise<Frame> {
    return this.#waiters.wait(request.id, request, signal)
  }

  /** Takes the frames of one output. */
  takeFrames(frames: Frame[]): void {
    for (const [index, frame] of frames.entries()) {
      const waiter = this.#waiters.get(frame.id)
      if (waiter === undefined || frame.kind === 'request' || frame.kind === 'confirm') continue
      this.#answered++
      if (waiter.data.kind === 'request' || isQuote(frames[index - 1], waiter.data)) waiter.resolve(frame)
      else waiter.reject(new HotPocketClientError('bad_answer', 'the contract did not get the request as it was sent'))
    }
  }

  takeNotice(notice: Notice, challenge: string | null): void {
    const refusal = () => new HotPocketClientError('input_refused', `the node refused the request: ${notice.reason}`)
    if (LOSSES.includes(notice.notice)) {
      this.#lastLoss = notice
    } else if (notice.notice === 'input_refused') {
      this.#reject((request) => request.challenge === challenge && request.ordinal === notice.input, refusal)
    } else if (notice.notice === 'inputs_unread' && typeof notice.input === 'number') {
      const first = notice.input
      this.#rejectUnread = () =>
        this.#reject((request) => request.challenge === challenge && request.ordinal >= first, refusal)
      this.#rejectUnread()
    } else if (notice.notice === 'input_dropped') {
      this.#reject((request) => inputIdOf(request) === notice.id, refusal)
    } else if (notice.notice === 'inputs_settled' && Array.isArray(notice.ids)) {
      // As a rule all these inputs were answered just now, and the ids of those that still wait need not be computed.
      const areAnswered = notice.status === 'ok' && notice.ids.length === this.#answered
      this.#answered = 0
      if (areAnswered || this.#waiters.size === 0) return
      const ids = new Set(notice.ids)
      this.#reject(
        (request) => ids.has(inputIdOf(request)),
        () => this.#explainMissingAnswer(notice)
      )
    }
  }

  lose({ message, url, closeCode, closeReason }: HotPocketClientError): void {
    this.#rejectUnread()
    const outcome = `${message}; the request may or may not be executed`
    this.#waiters.rejectAll(new HotPocketClientError('closed', outcome, { url, closeCode, closeReason }))
  }

  #reject(isMeant: (request: SentRequest) => boolean, explain: () => HotPocketClientError): void {
    for (const waiter of this.#waiters.values()) if (isMeant(waiter.data)) waiter.reject(explain())
  }

  #explainMissingAnswer({ seq, status }: Notice): HotPocketClientError {
    const loss = this.#lastLoss?.seq === seq ? this.#lastLoss : null
    if (status === 'ok' && loss?.notice === 'outputs_dropped') {
      const cause = 'the nodes did not agree on the outputs'
      return new HotPocketClientError('answer_dropped', `ledger ${seq} executed the request, but ${cause}`)
    }
    if (status === 'ok') {
      const remedy = 'use `send` for a contract that has no contract library, or give it an adapter'
      return new HotPocketClientError('no_answer', `ledger ${seq} executed the request, but gave no answer: ${remedy}`)
    }
    return new HotPocketClientError(
      'no_effect',
      `the request had no effect in ledger ${seq}: ${loss?.reason ?? status}`
    )
  }
}

/**
 * A request of the kind `confirm` makes the contract quote it before the answer, which reveals a node that altered it.
 */
function isQuote(frame: Frame | undefined, request: Frame): boolean {
  return frame?.id === request.id && frame.kind === request.kind && isSameBytes(frame.payload, request.payload)
}
