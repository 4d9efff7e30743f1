import * as v from 'valibot'
import { type MetaStore, readStored, writeStored } from './stored-json.ts'

/** Under this name, `restore` stores the observers of the backup's manifest, for the restored node to wait for. */
export const RESTORED_META = 'restored-observers'

const HELD_META = 'restored-guests'
/** A stored value has room for so many keys. */
export const HELD_MAX = 900
const HELD = v.object({
  /** This node's guests. */
  own: v.array(v.string()),
  /** The `observers` of its hp.cfg. */
  listed: v.array(v.string()),
  /** The guests of the other validators. */
  others: v.array(v.string()),
  /** The keys that this node has stopped admitting while it holds guests, the newest first. */
  dropped: v.optional(v.array(v.string())),
  /** The time of the restore. */
  sinceMs: v.number(),
  /** The last ledger at that time. */
  seq: v.number()
})

/** The nodes that had access when the restored backup was made, and that nobody has confirmed since. */
export type Held = v.InferOutput<typeof HELD>

export async function readHeld(store: MetaStore): Promise<Held> {
  return (await readStored(store, HELD_META, HELD)) ?? { own: [], listed: [], others: [], sinceMs: 0, seq: 0 }
}

export function writeHeld(store: MetaStore, held: Held): Promise<void> {
  // These come first, because a listed node has access unless it is held.
  const listed = held.listed.slice(0, HELD_MAX)
  const own = [...new Set(held.own)].slice(0, HELD_MAX - listed.length)
  const others = [...new Set(held.others)].filter((key) => !own.includes(key) && !listed.includes(key))
  const dropped = held.dropped?.slice(0, HELD_MAX - listed.length - own.length) ?? []
  const room = HELD_MAX - listed.length - own.length - dropped.length
  return writeStored(store, HELD_META, { ...held, own, listed, dropped, others: others.slice(0, room) })
}
