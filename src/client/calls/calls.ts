/**
 * The client's side of the RPC layer on one WebSocket, which carries signed requests, subscriptions and proofs of the
 * time. Calls and replies begin with the connection's random tag, which distinguishes them from ordinary inputs and
 * outputs, and with an id that matches them up. See protocols/users.md, "Calls".
 */

import { decodeText } from '../../base/codec/frames.ts'
import { type JsonBounds, tryParseJson } from '../../base/util/json.ts'
import type { HotPocketClientError } from '../errors.ts'
import type { Notice } from '../messages.ts'
import { SentBytes } from '../sent-bytes.ts'
import { OPEN, type WebSocketLike } from '../web-socket.ts'

export const CALL_TAG_BYTES = 16
const HEAD_BYTES = CALL_TAG_BYTES + 4
const CANCEL = 0
const ANSWER = 0
const PART = 2
/** A refusal may hold a proof with a thousand milestones. */
export const REFUSAL_BOUNDS: JsonBounds = { structure: 1024 * 1024, depth: 8 }

export interface Refusal {
  code: string
  reason: string
  [field: string]: unknown
}

/** A call gets any number of parts, and then one of the other three. A cancelled call gets nothing more. */
export interface CallListener {
  part?(body: Uint8Array): void
  answer(body: Uint8Array): void
  refusal(refusal: Refusal): void
  /** The connection has ended. */
  loss(error: HotPocketClientError): void
}

export class Calls {
  readonly url: string
  readonly socket: WebSocketLike
  readonly tag: Uint8Array
  readonly sent: SentBytes
  /** The node's notice `calls`. It is null for a node without calls. */
  offer: Notice | null = null
  /** The node's notice `input_rate`. It follows the offer, and shows that the node has accepted the user. */
  rate: Notice | null = null
  /** True if the client has the option `trust`, and that leaves this node out. */
  isUntrusted = false
  readonly #listeners = new Map<number, { listener: CallListener; end: number }>()
  #loss: HotPocketClientError | null = null
  #nextId = 0

  constructor(url: string, socket: WebSocketLike, tag: Uint8Array, sent = new SentBytes()) {
    this.url = url
    this.socket = socket
    this.tag = tag
    this.sent = sent
  }

  /** False once the connection has begun to close, from when on it drops what is sent. */
  get isOpen(): boolean {
    return this.socket.readyState === OPEN
  }

  /** True if the node offers this kind of call. One that offers no calls would execute it as an input. */
  serves(name: string): boolean {
    const kinds = this.offer?.kinds
    return Array.isArray(kinds) && kinds.includes(name)
  }

  /** Returns the function that cancels the call. */
  open(kind: number, body: Uint8Array, listener: CallListener): () => void {
    const id = this.#nextId++ >>> 0
    const call = { listener, end: 0 }
    this.#listeners.set(id, call)
    const loss = this.#loss
    if (loss === null) call.end = this.#send(id, kind, body)
    else queueMicrotask(() => this.lose(loss))
    return () => {
      if (this.#listeners.delete(id)) this.#send(id, CANCEL, new Uint8Array())
    }
  }

  /** Returns true for the last notice of the handshake, after which it is known which calls the node serves. */
  takeNotice(notice: Notice): boolean {
    // Later notices of these names are outputs of a contract.
    if (this.rate !== null) return false
    if (notice.notice === 'calls') this.offer = notice
    else if (notice.notice === 'input_rate') this.rate = notice
    return this.rate !== null
  }

  /** Returns false if the message is no reply. */
  takeReply(message: Uint8Array): boolean {
    if (!isTagged(message, this.tag)) return false
    const id = new DataView(message.buffer, message.byteOffset).getUint32(CALL_TAG_BYTES)
    const { listener, end = 0 } = this.#listeners.get(id) ?? {}
    this.sent.confirm(end)
    const status = message[HEAD_BYTES]
    const body = message.subarray(HEAD_BYTES + 1)
    if (status !== PART) this.#listeners.delete(id)
    if (status === PART) listener?.part?.(body)
    else if (status === ANSWER) listener?.answer(body)
    else listener?.refusal(decodeRefusal(body))
    return true
  }

  lose(error: HotPocketClientError): void {
    this.#loss = error
    const listeners = [...this.#listeners.values()]
    this.#listeners.clear()
    for (const { listener } of listeners) listener.loss(error)
  }

  /** Returns where the message ends among the connection's bytes. */
  #send(id: number, kind: number, body: Uint8Array): number {
    const message = new Uint8Array(HEAD_BYTES + 1 + body.length)
    message.set(this.tag)
    new DataView(message.buffer).setUint32(CALL_TAG_BYTES, id)
    message[HEAD_BYTES] = kind
    message.set(body, HEAD_BYTES + 1)
    this.socket.send(message)
    return this.sent.add(message.length)
  }
}

/** True if the message has the tag, an id and a status. */
export function isTagged(message: Uint8Array, tag: Uint8Array): boolean {
  if (message.length <= HEAD_BYTES) return false
  for (let at = 0; at < tag.length; at++) if (message[at] !== tag[at]) return false
  return true
}

function decodeRefusal(body: Uint8Array): Refusal {
  const fields = tryParseJson(decodeText(body), REFUSAL_BOUNDS) as Partial<Refusal> | null | undefined
  if (typeof fields?.code === 'string' && typeof fields.reason === 'string') return fields as Refusal
  return { code: 'malformed', reason: 'the node sent a malformed refusal' }
}
