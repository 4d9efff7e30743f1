/**
 * Stores small JSON values under a name in the ledger store's metadata, and validates them against a schema when they
 * are read back.
 */

import * as v from 'valibot'
import type { LedgerStore } from './store.ts'

export type MetaStore = Pick<LedgerStore, 'getMeta' | 'putMeta'> & Partial<Pick<LedgerStore, 'setAsideMeta'>>

/** Reads a small value of the ledger store. Returns null if it is absent, or damaged and now set aside. */
export async function readStored<T>(store: MetaStore, name: string, schema: v.GenericSchema<T>): Promise<T | null> {
  const text = Buffer.from((await store.getMeta(name)) ?? []).toString()
  if (text === '' || text === 'null') return null
  const parsed = v.safeParse(v.pipe(v.string(), v.parseJson(), v.any(), schema), text)
  if (parsed.success) return parsed.output
  await store.setAsideMeta?.(name)
  return null
}

export function writeStored(store: MetaStore, name: string, value: unknown): Promise<void> {
  return store.putMeta(name, Buffer.from(JSON.stringify(value)))
}
