/** Reads the end of a log file and follows it, like `tail -F`, for `hp-p2p logs` and the web console. */

import { constants } from 'node:fs'
import { type FileHandle, lstat, open } from 'node:fs/promises'
import { readRange } from '../util/files.ts'
import { errorCodeOf } from '../util/thrown.ts'

/** The files in log/. */
export const LOG_FILES = { node: 'node.log', stdout: 'contract.stdout.log', stderr: 'contract.stderr.log' } as const
export type LogSource = keyof typeof LOG_FILES

/** `next` reads at most this much at a time, and splits longer lines. */
const CHUNK_BYTES = 256 * 1024
const NEWLINE = 10

/** Returns null unless the path is a regular file. An unsandboxed contract may have left a link or a named pipe. */
export async function openLog(path: string): Promise<FileHandle | null> {
  try {
    const file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
    if ((await file.stat()).isFile()) return file
    await file.close()
  } catch (error) {
    if (!['ENOENT', 'ELOOP', 'ENXIO'].includes(errorCodeOf(error) ?? '')) throw error
  }
  return null
}

function splitLines(bytes: Buffer): string[] {
  const lines = bytes.toString().split(/\r?\n/)
  return lines.at(-1) === '' ? lines.slice(0, -1) : lines
}

/** Reads the end of a log, and then follows it through rotation and truncation. The log need not exist yet. */
export class LogReader {
  readonly #path: string
  #file: FileHandle | null = null
  #offset = 0
  #lastSize = 0

  constructor(path: string) {
    this.#path = path
  }

  /** Returns the last `count` lines within the last `maxBytes`. Rotated files make up for a short file. */
  async last(count: number, maxBytes: number): Promise<string[]> {
    let lines: string[] = []
    let budget = maxBytes
    this.#file ??= await openLog(this.#path)
    for (let file = this.#file, age = 1; file !== null; file = await openLog(`${this.#path}.${age++}`)) {
      try {
        const { size } = await file.stat()
        if (file === this.#file) this.#offset = size
        const length = Math.min(size, budget)
        const older = splitLines(await readRange(file, size - length, length))
        // The first line is cut. It is kept only when there is nothing else to show.
        if (size > budget && older.length + lines.length > 1) older.shift()
        lines = older.concat(lines)
        budget -= Math.max(size, 1)
      } finally {
        if (file !== this.#file) await file.close()
      }
      if (lines.length >= count || budget <= 0) break
    }
    return lines.slice(Math.max(0, lines.length - count))
  }

  /** Returns some of the lines that were added since the last call. */
  async next(): Promise<string[]> {
    this.#file ??= await openLog(this.#path)
    if (this.#file === null) return []
    // The path is examined before the size, so that no line written before a rotation is missed.
    const current = await lstat(this.#path).catch(() => null)
    const { size, ino } = await this.#file.stat()
    if (size < this.#offset) this.#offset = 0
    if (size === this.#offset) {
      if (current?.ino !== ino) await this.close()
      return []
    }
    const bytes = await readRange(this.#file, this.#offset, Math.min(size - this.#offset, CHUNK_BYTES))
    // An unfinished line waits while the file grows, because its rest may follow.
    const mayWait = size !== this.#lastSize && bytes.length < CHUNK_BYTES
    const taken = bytes.lastIndexOf(NEWLINE) + 1 || (mayWait ? 0 : bytes.length)
    this.#lastSize = size
    this.#offset += taken
    return splitLines(bytes.subarray(0, taken))
  }

  async close(): Promise<void> {
    await this.#file?.close()
    this.#file = null
    this.#offset = 0
  }
}

export async function readLastLines(path: string, count: number, maxBytes: number): Promise<string[]> {
  const reader = new LogReader(path)
  return await reader.last(count, maxBytes).finally(() => reader.close())
}
