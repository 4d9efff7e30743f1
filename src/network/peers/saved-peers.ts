/**
 * What a backup keeps of the peer store: the operator's bans, and the known addresses. hp.cfg may name only a node that
 * has moved or left since, so a restored node could not find its network without them.
 *
 * The records are copied as they are. The node validates each when it loads its store.
 */
import { join } from 'node:path'
import { LevelDatastore } from 'datastore-level'
import { type Datastore, Key } from 'interface-datastore'
import type { Logger } from 'pino'
import * as v from 'valibot'
import type { PublicKey } from '../../base/model/index.ts'
import { exists } from '../../base/util/files.ts'
import { orElse } from '../../base/util/thrown.ts'
import { openPeerStore } from './database.ts'

const SAVED_KEY = /^\/hp\/(addresses|bans)\/[0-9a-f]{64}$/
/** The records are part of a backup's manifest. This is enough for all addresses of a hundred validators. */
const BYTES_MAX = 128 * 1024

export const SAVED_PEERS = v.record(v.pipe(v.string(), v.regex(SAVED_KEY)), v.unknown())
export type SavedPeers = v.InferOutput<typeof SAVED_PEERS>

/** If not all records fit, the validators' come first, and then the bans. */
export async function savePeers(store: Datastore, validators: readonly PublicKey[]): Promise<SavedPeers> {
  const records: { key: string; text: string; rank: number }[] = []
  for await (const record of store.query({ prefix: '/hp/' })) {
    const key = record.key.toString()
    const rank = validators.includes(key.slice(-64)) ? 0 : key.startsWith('/hp/bans/') ? 1 : 2
    if (SAVED_KEY.test(key)) records.push({ key, text: Buffer.from(record.value).toString(), rank })
  }
  const saved: SavedPeers = {}
  let room = BYTES_MAX
  for (const { key, text } of records.sort((a, b) => a.rank - b.rank)) {
    room -= key.length + Buffer.byteLength(text)
    if (room >= 0) saved[key] = orElse(() => JSON.parse(text), undefined)
  }
  return saved
}

/** `savePeers` for a node that does not run. */
export async function saveStoppedPeers(
  hist: string,
  validators: readonly PublicKey[],
  log: Logger
): Promise<SavedPeers> {
  const path = join(hist, 'peers')
  if (!(await exists(path))) return {}
  const store = new LevelDatastore(path)
  try {
    const files = await openPeerStore(store, log)
    return await savePeers(store, validators).finally(() => files.close())
  } finally {
    await store.close().catch(() => {})
  }
}

/** Creates the peer store of a new directory. */
export async function restorePeers(hist: string, saved: SavedPeers): Promise<void> {
  if (Object.keys(saved).length === 0) return
  const store = new LevelDatastore(join(hist, 'peers'))
  await store.open()
  try {
    for (const [key, value] of Object.entries(saved)) await store.put(new Key(key), Buffer.from(JSON.stringify(value)))
  } finally {
    await store.close()
  }
}
