import { readSync, writeSync } from 'node:fs'
import { type OnReadOpts, Socket, type SocketConstructorOpts } from 'node:net'
import type { BoundLibc } from '../../base/system/libc.ts'
import type { LogTimes } from '../log-times.ts'
import { closeQuietly } from '../temp-files.ts'

/** The most that Linux gives to any user. A program that prints less never waits for the node. */
const PIPE_BYTES = 1024 * 1024
/** The end of a program's output usually says why it failed, so this much is kept even after a flood. */
const TAIL_BYTES = 4096
/** Each chunk is used up before the next read, so all pipes can share this. */
const chunk = Buffer.allocUnsafeSlow(64 * 1024)

/**
 * Standard output or standard error of one program. The node copies it into the log.
 *
 * A descriptor of the log itself could be reopened through /dev/stdout or /proc, to read or to empty the file. A pipe
 * takes writes in their order however it is opened, and holds nothing of any other execution.
 */
export class LogPipe {
  /** The program's end. */
  readonly fd: number
  readonly #libc: BoundLibc
  readonly #readEnd: number
  readonly #socket: Socket
  #log: number
  readonly #maxBytes: number
  readonly #times: LogTimes | undefined
  #bytes = 0
  #tail: Buffer = Buffer.alloc(0)

  /**
   * Throws a system error.
   *
   * @param log the descriptor of the log, which stays the caller's
   * @param maxBytes of what the program prints beyond this, only the end is logged
   */
  constructor(libc: BoundLibc, log: number, maxBytes: number, times?: LogTimes) {
    this.#libc = libc
    this.#times = times
    this.#log = log
    this.#maxBytes = maxBytes
    ;[this.#readEnd, this.fd] = libc.openPipe()
    libc.growPipe?.(this.fd, PIPE_BYTES)
    const options: SocketConstructorOpts & { onread: OnReadOpts } = {
      fd: this.#readEnd,
      writable: false,
      onread: { buffer: chunk, callback: (size) => this.#take(chunk.subarray(0, size)) }
    }
    this.#socket = new Socket(options).on('error', () => {}).resume()
  }

  /** The end of what the program has printed. */
  get tail(): string {
    return this.#tail.toString()
  }

  /** Logs what is still in the pipe. Returns whether a part was dropped. Call it once, at the end of an execution. */
  settle(): boolean {
    if (!this.#socket.destroyed) this.#drain()
    const excess = Math.max(0, this.#bytes - this.#maxBytes)
    const dropped = excess - this.#tail.length
    if (dropped > 0) this.note(`${dropped} bytes were dropped here, because one execution printed too much.`)
    if (excess > 0) this.#write(this.#tail.subarray(-excess))
    return dropped > 0
  }

  /** Begins the next execution of a resident program, whose log may be another file by now. */
  continueIn(log: number): void {
    this.#log = log
    this.#bytes = 0
    this.#tail = Buffer.alloc(0)
  }

  close(): void {
    closeQuietly(this.fd)
    this.#socket.destroy()
  }

  /** Adds a line of the node to the log. */
  note(text: string): void {
    const isLineOpen = this.#bytes > this.#maxBytes || (this.#bytes > 0 && this.#tail.at(-1) !== 0x0a)
    this.#write(Buffer.from(`${isLineOpen ? '\n' : ''}[hp-p2p] ${text}\n`))
  }

  /** A process that has escaped the node may write for ever, so this reads one pipe's worth at most. */
  #drain(): void {
    // An empty pipe is an error to Node.js, which costs many times the call.
    if (this.#libc.listReadable([this.#readEnd]).length === 0) return
    try {
      for (let left = PIPE_BYTES, size = 1; left > 0 && size > 0; left -= size) {
        size = readSync(this.#readEnd, chunk)
        this.#take(chunk.subarray(0, size))
      }
    } catch {
      // The socket has made this end non-blocking, and the pipe is empty.
    }
  }

  #take(bytes: Buffer): true {
    if (bytes.length === 0) return true
    if (this.#bytes < this.#maxBytes) this.#write(bytes.subarray(0, this.#maxBytes - this.#bytes))
    this.#bytes += bytes.length
    this.#tail = Buffer.concat([this.#tail, bytes.subarray(-TAIL_BYTES)]).subarray(-TAIL_BYTES)
    return true
  }

  #write(bytes: Buffer): void {
    try {
      const written = writeSync(this.#log, bytes)
      this.#times?.note(this.#log, bytes.subarray(0, written))
    } catch {
      // A full disk must not change the execution's result. The node reports a full disk itself.
    }
  }
}
