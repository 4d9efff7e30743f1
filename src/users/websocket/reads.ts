/**
 * Serves reads, which are queries without consensus, on a connection of the main WebSocket protocol.
 *
 * It also exchanges positions. A position is a ledger number: the node sends the newest ledger whose effects it has
 * shown, and the client sends the ledger that its next reads must include. Reads thus never go back in time when a
 * client changes nodes. See protocols/users.md, "Reads".
 */
import type { PublicKey } from '../../base/model/index.ts'
import { type ReadAnswer, ReadError, type Reads } from '../reads/types.ts'
import { CloseCode } from '../server/close-codes.ts'
import type { ProtocolLink, UserNotice } from '../server/user-protocol.ts'
import { ConnectionDownloads } from './downloads.ts'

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
  readonly #downloads: ConnectionDownloads | undefined
  /** The ledger that the user's next reads must include. */
  #after = 0
  /** True from the user's position until the read that it was sent for. */
  #isReadDue = false
  #sentSeq = 0
  /** The ledger of the last read for a download. */
  #downloadSeq = 0

  constructor(
    link: ProtocolLink,
    reads: Reads,
    user: PublicKey,
    tag: Buffer,
    helo: { positions?: boolean; stale?: boolean; files?: boolean },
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
    if (helo.files) this.#downloads = new ConnectionDownloads((content, download) => this.#read(content, download))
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
    const content = message.subarray(HEAD_BYTES)
    const answered =
      this.#downloads?.take(content, (...pieces) => this.#sendPart(head, pieces)) ??
      this.#read(content).then(({ outputs, seq }) => this.#answer(head, seq, encodeReadAnswer(head, outputs)))
    answered.catch((error: unknown) => this.#refuse(head, error))
    return true
  }

  #read(content: Uint8Array, download?: string): Promise<ReadAnswer> {
    this.reads.arrived?.(this.user, this.link.address)
    const options = { after: this.#after, acceptsStale: this.#acceptsStale, download }
    const answer = this.reads.readWithSeq(this.user, content, this.link.signal, options)
    if (download === undefined) return answer
    return answer.then((result) => {
      this.#downloadSeq = Math.max(this.#downloadSeq, result.seq)
      return result
    })
  }

  #answer(head: Uint8Array, seq: number, message: Uint8Array, sent?: () => void): boolean {
    this.sendPosition(seq)
    const { cutOff } = this.reads
    if (cutOff) {
      const read = Buffer.from(head).readUInt32BE(this.tag.length)
      this.sendNotice({ notice: 'cut_off', read, ...cutOff, seq: Math.max(0, seq) })
    }
    return this.link.send(message, true, sent)
  }

  /** The pieces are copied at once. Resolves when they have left, or the connection is lost. */
  #sendPart(head: Uint8Array, pieces: Uint8Array[]): Promise<boolean> {
    const length = Buffer.alloc(4)
    length.writeUInt32BE(pieces.reduce((sum, piece) => sum + piece.length, 0))
    const message = Buffer.concat([head, Uint8Array.of(ANSWERED), length, ...pieces])
    return new Promise((resolve) => {
      const sent = (): void => {
        // Freeing it at once spares V8 a collection of its whole heap every few parts. A small one lies in a shared pool.
        if (message.length > Buffer.poolSize && !this.link.signal.aborted) message.buffer.transfer(0)
        resolve(true)
      }
      if (!this.#answer(head, this.#downloadSeq, message, sent)) resolve(false)
    })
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

  #refuse(head: Uint8Array, error: unknown): void {
    if (this.link.signal.aborted) return
    // The text of a disk's error may name local paths.
    const { code, message: reason } =
      error instanceof ReadError
        ? error
        : new ReadError('unavailable', 'this node could not read the file: ask another node')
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
