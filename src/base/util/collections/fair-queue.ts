/**
 * Distinct items, queued by owner. Owners are served round-robin, and evictions hit the owner with the most items.
 * An owner that floods the queue therefore delays and displaces mainly its own items.
 */
export class FairQueue<Owner, Item> {
  /** The first owner is served next. No queue is empty. */
  readonly #queues = new Map<Owner, Item[]>()
  /** All items, in order of arrival. */
  readonly #ownerOf = new Map<Item, Owner>()

  get size(): number {
    return this.#ownerOf.size
  }

  countOf(owner: Owner): number {
    return this.#queues.get(owner)?.length ?? 0
  }

  /** Iterates in order of arrival. */
  [Symbol.iterator](): IterableIterator<Item> {
    return this.#ownerOf.keys()
  }

  /** An item that is queued already loses its former place. */
  push(owner: Owner, item: Item): void {
    this.delete(item)
    this.#ownerOf.set(item, owner)
    const queue = this.#queues.get(owner)
    if (queue === undefined) this.#queues.set(owner, [item])
    else queue.push(item)
  }

  /** Removes the oldest item of the owner whose turn it is. */
  shift(): Item | undefined {
    const [next] = this.#queues
    if (next === undefined) return undefined
    const [owner, queue] = next
    this.#queues.delete(owner)
    this.#queues.set(owner, queue)
    return this.#take(queue[0] as Item)
  }

  delete(item: Item): boolean {
    const owner = this.#ownerOf.get(item) as Owner
    if (!this.#ownerOf.delete(item)) return false
    const queue = this.#queues.get(owner) as Item[]
    if (queue.length === 1) this.#queues.delete(owner)
    else queue.splice(queue.indexOf(item), 1)
    return true
  }

  clear(): void {
    this.#queues.clear()
    this.#ownerOf.clear()
  }

  /** Removes the oldest item among the owners with the most items. */
  evictOldest(): Item | undefined {
    const most = this.#longest().length
    for (const [item, owner] of this.#ownerOf) if (this.countOf(owner) === most) return this.#take(item)
    return undefined
  }

  /**
   * Removes the newest item of the owner with the most items.
   *
   * @param claimant the owner that wants the place. It must be at least two items behind, or two owners would evict each
   *   other's items without end.
   */
  evictNewest(claimant?: Owner): Item | undefined {
    const longest = this.#longest()
    const needed = claimant === undefined ? 1 : this.countOf(claimant) + 2
    return longest.length < needed ? undefined : this.#take(longest.at(-1) as Item)
  }

  #longest(): Item[] {
    let longest: Item[] = []
    for (const queue of this.#queues.values()) if (queue.length > longest.length) longest = queue
    return longest
  }

  #take(item: Item): Item {
    this.delete(item)
    return item
  }
}
