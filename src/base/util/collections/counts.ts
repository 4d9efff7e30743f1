/** Counts by key, and forgets a key whose count is back at 0. Sums must be exact, or a key would stay for ever. */
export class Counts<Key> extends Map<Key, number> {
  of(key: Key): number {
    return this.get(key) ?? 0
  }

  add(key: Key, change: number): void {
    const count = this.of(key) + change
    if (count === 0) this.delete(key)
    else this.set(key, count)
  }
}
