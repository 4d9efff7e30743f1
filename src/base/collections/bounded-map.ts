/** A second bound, on the sum of the values' weights. A value's weight must not change while it is in the map. */
export interface WeightLimit<Value> {
  max: number
  of: (value: Value) => number
}

/**
 * A map that evicts its oldest entries when it exceeds its bounds. `set` and `touch` make an entry the newest, while `get`
 * and `has` leave the order alone. Iteration goes from the oldest entry to the newest.
 */
export class BoundedMap<Key, Value> extends Map<Key, Value> {
  readonly #maxSize: number
  readonly #weightLimit: WeightLimit<Value> | undefined
  #weight = 0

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
    if (this.#fits()) return this
    for (const oldest of this.keys()) {
      this.delete(oldest)
      if (this.#fits()) break
    }
    return this
  }

  /** Returns the value of `key`, which is created if it is missing, and makes its entry the newest. */
  touch(key: Key, create: () => Value): Value {
    const value = this.get(key) ?? create()
    this.set(key, value)
    return value
  }

  override delete(key: Key): boolean {
    if (this.#weightLimit !== undefined && this.has(key)) this.#weight -= this.#weightLimit.of(this.get(key) as Value)
    return super.delete(key)
  }

  override clear(): void {
    this.#weight = 0
    super.clear()
  }

  #fits(): boolean {
    return this.size <= this.#maxSize && this.#weight <= (this.#weightLimit?.max ?? 0)
  }
}
