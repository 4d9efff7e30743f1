/**
 * Tells a stop that saves the rest of a write from one that only tidies up. Many servers write something as they end, and
 * a request that has written a file may still have left its data in memory. But if a word that a user has sent is in no
 * file before the stop and in one after it, the stop has saved it.
 *
 * The lack of such a word proves nothing, since a server may compress its data.
 */
import { type FileChanges, fileClock, nextFileTime } from '../changes.ts'
import { readStart } from '../file-blocks.ts'
import { type DataFile, listData, READ_BYTES_MAX } from './data-files.ts'
import type { HttpRequest } from './message.ts'

/** A whole word that is neither the name of a field nor JSON's `false`. Bytes beyond ASCII count as letters. */
const WORD = /(?<![\w\x80-\xff]| name=")(?!false\b)[\w\x80-\xff]{5,}(?![\w\x80-\xff]|"?\s?[:=])/g
const BODY_BYTES_MAX = 64 * 1024
const WORD_LENGTH_MAX = 24
const WORDS_MAX = { ofRequest: 16, inAll: 128 }

function wordsOf({ target, body }: HttpRequest): string[] {
  const text = `${target.replace(/^[^?]*/, '')} ${body.toString('latin1', 0, BODY_BYTES_MAX)}`
    .replace(/%([\da-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
    .replace(/\\(u[\da-f]{4}|.)/gi, ' ')
  const longest = [...new Set(text.match(WORD))].sort((one, other) => other.length - one.length)
  return longest.slice(0, WORDS_MAX.ofRequest).map((word) => word.slice(0, WORD_LENGTH_MAX))
}

export class SentWords {
  private readonly changes: FileChanges
  #words: string[] = []
  #sinceNs = 0n

  constructor(changes: FileChanges) {
    this.changes = changes
  }

  get isEmpty(): boolean {
    return this.#words.length === 0
  }

  /** Call this before the server starts. */
  forget(): void {
    this.#words = []
    this.#sinceNs = fileClock()
  }

  note(request: HttpRequest): void {
    this.#words = [...new Set([...wordsOf(request), ...this.#words])].slice(0, WORDS_MAX.inAll)
  }

  /** Returns a test of whether a word has reached its first file since now. */
  async watch(): Promise<() => boolean> {
    if (this.isEmpty) return () => false
    const written = new Set(listData(this.changes, this.#sinceNs).map(({ path }) => path))
    const files = listData(this.changes, 0n).sort(
      (one, other) => Number(written.has(other.path)) - Number(written.has(one.path))
    )
    let missing = this.#words
    let leftBytes = READ_BYTES_MAX
    const unsearched = new Set<string>()
    for (const { path, size } of files) {
      leftBytes -= size
      if (leftBytes < 0) unsearched.add(path)
      else missing = this.#findMissing(missing, path, size)
    }
    if (!written.isDisjointFrom(unsearched)) return () => false
    const sinceNs = await nextFileTime()
    const hasWord = ({ path, size }: DataFile) => this.#findMissing(missing, path, size).length < missing.length
    return () => listData(this.changes, sinceNs).some((file) => !unsearched.has(file.path) && hasWord(file))
  }

  #findMissing(words: string[], path: string, size: number): string[] {
    if (words.length === 0) return words
    const text = readStart(`${this.changes.root}/${path}`, Math.min(size, READ_BYTES_MAX)).toString('latin1')
    // One pass finds whether any is there. Words hold no character that a pattern would take for an operator.
    let missing = words
    for (let from = 0; missing.length > 0;) {
      const match = new RegExp(missing.join('|')).exec(text.slice(from))
      if (match === null) break
      missing = missing.filter((word) => word !== match[0])
      from += match.index
    }
    return missing
  }
}
