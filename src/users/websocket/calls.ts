/**
 * A small RPC layer on a user's WebSocket, which carries signed requests, subscriptions and proofs of the time.
 *
 * Any bytes can be an ordinary input, so a call is marked by a random tag that the client chose in its handshake. An id
 * matches replies to calls. A call may stream any number of parts, and ends with an answer, a refusal or a
 * cancellation. See protocols/users.md, "Calls".
 */

import type { PublicKey } from '../../base/model/index.ts'
import { LightSignal, type Signal } from '../../base/util/light-signal.ts'
import { CloseCode } from '../server/close-codes.ts'
import type { ProtocolLink, UserNotice } from '../server/user-protocol.ts'

/** A call and each of its replies begin with the tag of 16 bytes and an id of 4 bytes. */
const TAG_BYTES = 16
const HEAD_BYTES = TAG_BYTES + 4
/** The kind that ends an open call. */
const CANCEL = 0
const ANSWER = Uint8Array.of(0)
const REFUSAL = Uint8Array.of(1)
const PART = Uint8Array.of(2)

/** A connection may have this many calls open. */
export const CALLS_PER_CONNECTION = 256

/** One kind of call that a node serves. */
export interface CallService {
  /** The byte that names the kind on the wire: 1 for requests, 2 for subscriptions. */
  readonly kind: number
  /** The kind's name in the notice `calls`. */
  readonly name: string
  /** Further keys of that notice. */
  describe?(): Omit<UserNotice, 'notice'>
  /** The body is a view of the socket's buffer, so a service copies what it keeps. */
  serve(call: Call, body: Buffer): void
}

/** A call is open until it is answered, refused or cancelled, or its connection closes. Later replies are ignored. */
export class Call {
  readonly link: ProtocolLink
  readonly user: PublicKey
  private readonly head: Uint8Array
  private readonly forget: () => void
  private readonly beforeRefusal: (() => void) | undefined
  readonly #ending = new LightSignal()
  #isOpen = true

  constructor(link: ProtocolLink, user: PublicKey, head: Uint8Array, forget: () => void, beforeRefusal?: () => void) {
    this.link = link
    this.user = user
    this.head = head
    this.forget = forget
    this.beforeRefusal = beforeRefusal
  }

  /** Aborted if the user cancels the open call, or leaves. */
  get signal(): Signal {
    return this.#ending
  }

  /**
   * Sends a reply and stays open. Returns false if the call has ended.
   *
   * @param sent runs once the bytes have left this process, so that a long stream can apply backpressure
   */
  sendPart(body: Uint8Array, sent?: () => void): boolean {
    return this.#isOpen && this.link.send(Buffer.concat([this.head, PART, body]), true, sent)
  }

  answer(...body: Uint8Array[]): void {
    if (this.#end()) this.link.send(Buffer.concat([this.head, ANSWER, ...body]), true)
  }

  refuse(code: string, reason: string, details: object = {}): void {
    if (this.#isOpen) this.beforeRefusal?.()
    const body = Buffer.from(JSON.stringify({ code, reason, ...details }))
    if (this.#end()) this.link.send(Buffer.concat([this.head, REFUSAL, body]), true)
  }

  cancel(): void {
    if (this.#end()) this.#ending.abort()
  }

  #end(): boolean {
    if (!this.#isOpen) return false
    this.#isOpen = false
    this.forget()
    return true
  }
}

/** The open calls of one connection. */
export class OpenCalls {
  private readonly link: ProtocolLink
  private readonly services: readonly CallService[]
  private readonly user: PublicKey
  private readonly tag: Buffer
  private readonly beforeRefusal: (() => void) | undefined
  readonly #calls = new Map<number, Call>()
  #isWatching = false
  #freeCancels = 0

  constructor(
    link: ProtocolLink,
    services: readonly CallService[],
    user: PublicKey,
    tag: Buffer,
    beforeRefusal?: () => void
  ) {
    this.link = link
    this.services = services
    this.user = user
    this.tag = tag
    this.beforeRefusal = beforeRefusal
  }

  /** Tells the client which calls it may make. */
  get notice(): UserNotice {
    const kinds = this.services.map(({ name }) => name)
    const notice: UserNotice = { notice: 'calls', kinds, concurrent: CALLS_PER_CONNECTION }
    for (const service of this.services) Object.assign(notice, service.describe?.())
    return notice
  }

  /** @returns false if the message is no call */
  take(message: Buffer): boolean {
    if (message.length < TAG_BYTES || this.tag.compare(message, 0, TAG_BYTES) !== 0) return false
    if (message.length <= HEAD_BYTES) {
      this.link.close(CloseCode.malformedHelo, 'a call lacks its id or its kind')
      return true
    }
    const id = message.readUInt32BE(TAG_BYTES)
    const open = this.#calls.get(id)
    if (message[HEAD_BYTES] === CANCEL) {
      // A cancellation may race with the answer, so each call exempts one cancellation from the rate limit.
      if (this.#freeCancels > 0) this.#freeCancels--
      else this.link.count()
      open?.cancel()
    } else if (open !== undefined) {
      this.link.close(CloseCode.malformedHelo, 'a call has the id of another that is still open')
    } else {
      this.#open(id, message)
    }
    return true
  }

  #open(id: number, message: Buffer): void {
    this.#cancelAtClose()
    this.link.count()
    this.#freeCancels = Math.min(this.#freeCancels + 1, CALLS_PER_CONNECTION)
    // A view would keep the socket's whole buffer alive while the call is open.
    const head = new Uint8Array(message.subarray(0, HEAD_BYTES))
    const call = new Call(this.link, this.user, head, () => this.#calls.delete(id), this.beforeRefusal)
    const service = this.services.find(({ kind }) => kind === message[HEAD_BYTES])
    if (service === undefined) {
      call.refuse('unknown_kind', `this node serves no calls of kind ${message[HEAD_BYTES]}`)
    } else if (this.#calls.size >= CALLS_PER_CONNECTION) {
      call.refuse('busy', `a connection may have ${CALLS_PER_CONNECTION} calls open`)
    } else {
      this.#calls.set(id, call)
      service.serve(call, message.subarray(HEAD_BYTES + 1))
    }
  }

  #cancelAtClose(): void {
    if (this.#isWatching) return
    this.#isWatching = true
    this.link.signal.addEventListener('abort', () => {
      for (const call of this.#calls.values()) call.cancel()
    })
  }
}
