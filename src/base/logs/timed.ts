/**
 * Reads a contract's log together with its index (base/logs/log-times.ts), which gives each line its time and its ledger.
 *
 * Both files are rotated, each at its own time, and other programs may empty or remove them. A piece is therefore
 * looked for in every file of the log, and counts only where its checksum fits. A piece that is gone gives no line.
 */
import type { FileHandle } from 'node:fs/promises'
import { join } from 'node:path'
import { readRange } from '../util/files.ts'
import type { LogEntry } from './entry.ts'
import { checksumOf, type LogPiece, parsePiece, reachesBackTo, timesNameOf } from './log-times.ts'
import { LOG_FILES, openLog, readLastLines } from './reader.ts'

export type Stream = 'stdout' | 'stderr'

export interface TimedLine {
  timeMs: number
  stream: Stream
  text: string
}

const BLOCK_BYTES = 64 * 1024
/** Of an execution that has printed more, the end is read, which usually says why it failed. */
const LEDGER_LIMITS = { bytes: 256 * 1024, pieces: 1000 }

/** Yields the file and its rotated files, newest first. The caller closes them. */
async function* openRotated(path: string): AsyncGenerator<FileHandle> {
  for (let age = 0; ; age++) {
    const file = await openLog(age === 0 ? path : `${path}.${age}`)
    if (file !== null) yield file
    // After a rotation, the log itself is missing until the next line.
    else if (age > 0) return
  }
}

/** Each part of a search begins at the end, so blocks with only ledgers after `newestWanted` are passed over. */
async function* readBackwards(path: string, newestWanted: () => number): AsyncGenerator<LogPiece, void> {
  for await (await using file of openRotated(path)) {
    let rest = ''
    for (let end = (await file.stat()).size; end > 0; end -= BLOCK_BYTES) {
      const start = Math.max(0, end - BLOCK_BYTES)
      const text = (await readRange(file, start, end - start)).toString('latin1') + rest
      rest = start > 0 ? (text.split('\n', 1)[0] as string).slice(0, BLOCK_BYTES) : ''
      const lines = text.slice(rest.length)
      if (!reachesBackTo(lines, newestWanted())) continue
      yield* lines
        .split('\n')
        .reverse()
        .flatMap((line) => parsePiece(line) ?? [])
    }
  }
}

/** Walks through one log from its end. */
class TimedLog {
  readonly #path: string
  readonly #stream: Stream
  readonly #index: AsyncGenerator<LogPiece, void>
  #newestWanted = Infinity
  #peeked: LogPiece | null | undefined
  #files: FileHandle[] | undefined

  constructor(dir: string, stream: Stream) {
    this.#path = join(dir, LOG_FILES[stream])
    this.#stream = stream
    this.#index = readBackwards(join(dir, timesNameOf(LOG_FILES[stream])), () => this.#newestWanted)
  }

  async last(limits: typeof LEDGER_LIMITS): Promise<TimedLine[]> {
    return await this.#take(() => true, limits)
  }

  async ofLedger(seq: number, hash: string): Promise<TimedLine[]> {
    this.#newestWanted = seq
    while (((await this.#peek())?.seq ?? 0) > seq) this.#peeked = undefined
    return await this.#take((piece) => piece.seq === seq && hash.startsWith(piece.hash), LEDGER_LIMITS)
  }

  async close(): Promise<void> {
    await this.#index.return()
    for (const file of this.#files ?? []) await file.close()
  }

  async #peek(): Promise<LogPiece | null> {
    if (this.#peeked === undefined) this.#peeked = (await this.#index.next()).value ?? null
    return this.#peeked
  }

  async #take(isWanted: (piece: LogPiece) => boolean, limits: typeof LEDGER_LIMITS): Promise<TimedLine[]> {
    const pieces: LogPiece[] = []
    for (let bytes = 0; bytes < limits.bytes && pieces.length < limits.pieces; this.#peeked = undefined) {
      const piece = await this.#peek()
      if (piece === null || !isWanted(piece)) break
      pieces.push(piece)
      bytes += piece.bytes
    }
    if (pieces.length === 0) return []
    // A piece may end within a line, or within a character. A line has the time of its beginning.
    const decoder = new TextDecoder()
    const lines: TimedLine[] = []
    let open: TimedLine | undefined
    for (const piece of pieces.reverse()) {
      for (const part of decoder.decode(await this.#read(piece), { stream: true }).match(/[^\n]*\n|[^\n]+/g) ?? []) {
        const line = open ?? { timeMs: piece.timeMs, stream: this.#stream, text: '' }
        if (open === undefined) lines.push(line)
        line.text = (line.text + part).replace(/\r?\n$/, '')
        open = part.endsWith('\n') ? undefined : line
      }
    }
    return lines
  }

  async #read({ offset, bytes, checksum }: LogPiece): Promise<Uint8Array> {
    if (this.#files === undefined) {
      this.#files = []
      for await (const file of openRotated(this.#path)) this.#files.push(file)
    }
    for (const file of this.#files) {
      const found = await readRange(file, offset, bytes)
      if (found.length === bytes && checksumOf(found) === checksum) return found
    }
    return new Uint8Array()
  }
}

/** Finds what a contract has printed while it executed a ledger. Ask for the ledgers in descending order. */
export class LedgerLogs {
  readonly #logs: TimedLog[]

  constructor(dir: string) {
    this.#logs = [new TimedLog(dir, 'stdout'), new TimedLog(dir, 'stderr')]
  }

  async linesOf(seq: number, hash: string): Promise<TimedLine[]> {
    const lines = await Promise.all(this.#logs.map((log) => log.ofLedger(seq, hash)))
    return lines.flat().sort((a, b) => a.timeMs - b.timeMs)
  }

  async close(): Promise<void> {
    for (const log of this.#logs) await log.close()
  }
}

/** Reads the end of a contract's log. A line that the index lacks, such as one of an older release, has no time. */
export async function readTimedTail(dir: string, stream: Stream, count: number, bytes: number): Promise<LogEntry[]> {
  const log = new TimedLog(dir, stream)
  const timed = await log.last({ bytes, pieces: 2 * count }).finally(() => log.close())
  const lines = await readLastLines(join(dir, LOG_FILES[stream]), count, bytes)
  const toEntry = (text: string): LogEntry => {
    const known = timed.at(-1)?.text === text ? timed.pop() : undefined
    return { timeMs: known?.timeMs ?? null, level: null, text }
  }
  return lines.reverse().map(toEntry).reverse()
}
