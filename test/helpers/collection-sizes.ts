import { FairQueue } from '../../src/base/util/collections/index.ts'

/** A part that lets `collectionSizes` count what it holds. */
export interface Debuggable {
  /** Returns the part's private collections and its sub-parts, by name. Only `collectionSizes` calls this. */
  debugCollections(): Record<string, unknown>
}

type Collection = Map<unknown, unknown> | Set<unknown> | FairQueue<unknown, unknown> | unknown[]

/** Only the first entries of a collection are searched for further parts, which keeps a count of a whole node cheap. */
const SAMPLED_ENTRIES = 20

/**
 * Counts the entries of every collection that `root` and its sub-parts hold.
 *
 * @returns sizes by `Class.field`. Where a class has several instances, the largest size counts.
 */
export function collectionSizes(root: object): Record<string, number> {
  const sizes: Record<string, number> = {}
  // The loop below also visits what is added to this set while it runs.
  const found = new Set<Collection | Debuggable>()
  const follow = (value: unknown): void => {
    if (typeof value === 'object' && value !== null && (isCollection(value) || isDebuggable(value))) found.add(value)
  }
  follow(root)
  for (const holder of found) {
    if (isCollection(holder)) {
      let count = 0
      for (const value of holder instanceof Map ? holder.values() : holder) {
        if (count++ >= SAMPLED_ENTRIES) break
        follow(value)
      }
      continue
    }
    for (const [field, value] of [...Object.entries(holder), ...Object.entries(holder.debugCollections())]) {
      follow(value)
      if (!isCollection(value)) continue
      const name = `${holder.constructor.name}.${field}`
      sizes[name] = Math.max(Array.isArray(value) ? value.length : value.size, sizes[name] ?? 0)
    }
  }
  return sizes
}

function isCollection(value: unknown): value is Collection {
  return value instanceof Map || value instanceof Set || value instanceof FairQueue || Array.isArray(value)
}

function isDebuggable(value: object): value is Debuggable {
  return typeof (value as Partial<Debuggable>).debugCollections === 'function'
}
