/**
 * Remembers when each validator or configured peer was last heard, and the name that it claimed, also across restarts.
 * Other peers are not listed while they are absent, and must not be able to fill the disk.
 */

import type { Datastore } from 'interface-datastore'
import * as v from 'valibot'
import type { PublicKey } from '../../base/model/index.ts'
import { isNodeName } from '../../base/model/node-name.ts'
import { activeNow } from '../../base/util/active-clock.ts'
import { PeerRecords } from '../addresses/records.ts'
import type { Context } from '../context.ts'
import type { Peer } from './link.ts'
import type { Peers } from './peers.ts'

/** After a crash of this node, a stored time is at most this much too early. */
const SAVE_MS = 60_000
const Sighting = v.object({ lastSeenMs: v.number(), claimedName: v.optional(v.pipe(v.string(), v.check(isNodeName))) })

export type Sightings = Map<PublicKey, v.InferOutput<typeof Sighting>>

export async function trackSightings(parts: Context & { peers: Peers }, store: Datastore): Promise<Sightings> {
  const { peers, members, tasks, log } = parts
  const records = new PeerRecords(store, '/hp/sightings/', log)
  const sightings: Sightings = new Map()
  for await (const [key, sighting] of records.read(Sighting)) sightings.set(key, sighting)
  const save = ({ publicKey, hello, lastHeardMs }: Peer): void => {
    if (!members.isTrusted(publicKey)) return
    const sighting = { lastSeenMs: Math.round(Date.now() - (activeNow() - lastHeardMs)), claimedName: hello.name }
    sightings.set(publicKey, sighting)
    records.put(publicKey, sighting)
    tasks.run(records.flush())
  }
  const saveAll = (): void => peers.all().forEach(save)
  const timer = setInterval(saveAll, SAVE_MS).unref()
  tasks.onStop(() => clearInterval(timer))
  tasks.onStop(peers.events.on('connect', save))
  tasks.onStop(peers.events.on('disconnect', save))
  tasks.onStop(saveAll)
  return sightings
}
