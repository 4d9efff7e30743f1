/** A second bound, on the sum of the values' weights. A value's weight must not change while it is in the map. */
export interface WeightLimit<Value> {
  max: number
  of: (value: Value) => number
}

/** A cursor keeps the map's outgrown tables alive, so it is dropped after this many `set`s without an eviction. */
const CURSOR_SETS = 64

/**
 * A map that evicts its oldest entries when it exceeds its bounds. `set`, `touch` and `getOrInsert` make an entry
 * the newest, while `get` and `has` leave the order alone. Iteration goes from the oldest entry to the newest.
 * lru-cache would allocate each map's full capacity at once, and most of a node's maps stay nearly empty.
 */
export class BoundedMap<Key, Value> extends Map<Key, Value> {
  readonly #maxSize: number
  readonly #weightLimit: WeightLimit<Value> | undefined
  #weight = 0
  /** Points at the oldest key. A new iterator would first pass the holes of all recent evictions, which are thousands. */
  #cursor: Iterator<Key> | undefined
  #setsSinceEviction = 0

  constructor(maxSize: number, weightLimit?: WeightLimit<Value>) {
    super()
    this.#maxSize = maxSize
    this.#weightLimit = weightLimit
  }

  /** A value that exceeds the weight limit by itself evicts every entry, including its own. */
  override set(key: Key, value: Value): this {
    this.delete(key)
    super.set(key, value)
    this.#weight += this.#weightLimit?.of(value) ?? 0
    while (!this.#fits() && this.size > 0) {
      this.#cursor ??= this.keys()
      this.delete(this.#cursor.next().value)
      this.#setsSinceEviction = 0
    }
    // Heavy values must not linger in an outgrown table at all.
    if (++this.#setsSinceEviction > CURSOR_SETS || this.#weightLimit !== undefined) this.#cursor = undefined
    return this
  }

  /** Returns the value of `key`, which is created if it is missing, and makes its entry the newest. */
  touch(key: Key, create: () => Value): Value {
    const value = this.get(key) ?? create()
    this.set(key, value)
    return value
  }

  /** The inherited methods would insert without `set`, and so past the bounds. */
  override getOrInsert(key: Key, value: Value): Value {
    return this.touch(key, () => value)
  }

  override getOrInsertComputed(key: Key, create: (key: Key) => Value): Value {
    return this.touch(key, () => create(key))
  }

  override delete(key: Key): boolean {
    if (this.#weightLimit !== undefined && this.has(key)) this.#weight -= this.#weightLimit.of(this.get(key) as Value)
    return super.delete(key)
  }

  override clear(): void {
    this.#weight = 0
    this.#cursor = undefined
    super.clear()
  }

  #fits(): boolean {
    return this.size <= this.#maxSize && this.#weight <= (this.#weightLimit?.max ?? 0)
  }
}
