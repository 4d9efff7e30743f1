/**
 * Sorts addresses by who can dial them. An address realm (RFC 2663) is a set of machines that can route to each other.
 * Lists of addresses get cut off, and a list that loses a whole realm is useless to the machines that have only that one.
 */

import { isPublicIp } from '../../base/net/ip.ts'
import { ipOf, isLoopback } from './addresses.ts'

/** `IPv4` and `IPv6` are the public internet. A name may stand for anything. */
export type Realm = 'name' | 'IPv4' | 'IPv6' | 'private' | 'loopback'

/** For a relayed address, this is the realm of the relay. */
export function realmOf(address: string): Realm {
  if (isLoopback(address)) return 'loopback'
  const ip = ipOf(address)
  if (ip === null) return 'name'
  if (!isPublicIp(ip)) return 'private'
  return ip.includes(':') ? 'IPv6' : 'IPv4'
}

/** A name is taken to be public. */
export function isPublicRealm(realm: Realm): boolean {
  return realm !== 'private' && realm !== 'loopback'
}

/** The first address of each realm, in their order. */
export function onePerRealm(addresses: readonly string[]): string[] {
  const realms = addresses.map(realmOf)
  return addresses.filter((address, index) => realms.indexOf(realmOf(address)) === index)
}
