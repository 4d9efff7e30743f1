/**
 * Adapts the ws library for `Connection`. It exposes the library's private receive buffers, so that incomplete messages
 * count against the memory limit, and it explains the close codes that the library sends by itself.
 */
import { WebSocket } from 'ws'
import { internalsOf } from '../../base/util/internals.ts'
import { fragmentsMax } from '../../config/user-limits.ts'
import { CloseCode } from './close-codes.ts'

/** The memory overhead of each read. */
const READ_COST_BYTES = 512
/** The memory overhead of each fragment, which can take as few as seven bytes on the wire. */
const FRAGMENT_COST_BYTES = 256

/**
 * The private state in which the ws library buffers incomplete messages. The library has no public way to ask for it.
 */
export interface Receiver {
  /** Bytes of `_buffers`. */
  _bufferedBytes: number
  /** The reads of an incomplete frame. */
  _buffers: Buffer[]
  /** The complete frames of an incomplete message, each a separate copy. */
  _fragments: Buffer[]
  /** Bytes of `_fragments`. */
  _messageLength: number
  /** While this is false, the next message waits for the next turn of the event loop. */
  _allowSynchronousEvents: boolean
  /** Looks for the next messages in what was read. */
  startLoop(done: (error?: Error) => void): void
}

const RECEIVER_NAMES = [
  '_bufferedBytes',
  '_buffers',
  '_fragments',
  '_messageLength',
  '_allowSynchronousEvents',
  'startLoop'
] as const

/** A WebSocket that adds reasons to the close codes that the ws library sends by itself. */
export class UserWebSocket extends WebSocket {
  /** Set by the server. */
  messageBytes = 0

  get receiver(): Receiver {
    const { _receiver } = internalsOf<{ _receiver: Receiver }>('ws', this, ['_receiver'])
    return internalsOf<Receiver>('ws', _receiver, RECEIVER_NAMES)
  }

  override close(code?: number, reason?: string | Buffer): void {
    super.close(code, reason ?? (code === undefined ? undefined : this.#reasonOf(code)))
  }

  #reasonOf(code: number): string | undefined {
    if (code === CloseCode.tooManyFragments) {
      return `a message may have at most ${fragmentsMax(this.messageBytes)} fragments`
    }
    if (code === CloseCode.messageTooBig) return `a message may have at most ${this.messageBytes} bytes`
    if (code === CloseCode.invalidText) return 'a text message must be UTF-8'
    if (code === CloseCode.protocolError) return 'not a valid WebSocket frame'
    return undefined
  }
}

/** The code that the library closes with after its `error`; null when the socket broke. */
export function closeCodeOf(error: NodeJS.ErrnoException): number | null {
  if (error.code === 'WS_ERR_UNSUPPORTED_MESSAGE_LENGTH') return CloseCode.messageTooBig
  if (error.code === 'WS_ERR_TOO_MANY_BUFFERED_PARTS') return CloseCode.tooManyFragments
  if (error.code === 'WS_ERR_INVALID_UTF8') return CloseCode.invalidText
  return error.code?.startsWith('WS_ERR_') ? CloseCode.protocolError : null
}

/** Returns the memory that an incomplete message takes. */
export function unfinishedBytesOf({ _bufferedBytes, _buffers, _fragments, _messageLength }: Receiver): number {
  const [first] = _buffers
  // The rest of a read keeps its whole buffer alive.
  const readBytes = _bufferedBytes + (first === undefined ? 0 : first.buffer.byteLength - first.length)
  const pieces = _buffers.length * READ_COST_BYTES + _fragments.length * FRAGMENT_COST_BYTES
  return readBytes + _messageLength + pieces
}
