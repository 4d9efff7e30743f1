/**
 * Hands the large response of a read to the node as a file. Without that, a server that takes no ranges must repeat its
 * response for each part (parts.ts). That takes quadratic time, and fails if the bytes vary, as those of git's packs do.
 *
 * The node opens and unlinks the file as soon as it has the first part. If there is no file, for lack of room or at an older
 * node, it asks for the other parts as usual. A file is named only once it is complete.
 */
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { listEntries } from '../files.ts'
import { IS_SANDBOXED, orElse } from '../machine.ts'
import { roomForCopy } from './copy-layout.ts'
import type { Filter, Head } from './exchange.ts'
import { RESPONSE_BYTES_MAX, SPOOL_BYTES_MAX } from './message.ts'

/** The node knows both places (src/contract/run/read-room.ts). */
export const SPOOL_FOLDER = IS_SANDBOXED ? '/hp-spool' : 'spool'
/** A caller may leave before the node has taken its file. Each new file removes what exceeds this. */
const UNTAKEN = { bytes: SPOOL_BYTES_MAX, ms: 60_000 }

function removeUntaken(folder: string): void {
  let bytes = 0
  for (const [name, { size, mtimeMs }] of [...listEntries(folder)].sort(([, a], [, b]) =>
    Number(b.mtimeNs - a.mtimeNs)
  )) {
    bytes += Number(size)
    if (bytes > UNTAKEN.bytes || Date.now() - Number(mtimeMs) > UNTAKEN.ms)
      fs.rmSync(`${folder}/${name}`, { recursive: true, force: true })
  }
}

/** The file of one response. A small response never touches the disk. */
export class ResponseSpool {
  private readonly folder: string
  private readonly isWanted: (head: Head) => boolean
  #file: { name: string; fd: number; room: number } | null = null
  #bytes = 0
  #hasFailed = false

  /** @param isWanted tells whether a large response should become a file */
  constructor(folder: string, isWanted: (head: Head) => boolean) {
    this.folder = folder
    this.isWanted = isWanted
  }

  /** True if the body goes on beyond what the exchange has collected. */
  get hasMore(): boolean {
    return this.#bytes > RESPONSE_BYTES_MAX
  }

  /** Diverts what the exchange has no room for. If that fails, the exchange gets it, and so cuts the response off. */
  readonly filter: Filter = (chunk, head) => {
    const kept = chunk.subarray(0, Math.max(0, RESPONSE_BYTES_MAX - this.#bytes))
    const position = this.#bytes + kept.length
    this.#bytes += chunk.length
    return this.hasMore && this.#write(head, chunk.subarray(kept.length), position) ? kept : chunk
  }

  /** Adds what the exchange has collected. Returns the file's name, or null if there is none. */
  complete(response: Head & { body: Buffer }): string | null {
    if (!this.#write(response, response.body, 0) || this.#file === null) return null
    const { name, fd } = this.#file
    this.#file = null
    fs.closeSync(fd)
    return name
  }

  /** Removes the file, unless it is complete. */
  close(): void {
    this.#hasFailed = true
    if (this.#file === null) return
    fs.closeSync(this.#file.fd)
    fs.rmSync(`${this.folder}/${this.#file.name}`, { force: true })
    this.#file = null
  }

  #write(head: Head, bytes: Buffer, position: number): boolean {
    const write = (): boolean => {
      if (this.#file === null && !this.isWanted(head)) return false
      this.#file ??= this.#open()
      const { fd, room } = this.#file
      return position + bytes.length <= room && fs.writeSync(fd, bytes, 0, bytes.length, position) === bytes.length
    }
    this.#hasFailed ||= !orElse(write, false)
    return !this.#hasFailed
  }

  #open() {
    fs.mkdirSync(this.folder, { recursive: true })
    removeUntaken(this.folder)
    const [name, room] = [randomBytes(16).toString('hex'), Math.min(SPOOL_BYTES_MAX, roomForCopy(this.folder))]
    return { name, room, fd: fs.openSync(`${this.folder}/${name}`, 'wx', 0o600) }
  }
}
