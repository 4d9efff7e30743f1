import { concatBytes } from '@noble/hashes/utils.js'
import { parseJson } from '../base/json.js'
import { HotPocketClientError } from './errors.js'
import { decodeText, isSameBytes } from './frames.js'
import type { Notice } from './messages.js'
import { Waiters } from './waiting.js'
import type { WebSocketLike } from './web-socket.js'

export const READ_TAG_BYTES = 16
const HEAD_BYTES = READ_TAG_BYTES + 4

const viewOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)

/** The reads of one connection; see protocols/users.md. Reads beyond the node's limit wait here. */
export class PendingReads {
  readonly #waiters = new Waiters<number, Uint8Array, Uint8Array>()
  /** An abandoned read stays here until its answer comes, because the node still counts it. */
  readonly #sent = new Set<number>()
  /** Null until the node has announced its limit, and 0 for a node without reads. */
  #concurrent: number | null = null
  #nextId = 0

  constructor(
    private readonly socket: WebSocketLike,
    private readonly tag: Uint8Array
  ) {}

  read(content: Uint8Array, signal: AbortSignal): Promise<Uint8Array> {
    const output = this.#waiters.wait(this.#nextId++ >>> 0, content, signal)
    this.#sendWaiting()
    return output
  }

  takeNotice({ notice, concurrent }: Notice): void {
    if (this.#concurrent !== null) return
    if (notice === 'reads') this.#concurrent = typeof concurrent === 'number' && concurrent >= 1 ? concurrent : 0
    // A node announces reads before its input rate. An older node would execute a read as an input.
    else if (notice === 'input_rate') this.#concurrent = 0
    this.#sendWaiting()
  }

  /** Returns false if the message is an ordinary output. */
  takeAnswer(message: Uint8Array): boolean {
    if (message.length <= HEAD_BYTES || !isSameBytes(message.subarray(0, READ_TAG_BYTES), this.tag)) return false
    const id = viewOf(message).getUint32(READ_TAG_BYTES)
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
    if (this.#concurrent === null || this.#waiters.size === 0) return
    if (this.#concurrent === 0) {
      this.lose(new HotPocketClientError('unsupported', 'this node serves no reads: update it, or send a request'))
    }
    for (const [id, { data }] of this.#waiters) {
      if (this.#sent.size >= this.#concurrent) return
      if (this.#sent.has(id)) continue
      const message = concatBytes(this.tag, new Uint8Array(4), data)
      viewOf(message).setUint32(READ_TAG_BYTES, id)
      this.#sent.add(id)
      this.socket.send(message as Uint8Array<ArrayBuffer>)
    }
  }
}

/** A `hotpocket` contract may write several messages. They are joined by line ends, since a read has one answer. */
function joinOutputs(list: Uint8Array): Uint8Array {
  const joined = new Uint8Array(list.length)
  const view = viewOf(list)
  let length = 0
  for (let at = 0; at < list.length; ) {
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
  const own = code === 'busy' || code === 'unavailable' ? 'busy' : code === 'off' ? 'unsupported' : 'read_failed'
  return new HotPocketClientError(own, String(reason))
}
