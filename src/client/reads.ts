/**
 * The wire protocol of reads on one connection; reading.ts adds retries and failover. A read is a query that one node
 * answers without consensus. Before a read, the client sends its position, which is the newest ledger that it has seen,
 * so that the node does not answer from an older state. See protocols/users.md, "Reads".
 */

import { decodeText } from '../base/codec/frames.ts'
import { parseJson } from '../base/util/json.ts'
import { isTagged } from './calls/calls.ts'
import { HotPocketClientError } from './errors.ts'
import type { Notice } from './messages.ts'
import { Seen } from './seen.ts'
import { SentBytes } from './sent-bytes.ts'
import { type Ending, Waiters } from './waiting.ts'
import type { WebSocketLike } from './web-socket.ts'

export const READ_TAG_BYTES = 16
const HEAD_BYTES = READ_TAG_BYTES + 4
/** A message with this id is no read or answer, but names a ledger in 8 bytes. */
const POSITION_ID = 0xffffffff
const POSITION_BYTES = HEAD_BYTES + 8

const viewOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)

const SLAB_BYTES = 8192
let slab = new Uint8Array()

/** A socket asks for a message's `buffer`, and one of its own costs a small message more than all else that is done to it. */
function allocate(length: number): Uint8Array<ArrayBuffer> {
  if (length > SLAB_BYTES / 8) return new Uint8Array(length)
  if (length > slab.length) slab = new Uint8Array(SLAB_BYTES)
  const bytes = slab.subarray(0, length)
  slab = slab.subarray(length)
  return bytes
}

/** Says that a read's answer comes from a node that gets no new ledgers, so that it may be out of date. */
export interface CutOff {
  /** The answer is from the state after this ledger. */
  seq: number
  /** How old the answer may be, in ms. */
  ageMs: number
}

interface Read {
  content: Uint8Array
  after: number
  mark(cutOff: CutOff): void
}

export type ConnectionReads = Pick<PendingReads, 'read' | 'lose' | 'isLeft' | 'replies'> & {
  /** How long a large message may keep the client from asking another node too. */
  readonly excusedMaxMs?: number
}

/** The `cause` of an error for which an untrusted node blames the read itself. */
export const READ_BLAMED = 'read'

/** Matches answers to reads by id. Reads beyond the node's concurrency limit wait here. */
export class PendingReads {
  private readonly socket: WebSocketLike
  private readonly tag: Uint8Array
  private readonly seen: Seen
  private readonly sentBytes: SentBytes
  /** True once the client itself has given up this node, so that no read was the cause. */
  isLeft = false
  /** How many reads the node has answered or refused. */
  replies = 0
  readonly #waiters = new Waiters<number, Read, Uint8Array>()
  /**
   * Where each sent read ends among the connection's bytes. An abandoned read stays here until its answer comes, because
   * the node still counts it.
   */
  readonly #sent = new Map<number, number>()
  /** The first read that may be unsent. Reads are sent in the order of their ids. */
  #nextUnsent = 0
  /** Null until the node has announced its limit, and 0 for a node without reads. */
  #concurrent: number | null = null
  #nextId = 0
  /** Null until the node has agreed to take positions. Otherwise the ledger that the node was last told. */
  #after: number | null = null
  /** A position means something only in its network, which the node names after it has announced reads. */
  #awaitsNetwork = false

  constructor(socket: WebSocketLike, tag: Uint8Array, seen = new Seen(), sentBytes = new SentBytes()) {
    this.socket = socket
    this.tag = tag
    this.seen = seen
    this.sentBytes = sentBytes
  }

  /**
   * @param after a ledger that the state must include, beside those that the client has seen
   * @param mark is called before the answer, if the node says that it is cut off
   */
  read(content: Uint8Array, signal: Ending, after = 0, mark: Read['mark'] = () => {}): Promise<Uint8Array> {
    const output = this.#waiters.wait(this.#nextId++ % POSITION_ID, { content, after, mark }, signal)
    this.#sendWaiting()
    return output
  }

  /** Takes the notice `cut_off`, which precedes the answer that it is about. */
  takeMark({ read, seq, ageMs }: Notice): void {
    this.#waiters.get(Number(read))?.data.mark({ seq: Number(seq) || 0, ageMs: Number(ageMs) || 0 })
  }

  takeNotice({ notice, concurrent, positions, network }: Notice): void {
    if (this.#awaitsNetwork) {
      this.#awaitsNetwork = false
      if (notice === 'calls') this.seen.enter(network)
    } else if (this.#concurrent !== null) return
    else if (notice === 'reads') {
      this.#concurrent = typeof concurrent === 'number' && concurrent >= 1 ? concurrent : 0
      this.#awaitsNetwork = positions === true
      if (positions === true) this.#after = 0
    }
    // A node announces reads before its input rate. One that announces none would execute a read as an input.
    else if (notice === 'input_rate') this.#concurrent = 0
    this.#sendWaiting()
  }

  /** Returns false if the message is an ordinary output. */
  takeAnswer(message: Uint8Array): boolean {
    if (!isTagged(message, this.tag)) return false
    const id = viewOf(message).getUint32(READ_TAG_BYTES)
    if (id === POSITION_ID) {
      if (message.length === POSITION_BYTES) this.seen.raise(Number(viewOf(message).getBigUint64(HEAD_BYTES)))
      return true
    }
    this.sentBytes.confirm(this.#sent.get(id) ?? 0)
    if (this.#sent.has(id)) this.replies++
    const waiter = this.#sent.delete(id) ? this.#waiters.get(id) : undefined
    const rest = message.subarray(HEAD_BYTES + 1)
    try {
      if (message[HEAD_BYTES] === 0) waiter?.resolve(joinOutputs(rest))
      else waiter?.reject(decodeFailure(rest))
    } catch (cause) {
      waiter?.reject(new HotPocketClientError('bad_answer', 'the node sent a malformed answer to a read', { cause }))
    }
    this.#sendWaiting()
    return true
  }

  lose(error: HotPocketClientError): void {
    this.#waiters.rejectAll(error)
  }

  #sendWaiting(): void {
    if (this.#concurrent === null || this.#awaitsNetwork || this.#waiters.size === 0) return
    if (this.#concurrent === 0) {
      this.lose(new HotPocketClientError('unsupported', 'this node serves no reads: update it, or send a request'))
    }
    while (this.#nextUnsent < this.#nextId && this.#sent.size < this.#concurrent) {
      const id = this.#nextUnsent++ % POSITION_ID
      const read = this.#waiters.get(id)?.data
      if (read === undefined) continue
      this.#sendPosition(Math.max(read.after, this.seen.seq))
      this.#sent.set(id, this.#send(id, read.content))
    }
  }

  #sendPosition(after: number): void {
    if (this.#after === null || this.#after === after) return
    this.#after = after
    const bytes = new Uint8Array(POSITION_BYTES - HEAD_BYTES)
    viewOf(bytes).setBigUint64(0, BigInt(after))
    this.#send(POSITION_ID, bytes)
  }

  /** Returns where the message ends among the connection's bytes. */
  #send(id: number, content: Uint8Array): number {
    const message = allocate(HEAD_BYTES + content.length)
    message.set(this.tag)
    message.set(content, HEAD_BYTES)
    viewOf(message).setUint32(READ_TAG_BYTES, id)
    this.socket.send(message)
    return this.sentBytes.add(message.length)
  }
}

/** A `hotpocket` contract may write several messages. They are joined by line ends, since a read has one answer. */
function joinOutputs(list: Uint8Array): Uint8Array {
  const view = viewOf(list)
  if (list.length >= 4 && view.getUint32(0) === list.length - 4) return list.subarray(4)
  const joined = new Uint8Array(list.length)
  let length = 0
  for (let at = 0; at < list.length;) {
    const end = at + 4 + view.getUint32(at)
    if (end > list.length) throw new RangeError('an output is cut short')
    if (at > 0) joined[length++] = 0x0a
    joined.set(list.subarray(at + 4, end), length)
    length += end - at - 4
    at = end
  }
  return joined.slice(0, length)
}

function decodeFailure(json: Uint8Array): HotPocketClientError {
  const { code, reason } = parseJson(decodeText(json)) as Record<string, unknown>
  let own: HotPocketClientError['code'] = 'read_failed'
  if (code === 'busy' || code === 'unavailable') own = 'busy'
  else if (code === 'off') own = 'unsupported'
  return new HotPocketClientError(own, String(reason), code === 'unavailable' ? { cause: code } : {})
}

/** True if the node lacks what the read needs, so that another node may do better. */
export const isUnavailable = (error: HotPocketClientError): boolean => error.cause === 'unavailable'
