/**
 * Serves reads, which are queries without consensus, on a connection of the main WebSocket protocol.
 *
 * It also exchanges positions. A position is a ledger number: the node sends the newest ledger whose effects it has
 * shown, and the client sends the ledger that its next reads must include. Reads thus never go back in time when a
 * client changes nodes. See protocols/users.md, "Reads".
 */
import type { PublicKey } from '../../base/model/index.ts'
import type { ReadError, Reads } from '../reads/types.ts'
import { CloseCode } from '../server/close-codes.ts'
import type { ProtocolLink, UserNotice } from '../server/user-protocol.ts'

/** A request and its answer both begin with the tag of 16 bytes and an id of 4 bytes. */
export const HEAD_BYTES = 20
const ANSWERED = 0
const REFUSED = Uint8Array.of(1)
/** A message with this id is no read or answer, but names a ledger in 8 bytes. */
const POSITION_ID = 0xffffffff
const POSITION_BYTES = HEAD_BYTES + 8

/**
 * The reads of one connection in the prototype's protocol, where any bytes may be an input. The client marks its reads
 * with a random tag, which neither its application nor the contract knows.
 */
export class PrototypeReads {
  private readonly link: ProtocolLink
  private readonly reads: Reads
  private readonly user: PublicKey
  private readonly tag: Buffer
  private readonly sendNotice: (notice: UserNotice) => void
  private readonly beforeRefusal: (() => void) | undefined
  readonly #hasPositions: boolean
  readonly #acceptsStale: boolean
  /** The ledger that the user's next reads must include. */
  #after = 0
  /** True from the user's position until the read that it was sent for. */
  #isReadDue = false
  #sentSeq = 0

  constructor(
    link: ProtocolLink,
    reads: Reads,
    user: PublicKey,
    tag: Buffer,
    helo: { positions?: boolean; stale?: boolean },
    sendNotice: (notice: UserNotice) => void,
    beforeRefusal?: () => void
  ) {
    this.link = link
    this.reads = reads
    this.user = user
    this.tag = tag
    this.sendNotice = sendNotice
    this.beforeRefusal = beforeRefusal
    this.#hasPositions = helo.positions === true
    this.#acceptsStale = helo.stale === true
  }

  /** @returns false if the message is no read */
  take(message: Buffer): boolean {
    if (!this.tag.equals(message.subarray(0, this.tag.length))) return false
    if (message.length < HEAD_BYTES) {
      this.link.close(CloseCode.malformedHelo, 'a read lacks the 4 bytes of its id')
      return true
    }
    if (this.#hasPositions && message.readUInt32BE(this.tag.length) === POSITION_ID) {
      this.#takePosition(message)
      return true
    }
    this.#isReadDue = false
    // A view would keep the socket's whole buffer alive while the read waits.
    const head = new Uint8Array(message.subarray(0, HEAD_BYTES))
    const read = message.readUInt32BE(this.tag.length)
    this.reads.arrived?.(this.user, this.link.address)
    const options = { after: this.#after, acceptsStale: this.#acceptsStale }
    this.reads.readWithSeq(this.user, message.subarray(HEAD_BYTES), this.link.signal, options).then(
      ({ outputs, seq }) => {
        this.sendPosition(seq)
        const { cutOff } = this.reads
        if (cutOff) this.sendNotice({ notice: 'cut_off', read, ...cutOff, seq: Math.max(0, seq) })
        this.link.send(encodeReadAnswer(head, outputs), true)
      },
      (error: ReadError) => this.#refuse(head, error)
    )
    return true
  }

  /**
   * Sends the position if it has risen. It must precede any message that shows a ledger's effects, so that the user
   * knows the ledger even if the connection is lost right afterwards.
   */
  sendPosition(seq?: number): void {
    if (!this.#hasPositions) return
    const newest = seq ?? this.reads.toldSeq
    if (newest <= this.#sentSeq) return
    this.#sentSeq = newest
    const message = Buffer.allocUnsafe(POSITION_BYTES)
    this.tag.copy(message)
    message.writeUInt32BE(POSITION_ID, this.tag.length)
    message.writeBigUInt64BE(BigInt(newest), HEAD_BYTES)
    this.link.send(message, true)
  }

  #takePosition(message: Buffer): void {
    if (message.length !== POSITION_BYTES) {
      this.link.close(CloseCode.malformedHelo, 'a position must have 8 bytes')
      return
    }
    // Each read exempts one position from the rate limit. Further positions count, which bounds a flood.
    if (this.#isReadDue) this.link.count()
    this.#isReadDue = true
    this.#after = Number(message.readBigUInt64BE(HEAD_BYTES))
  }

  #refuse(head: Uint8Array, { code, message: reason }: ReadError): void {
    if (this.link.signal.aborted) return
    // The pool paces only the reads that run. The others count as messages, which bounds a flood.
    if (code !== 'failed') this.link.count()
    this.beforeRefusal?.()
    this.link.send(encodeReadRefusal(head, code, reason), true)
  }
}

export function encodeReadAnswer(head: Uint8Array, outputs: Uint8Array[]): Buffer {
  const message = Buffer.allocUnsafe(outputs.reduce((sum, { length }) => sum + 4 + length, head.length + 1))
  message.set(head)
  let at = message.writeUInt8(ANSWERED, head.length)
  for (const output of outputs) {
    message.set(output, message.writeUInt32BE(output.length, at))
    at += 4 + output.length
  }
  return message
}

export function encodeReadRefusal(head: Uint8Array, code: string, reason: string): Buffer {
  return Buffer.concat([head, REFUSED, Buffer.from(JSON.stringify({ code, reason }))])
}
