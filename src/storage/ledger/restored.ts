import * as v from 'valibot'
import { type MetaStore, readStored, writeStored } from './stored-json.ts'

/** Under this name, `restore` stores the observers of the backup's manifest, for the restored node to wait for. */
export const RESTORED_META = 'restored-observers'

const HELD_META = 'restored-guests'
/** A stored value has room for so many keys. */
export const HELD_MAX = 900
const HELD = v.object({
  /** This node's guests, and the `observers` of its hp.cfg. */
  own: v.array(v.string()),
  /** The guests of the other validators. */
  others: v.array(v.string()),
  /** The time of the restore. */
  sinceMs: v.number()
})

/** The nodes that had access when the restored backup was made, and that nobody has confirmed since. */
export type Held = v.InferOutput<typeof HELD>

export async function readHeld(store: MetaStore): Promise<Held> {
  return (await readStored(store, HELD_META, HELD)) ?? { own: [], others: [], sinceMs: 0 }
}

export function writeHeld(store: MetaStore, { own, others, sinceMs }: Held): Promise<void> {
  const kept = [...new Set(own)].slice(0, HELD_MAX)
  const rest = [...new Set(others)].filter((key) => !kept.includes(key)).slice(0, HELD_MAX - kept.length)
  return writeStored(store, HELD_META, { own: kept, others: rest, sinceMs })
}
