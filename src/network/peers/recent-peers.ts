import type { AbortOptions, PeerId } from '@libp2p/interface'
import { MemoryDatastore } from 'datastore-core/memory'
import type { Key } from 'interface-datastore'

/** Each record may hold 8 KiB. */
const PEERS_MAX = 1000

/**
 * An in-memory LRU datastore for libp2p's own peer store. The default one is unbounded, so anybody could fill it by
 * connecting with new keys. The node's own record is never evicted, because identify answers from it.
 */
export class RecentPeers extends MemoryDatastore {
  readonly #ownName: string
  /** In the order of their last use. */
  readonly #keys = new Map<string, Key>()

  constructor(self: PeerId) {
    super()
    this.#ownName = self.toCID().toString()
  }

  override put(key: Key, record: Uint8Array, options?: AbortOptions): Key | Promise<Key> {
    const stored = super.put(key, record, options)
    if (key.baseNamespace() !== this.#ownName) this.#touch(key)
    const [oldest] = this.#keys.values()
    if (oldest !== undefined && this.#keys.size > PEERS_MAX) void this.delete(oldest)
    return stored
  }

  override get(key: Key, options?: AbortOptions): Uint8Array | Promise<Uint8Array> {
    if (this.#keys.has(key.toString())) this.#touch(key)
    return super.get(key, options)
  }

  override delete(key: Key, options?: AbortOptions): void | Promise<void> {
    options?.signal?.throwIfAborted()
    this.#keys.delete(key.toString())
    return super.delete(key)
  }

  #touch(key: Key): void {
    this.#keys.delete(key.toString())
    this.#keys.set(key.toString(), key)
  }
}
