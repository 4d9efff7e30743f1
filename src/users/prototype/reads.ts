import type { PublicKey } from '../../model/index.js'
import { CloseCode } from '../close-codes.js'
import type { ReadError, Reads } from '../reads.js'
import type { ProtocolLink } from '../user-protocol.js'

/** A request and its answer both begin with the tag of 16 bytes and an id of 4 bytes. */
export const HEAD_BYTES = 20
const ANSWERED = Uint8Array.of(0)
const REFUSED = Uint8Array.of(1)

/**
 * The reads of one connection in the prototype's protocol, where any bytes may be an input. The client marks its reads
 * with a random tag, which neither its application nor the contract knows.
 */
export class PrototypeReads {
  readonly #link: ProtocolLink
  readonly #reads: Reads
  readonly #user: PublicKey
  readonly #tag: Buffer

  constructor(link: ProtocolLink, reads: Reads, user: PublicKey, tag: Buffer) {
    this.#link = link
    this.#reads = reads
    this.#user = user
    this.#tag = tag
  }

  /** @returns false if the message is no read */
  take(message: Buffer): boolean {
    if (!this.#tag.equals(message.subarray(0, this.#tag.length))) return false
    if (message.length < HEAD_BYTES) {
      this.#link.close(CloseCode.malformedHelo, 'a read lacks the 4 bytes of its id')
      return true
    }
    // A view would keep the socket's whole buffer alive while the read waits.
    const head = new Uint8Array(message.subarray(0, HEAD_BYTES))
    this.#reads.read(this.#user, message.subarray(HEAD_BYTES), this.#link.signal).then(
      (outputs) => this.#link.send(encodeReadAnswer(head, outputs), true),
      (error: ReadError) => this.#refuse(head, error)
    )
    return true
  }

  #refuse(head: Uint8Array, { code, message: reason }: ReadError): void {
    if (this.#link.signal.aborted) return
    // The pool paces only the reads that run. The others count as messages, which bounds a flood.
    if (code !== 'failed') this.#link.count()
    this.#link.send(encodeReadRefusal(head, code, reason), true)
  }
}

export function encodeReadAnswer(head: Uint8Array, outputs: Uint8Array[]): Buffer {
  return Buffer.concat([head, ANSWERED, ...outputs.flatMap(withLength)])
}

export function encodeReadRefusal(head: Uint8Array, code: string, reason: string): Buffer {
  return Buffer.concat([head, REFUSED, Buffer.from(JSON.stringify({ code, reason }))])
}

function withLength(output: Uint8Array): Uint8Array[] {
  const length = Buffer.allocUnsafe(4)
  length.writeUInt32BE(output.length)
  return [length, output]
}
