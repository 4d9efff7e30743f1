/**
 * `ledger.state`, the contract's key-value store, as one execution sees it. A lookup tries three layers in order: this
 * execution's changes in memory, the single files of key-files.ts, and the tree on disk (tree.ts). An undo log reverts
 * the changes of a failed request. Nothing is written before `save`, at the end of the ledger.
 */
import { limits, type Range, type RangeOptions, Refusal, type State } from './api.ts'
import type { Cache } from './cache.ts'
import { isWellFormed, parseStored, toStored } from './exact-json.ts'
import { hasHugeNumber } from './json.ts'
import { KeyFiles } from './key-files.ts'
import { bisect, keyOfLine, merge, PLAIN, storedKeyOf, textOfKey, toBytes, toTextOrNull } from './lines.ts'
import type { Tree } from './tree.ts'

const KEY_BYTES_MAX = 250
const RANGE_LIMIT = 100
/** A scan takes this many keys from each list at a time. */
const SCAN_STEP = 32
/** JSON without any of this is its own bytes, and JSON.parse reads it exactly. Most values are like that. */
const UNUSUAL = /[^ -[\]-~]|\d{16}|\d[eE]/

function keyOf(text: string): string {
  if (typeof text !== 'string') throw new TypeError(`a key must be a string, not ${typeof text}`)
  if (text.length <= KEY_BYTES_MAX && PLAIN.test(text)) return `${text}\t`
  const bytes = toBytes(text)
  if (bytes.length > KEY_BYTES_MAX || !isWellFormed(text)) throw new Refusal('a key must be text of at most 250 bytes')
  return storedKeyOf(bytes)
}

/** A bound of a range may be longer than a key. */
function boundOf(text: string): string {
  if (!isWellFormed(text)) throw new Refusal('a key must be text of at most 250 bytes')
  return storedKeyOf(toBytes(text))
}

function decode<Value>(key: string, bytes: string): Value {
  try {
    if (!UNUSUAL.test(bytes)) return JSON.parse(bytes) as Value
    const json = toTextOrNull(bytes)
    if (json !== null && !hasHugeNumber(json)) return parseStored(json) as Value
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error
  }
  throw new Error(`the value of the key ${JSON.stringify(key)} cannot be read as JSON in UTF-8: set or delete the key`)
}

/** The state as one execution sees it. */
export class Store implements State {
  readonly #tree: Tree
  readonly #readOnly: boolean
  readonly #checkInTime: (call: string) => void
  readonly #cache: Cache
  /** The values that this execution has set, by stored key. The empty string marks a deleted key. */
  readonly #changes = new Map<string, string>()
  /** What the current request has replaced in the changes. */
  readonly #undo = new Map<string, string | undefined>()
  /** The keys of the changes are sorted only when a scan needs them. */
  #sortedKeys: string[] = []
  readonly #unsortedKeys = new Set<string>()

  constructor(tree: Tree, readOnly: boolean, checkInTime: (call: string) => void, cache: Cache = {}) {
    this.#cache = cache
    this.#tree = tree
    this.#readOnly = readOnly
    this.#checkInTime = checkInTime
  }

  get<Value>(key: string, fallback?: Value): Value {
    this.#checkInTime('state.get')
    const value = this.#find(keyOf(key))
    return value === '' ? (fallback as Value) : decode(key, value)
  }

  set(key: string, value: unknown): void {
    this.#checkInTime('state.set')
    const json = toStored(value)
    // A character takes at most three bytes, so most values need no count.
    if (3 * json.length > limits.valueBytes && Buffer.byteLength(json) > limits.valueBytes)
      throw new Refusal(`the value is too large to store: its JSON may have at most ${limits.valueBytes} bytes`)
    const isUsual = !UNUSUAL.test(json)
    if (!isUsual && hasHugeNumber(json)) throw new RangeError('JSON cannot hold an integer of more than 4,300 digits')
    this.#change(key, isUsual ? json : toBytes(json))
  }

  delete(key: string): void {
    this.#checkInTime('state.delete')
    this.#change(key, '')
  }

  keys(prefix = ''): string[] {
    this.#checkInTime('state.keys')
    return Array.from(this.#scan(prefix, '', undefined), ([key]) => textOfKey(key))
  }

  range<Value>({ prefix = '', from = '', to, limit = RANGE_LIMIT }: RangeOptions = {}): Range<Value> {
    this.#checkInTime('state.range')
    if (!Number.isInteger(limit) || limit < 1) throw new Refusal('a limit must be a whole number above 0')
    const entries: [string, Value][] = []
    for (const [key, value] of this.#scan(prefix ?? '', from ?? '', to ?? undefined)) {
      const text = textOfKey(key)
      if (entries.length === limit) return { entries, next: text }
      entries.push([text, decode(text, value)])
    }
    return { entries, next: null }
  }

  /** Yields each key with the bytes of its value, in which 1 and 1.0 differ, for a comparison of two states. */
  *stored(prefix: string): Generator<[key: string, bytes: string], undefined> {
    for (const [key, value] of this.#scan(prefix, '', undefined)) yield [textOfKey(key), value]
  }

  /** Keeps or undoes the changes of the current request. */
  endRequest(isKept: boolean): void {
    if (this.#undo.size === 0) return
    for (const [key, value] of isKept ? [] : this.#undo) {
      if (value === undefined) this.#changes.delete(key)
      else this.#changes.set(key, value)
    }
    this.#undo.clear()
  }

  save(now: number): void {
    this.#files.moveInto(this.#changes)
    this.#tree.apply(Array.from(this.#changes, ([key, value]) => key + value).sort(), now)
  }

  get #files(): KeyFiles {
    this.#cache.keyFiles ??= new KeyFiles()
    return this.#cache.keyFiles
  }

  #find(key: string): string {
    return this.#changes.get(key) ?? this.#files.get(key) ?? this.#tree.get(key)
  }

  #change(text: string, value: string): void {
    if (this.#readOnly) throw new Refusal('a read cannot change the state')
    const key = keyOf(text)
    const before = this.#changes.get(key)
    if (before === undefined) this.#unsortedKeys.add(key)
    if (!this.#undo.has(key)) this.#undo.set(key, before)
    this.#changes.set(key, value)
  }

  /** Yields stored keys with their values. The lists only suggest keys: a lookup decides whether each one exists. */
  *#scan(prefix: string, from: string, to: string | undefined): Generator<[string, string]> {
    this.#sortedKeys = merge(this.#sortedKeys, [...this.#unsortedKeys].sort())
    this.#unsortedKeys.clear()
    const first = boundOf(prefix)
    const start = boundOf(from)
    const last = boundOf(to ?? '')
    const stem = first.slice(0, -1)
    for (let at: string | undefined = [first, start].sort()[1]; at?.startsWith(stem);) {
      const step = this.#keysFrom(at)
      for (const key of step.keys) {
        if (!key.startsWith(stem) || (to !== undefined && key >= last)) return
        const value = this.#find(key)
        if (value !== '') yield [key, value]
      }
      at = step.end
    }
  }

  /** All keys that any list has from `at` to before `end`. */
  #keysFrom(at: string): { keys: string[]; end: string | undefined } {
    let { lists, end } = this.#tree.listsAt(at)
    const keys = new Set<string>()
    for (const list of [...lists, this.#sortedKeys, this.#files.keys]) {
      const index = bisect(list, at)
      const some = list.slice(index, index + SCAN_STEP + 1).map(keyOfLine)
      const beyond = some[SCAN_STEP]
      if (beyond !== undefined && (end === undefined || beyond < end)) end = beyond
      for (const key of some) keys.add(key)
    }
    return { keys: [...keys].filter((key) => end === undefined || key < end).sort(), end }
  }
}
