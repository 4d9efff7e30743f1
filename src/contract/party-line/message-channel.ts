import type { MessageSocket, Sent } from '../../base/system/libc.ts'
import { toError } from '../../base/util/thrown.ts'

/** Polling is fast while messages arrive and then slows down, so a silent contract costs almost nothing. */
const BUSY_POLL_MS = 1
const IDLE_POLL_MS = 4
const BUSY_POLLS = 25
/** At most this many messages are read in one poll, so that the event loop is not blocked. */
const BATCH = 64
/** This exceeds what a socket can buffer, since each message takes at least half a kilobyte there. */
const DRAIN_MAX = 65_536

export interface MessageEvents {
  /** The handler may keep `data`. If the message was truncated, `size` exceeds the channel's limit. */
  onMessage: (data: Uint8Array, size: number) => void
  /** No more will come: the contract has closed every copy of its end. Called at most once. */
  onClosed: () => void
}

/**
 * Carries what the contract writes to the party line or the control channel, message by message.
 *
 * The socket is polled. Node.js cannot wait on a unix socket that keeps message boundaries, and a blocking read
 * would take a thread from the small pool that the database and the file system need.
 */
export class MessageChannel {
  readonly childEnd: number
  readonly #socket: MessageSocket
  readonly #buffer: Uint8Array
  #events: MessageEvents | null = null
  #timer: NodeJS.Timeout | null = null
  #idlePolls = 0
  #isClosed = false
  /** Why a poll has failed. Thrown in the timer, that would only be logged, and a message would be missing. */
  #error: Error | null = null

  constructor(socket: MessageSocket, messageBytes: number) {
    this.#socket = socket
    this.childEnd = socket.childEnd
    // Not every system reports the length of a truncated message. The extra byte shows that it was too long.
    this.#buffer = sharedBuffer(messageBytes + 1)
  }

  /** Sends one message to the contract. Throws a system error. */
  send(bytes: Uint8Array): Sent {
    return this.#isClosed ? 'closed' : this.#socket.send(bytes)
  }

  /** The contract's reads return 0 from now on. It can still send. */
  endSending(): void {
    if (!this.#isClosed) this.#socket.endSending()
  }

  /**
   * @param expectsMessages if false, polling begins at the slow interval, and a quick contract exits before the first
   * poll
   */
  start(events: MessageEvents, expectsMessages = true): void {
    if (!expectsMessages) this.#idlePolls = BUSY_POLLS
    this.#socket.onStarted()
    this.#events = events
    this.#schedule()
  }

  /** Reads the messages that the contract left in the socket when it exited. Throws the error of a failed poll. */
  drain(): void {
    if (this.#error !== null) throw this.#error
    // The loop is bounded, because an escaped process may keep writing.
    for (let left = DRAIN_MAX; left > 0 && this.#take(); left--);
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#events = null
    this.#socket.close()
  }

  #schedule(): void {
    const waitMs = this.#idlePolls < BUSY_POLLS ? BUSY_POLL_MS : IDLE_POLL_MS
    this.#timer = setTimeout(() => {
      this.#idlePolls++
      try {
        for (let count = 0; count < BATCH && this.#take(); count++) this.#idlePolls = 0
      } catch (error) {
        this.#error = toError(error)
        this.close()
      }
      if (this.#events !== null) this.#schedule()
    }, waitMs)
  }

  /** True when there was a message, and there may be another. */
  #take(): boolean {
    if (this.#events === null) return false
    const received = this.#socket.receive(this.#buffer)
    if (received.kind === 'nothing') return false
    if (received.kind === 'closed') {
      const events = this.#events
      this.close()
      events.onClosed()
      return false
    }
    // Empty messages are dropped.
    if (received.size === 0) return true
    this.#events.onMessage(this.#buffer.slice(0, Math.min(received.size, this.#buffer.length)), received.size)
    return true
  }
}

let buffer = new Uint8Array(0)

/** All channels share one buffer, since each message is copied out immediately. */
function sharedBuffer(bytes: number): Uint8Array {
  if (buffer.length < bytes) buffer = new Uint8Array(bytes)
  return buffer.subarray(0, bytes)
}
