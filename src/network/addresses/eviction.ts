/** Chooses the connection to evict when all slots are taken, so that a single address cannot lock others out. */

import { FairQueue } from '../../base/util/collections/index.ts'
import { addressGroupOf } from '../../base/util/rates/address.ts'
import { ipOf, isRelayed } from './addresses.ts'

/**
 * Returns the group that counts as one address. Peers behind the same relay share one group, which is separate from
 * that of direct connections from the relay's address.
 */
export function groupOf(remote: string): string {
  // A multiaddr with a DNS name has no IP address, so the name is used instead.
  const host = ipOf(remote) ?? remote.split('/')[2] ?? ''
  return `${isRelayed(remote) ? 'relay ' : ''}${addressGroupOf(host)}`
}

/**
 * Returns the newest entry of the address that holds the most slots. Returns null unless that address holds at least
 * two more than the newcomer's.
 *
 * @param taken the entries that may be evicted, oldest first
 * @param newcomer its multiaddr, or null for a newcomer that always gets a slot
 */
export function chooseEvicted<T>(
  taken: readonly T[],
  remoteOf: (each: T) => string,
  newcomer: string | null
): T | null {
  const queue = new FairQueue<string, T>()
  for (const each of taken) queue.push(groupOf(remoteOf(each)), each)
  return queue.evictNewest(newcomer === null ? undefined : groupOf(newcomer)) ?? null
}
