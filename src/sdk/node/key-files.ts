/**
 * Reads keys of `ledger.state` from state/kv/, where each key is one JSON file. Release 0.2 wrote this form, and it is
 * handy for writing an initial state by hand. Such a file takes precedence over the tree (tree.ts), until a ledger has
 * moved its value there and deleted it.
 */
import { fs } from './builtins.ts'
import { parseJson } from './json.ts'
import { storedKeyOf, toBytes, toTextOrNull } from './lines.ts'
import { listIfThere } from './state-files.ts'

const DIR = 'state/kv'
/** One ledger moves no more than this, so that it stays well within its time. */
const MOVED_FILES = 10_000
const MOVED_BYTES = 32 * 1024 * 1024
/** Stands for a file that is not JSON in UTF-8. It is no JSON either, so `get` names the key. Such a file is not moved. */
const UNREADABLE = '?'

export class KeyFiles {
  /** The stored keys, sorted. */
  readonly keys: string[]
  readonly #names = new Map<string, string>()

  constructor(names = listIfThere(DIR)) {
    for (const name of names.sort()) {
      if (!name.endsWith('.json')) continue
      const escaped = toBytes(name.slice(0, -'.json'.length))
      const key = escaped.replace(/%([0-7][0-9A-F])/g, (_, hex: string) =>
        String.fromCharCode(Number.parseInt(hex, 16))
      )
      this.#names.set(storedKeyOf(key), name)
    }
    this.keys = [...this.#names.keys()].sort()
  }

  get(key: string): string | undefined {
    const name = this.#names.get(key)
    if (name === undefined) return undefined
    // People save such files with a byte order mark, indentation and line ends.
    const bytes = fs.readFileSync(`${DIR}/${name}`, 'latin1').replace(/^\xef\xbb\xbf/, '')
    return parseJson(toTextOrNull(bytes) ?? '') === undefined ? UNREADABLE : bytes.replace(/[\t\r\n]/g, '')
  }

  /** Adds some files' values to the changes, and deletes the files of all changed keys. */
  moveInto(changes: Map<string, string>): void {
    if (this.keys.length === 0) return
    let bytes = 0
    for (const key of this.keys.slice(0, MOVED_FILES)) {
      if (bytes >= MOVED_BYTES) break
      const value = changes.get(key) ?? (this.get(key) as string)
      if (value !== UNREADABLE) changes.set(key, value)
      bytes += value.length
    }
    for (const [key, name] of this.#names) if (changes.has(key)) fs.unlinkSync(`${DIR}/${name}`)
    if (fs.readdirSync(DIR).length === 0) fs.rmdirSync(DIR)
  }
}
