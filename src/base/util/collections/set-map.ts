/** A set of values for each key. It forgets a key whose last value is removed. */
export class SetMap<Key, Value> extends Map<Key, Set<Value>> {
  add(key: Key, value: Value): void {
    this.getOrInsertComputed(key, () => new Set()).add(value)
  }

  /** Returns false if the key did not have this value. */
  remove(key: Key, value: Value): boolean {
    const values = this.get(key)
    if (!values?.delete(value)) return false
    if (values.size === 0) this.delete(key)
    return true
  }
}
