import type { PublicKey, UserOutput } from '../../base/model/index.ts'
import type { Libc } from '../../base/system/libc.ts'
import { toError } from '../../base/util/thrown.ts'
import type { ContractLimits } from '../limits.ts'
import { closeQuietly } from '../temp-files.ts'

const LENGTH_BYTES = 4
/** Each message costs every node some objects. The byte limits alone would admit millions of empty ones. */
const MESSAGES_MAX = 262_144
/** Only a contract that has filled a socket's buffer waits for the next poll. */
const BUSY_POLL_MS = 1
const IDLE_POLL_MS = 5
/** One poll stops reading after this long, so that it does not block the event loop. */
const TURN_MS = 4
const CHUNK_BYTES = 256 * 1024
const EMPTY = Buffer.alloc(0)

/** All executions share this buffer, since each chunk is copied out immediately. */
let chunk: Buffer | undefined

export type StreamCalls = Pick<Libc, 'openStreamSockets' | 'listReadable' | 'receive'>

interface Stream {
  user: PublicKey
  /** The buffer doubles when it is full. A list of chunks would cost an object for each byte of a slow writer. */
  buffer: Buffer
  size: number
  /** Where the last whole frame ends. */
  framedSize: number
  isCut: boolean
}

/**
 * Collects what the contract writes to its users' sockets. They are polled together, because most users get no output
 * and a stream of Node.js for each would dominate an execution's cost.
 */
export class OutputStreams {
  readonly #libc: StreamCalls
  readonly #limits: ContractLimits
  readonly #streams: Stream[] = []
  /** The streams that have not ended, by the node's descriptor. */
  readonly #open = new Map<number, Stream>()
  #totalBytes = 0
  #messages = 0
  #timer: NodeJS.Timeout | undefined
  /** Why a poll has failed. Thrown in the timer, that would only be logged, and the outputs would have a hole. */
  #error: Error | null = null

  constructor(libc: StreamCalls, limits: ContractLimits) {
    this.#libc = libc
    this.#limits = limits
  }

  /** Returns the contract's end, which the caller closes. Throws a system error. */
  open(user: PublicKey): number {
    const [ours, theirs] = this.#libc.openStreamSockets()
    const stream = { user, buffer: EMPTY, size: 0, framedSize: 0, isCut: false }
    this.#streams.push(stream)
    this.#open.set(ours, stream)
    return theirs
  }

  start(waitMs = IDLE_POLL_MS): void {
    if (this.#open.size === 0) return
    this.#timer = setTimeout(() => {
      try {
        this.start(this.#poll() ? BUSY_POLL_MS : IDLE_POLL_MS)
      } catch (error) {
        this.#error = toError(error)
        this.close()
      }
    }, waitMs)
  }

  /** The reason if all outputs together exceed their limit. */
  get failure(): string | null {
    const { ledgerOutputBytes } = this.#limits
    if (this.#messages > MESSAGES_MAX) return `output limit of ${MESSAGES_MAX} messages for a ledger`
    return this.#totalBytes > ledgerOutputBytes ? `output limit of ${ledgerOutputBytes} bytes for a ledger` : null
  }

  /** Whether the output of some user has exceeded its limit. */
  get isCut(): boolean {
    return this.#streams.some(({ isCut }) => isCut)
  }

  /**
   * Reads what the contract left in the sockets when it exited. The output limits end this loop even if an escaped
   * process keeps writing. Throws the error of a failed poll.
   */
  drain(): void {
    if (this.#error !== null) throw this.#error
    for (const fd of this.#open.keys()) while (this.#read(fd));
    this.close()
  }

  /** Returns the whole frames of each user who has any. */
  collect(): UserOutput[] {
    return this.#streams
      .map(({ user, buffer, framedSize }) => ({ user, content: buffer.subarray(0, framedSize) }))
      .filter(({ content }) => content.length > 0)
  }

  /** Idempotent. */
  close(): void {
    clearTimeout(this.#timer)
    for (const fd of this.#open.keys()) closeQuietly(fd)
    this.#open.clear()
  }

  #poll(): boolean {
    const endMs = performance.now() + TURN_MS
    const readable = this.#libc.listReadable([...this.#open.keys()])
    for (const fd of readable) while (performance.now() < endMs && this.#read(fd));
    return readable.length > 0
  }

  /**
   * Returns whether to keep reading. A stream beyond its limit gets one read per poll, so that a flood costs the node
   * little.
   */
  #read(fd: number): boolean {
    chunk ??= Buffer.allocUnsafeSlow(CHUNK_BYTES)
    const received = this.#libc.receive(fd, chunk)
    if (received.kind === 'closed') {
      this.#open.delete(fd)
      closeQuietly(fd)
    }
    if (received.kind !== 'message' || received.size === 0 || this.failure !== null) return false
    const stream = this.#open.get(fd) as Stream
    this.#append(stream, chunk.subarray(0, received.size))
    return !stream.isCut
  }

  /** Bytes beyond the user's limit are dropped. Closing the socket would hit the contract at another point on each node. */
  #append(stream: Stream, bytes: Buffer): void {
    const { userOutputBytes } = this.#limits
    const size = Math.min(stream.size + bytes.length, userOutputBytes)
    stream.isCut ||= size < stream.size + bytes.length
    if (size > stream.buffer.length) {
      const grown = Buffer.alloc(Math.min(Math.max(size, 2 * stream.size), userOutputBytes))
      stream.buffer.copy(grown, 0, 0, stream.size)
      stream.buffer = grown
    }
    this.#totalBytes += bytes.copy(stream.buffer, stream.size)
    stream.size = size
    this.#countFrames(stream)
  }

  #countFrames(stream: Stream): void {
    while (stream.framedSize + LENGTH_BYTES <= stream.size) {
      const end = stream.framedSize + LENGTH_BYTES + stream.buffer.readUInt32BE(stream.framedSize)
      if (end > stream.size) return
      stream.framedSize = end
      this.#messages++
    }
  }
}
