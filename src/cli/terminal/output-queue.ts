/**
 * Keeps stdout and stderr from blocking a process that runs nodes. Node.js writes to a terminal synchronously, and to a
 * pipe or socket too once another process has put it in blocking mode. Ctrl-S or a stalled SSH connection would then stop
 * the event loop, and with it the node's votes.
 *
 * - Only a thread of libuv's pool ever waits for the reader, and at most one for each destination.
 * - Two streams with the same destination share a queue, so their lines stay in order.
 * - A full queue drops its oldest writes, whole. The last lines, which explain a failure, are always kept.
 * - Results are never dropped, such as the contract's answers that `dev` pipes to a script.
 */
import { fstatSync, write } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { ReadStream } from 'node:tty'
import { promisify } from 'node:util'
import { backoffAfter } from '../../base/util/pause.ts'
import { errorCodeOf } from '../../base/util/thrown.ts'

const UNREAD_MAX_BYTES = 4 * 1024 * 1024
/** PIPE_BUF on Linux. Writes up to this size do not mix with those of other processes on the same pipe. */
const BATCH_BYTES = 4096
const BACKOFF = { firstMs: 1, mostMs: 100 }

interface Entry {
  bytes: Uint8Array
  /** Runs once the bytes are written or dropped. */
  done: (() => void) | undefined
  isResult: boolean
  next?: Entry
}

export class OutputQueue {
  private readonly send: (bytes: Uint8Array) => Promise<void>
  describeLoss = (dropped: number): string => `hp-p2p: ${dropped} lines were dropped, because nobody read them\n`
  #first: Entry | undefined
  #last: Entry | undefined
  /** The results that a full queue has pushed out. They are written first. */
  #overflow: Entry[] = []
  #bytes = 0
  #dropped = 0
  #isSending = false

  /** @param send writes all bytes, and never rejects */
  constructor(send: (bytes: Uint8Array) => Promise<void>) {
    this.send = send
  }

  push(bytes: Uint8Array, done?: () => void, isResult = false): void {
    const entry = { bytes, done, isResult }
    if (this.#last === undefined) this.#first = entry
    else this.#last.next = entry
    this.#last = entry
    while (this.#bytes > UNREAD_MAX_BYTES && bytes.length > 0) {
      const oldest = this.#shift()
      if (oldest.isResult) this.#overflow.push(oldest)
      else {
        this.#dropped++
        if (oldest.done !== undefined) queueMicrotask(oldest.done)
      }
    }
    this.#bytes += bytes.length
    if (!this.#isSending) void this.#drain()
  }

  #shift(): Entry {
    const { bytes, done, isResult, next } = this.#first as Entry
    this.#first = next
    if (next === undefined) this.#last = undefined
    this.#bytes -= bytes.length
    // Without its link, an entry that is being written keeps no dropped ones in memory.
    return { bytes, done, isResult }
  }

  async #drain(): Promise<void> {
    this.#isSending = true
    while (this.#first !== undefined) {
      const notice = Buffer.from(this.#dropped > 0 ? this.describeLoss(this.#dropped) : '')
      this.#dropped = 0
      const floor = this.#bytes - BATCH_BYTES
      const batch = [...this.#overflow.splice(0), this.#shift()]
      while (this.#first !== undefined && this.#bytes - this.#first.bytes.length >= floor) batch.push(this.#shift())
      await this.send(Buffer.concat([notice, ...batch.map(({ bytes }) => bytes)]))
      for (const { done } of batch) done?.()
    }
    this.#isSending = false
  }
}

const writeSome = promisify(write)

async function writeAll(fd: number, bytes: Uint8Array): Promise<void> {
  for (let at = 0, retries = 0; at < bytes.length;) {
    try {
      at += (await writeSome(fd, bytes, at)).bytesWritten
      retries = 0
    } catch (error) {
      if (errorCodeOf(error) !== 'EAGAIN') throw error
      await delay(backoffAfter(retries++, BACKOFF))
    }
  }
}

const queues = new Map<NodeJS.WriteStream, OutputQueue>()

export const queueOf = (stream: NodeJS.WriteStream): OutputQueue | undefined => queues.get(stream)

/** Replaces `write` of both streams, so that warnings of Node.js and the output of libraries are queued too. */
export function queueOutput({ printsResults }: { printsResults: boolean }): void {
  const byDestination = new Map<string, OutputQueue>()
  for (const stream of [process.stdout, process.stderr]) {
    const stats = fstatSync(stream.fd)
    // A file has no reader to wait for.
    if (stats.isFile()) continue
    const destination = `${stats.dev}:${stats.ino}`
    const queue =
      byDestination.get(destination) ??
      new OutputQueue((bytes) => writeAll(stream.fd, bytes).catch((error: unknown) => void stream.emit('error', error)))
    byDestination.set(destination, queue)
    queues.set(stream, queue)
    const isResult = printsResults && stream === process.stdout && !stream.isTTY
    stream.write = (data: string | Uint8Array, second?: BufferEncoding | (() => void), third?: () => void): boolean => {
      const [encoding, done] = typeof second === 'function' ? [undefined, second] : [second, third]
      // A slice of Buffer's pool would keep the whole pool alive while it waits.
      queue.push(new Uint8Array(typeof data === 'string' ? Buffer.from(data, encoding) : data), done, isResult)
      return true
    }
  }
}

/** A change of the terminal's mode waits for a blocked write, so a prompt must make it between two writes. */
export function queueModeChanges(): void {
  const { stdin, stdout } = process
  const queue = queues.get(stdout)
  if (queue === undefined || !stdin.isTTY || Object.hasOwn(stdin, 'setRawMode')) return
  // The terminal may be closed by then.
  stdin.on('error', () => {})
  stdin.setRawMode = (mode) => {
    queue.push(new Uint8Array(), () => ReadStream.prototype.setRawMode.call(stdin, mode))
    return stdin
  }
}
