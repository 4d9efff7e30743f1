import { Socket } from 'node:net'
import type { Writable } from 'node:stream'
import type { Libc } from '../../base/system/libc.ts'
import { closeQuietly } from '../temp-files.ts'

/**
 * The pipe from which an `fdlist` contract reads the party line, the messages of the contracts on other nodes. A socket
 * would not do, because a contract cannot open it as /dev/fd/N.
 */
export class ReadingEnd {
  readonly childEnd: number
  readonly #ours: number
  /** The descriptors that this object still has to close. */
  readonly #owned: Set<number>
  #stream: Socket | null = null

  constructor(libc: Pick<Libc, 'openPipe'>) {
    const [readEnd, writeEnd] = libc.openPipe()
    this.childEnd = readEnd
    this.#ours = writeEnd
    this.#owned = new Set([this.childEnd, this.#ours])
  }

  open(): Writable {
    this.#stream = new Socket({ fd: this.#ours, readable: false, writable: true })
    this.#owned.delete(this.#ours)
    return this.#stream
  }

  /** The contract has its own copy now. */
  closeChildEnd(): void {
    if (this.#owned.delete(this.childEnd)) closeQuietly(this.childEnd)
  }

  /** Idempotent. */
  close(): void {
    for (const fd of this.#owned) closeQuietly(fd)
    this.#owned.clear()
    this.#stream?.destroy()
  }
}
