/** Chooses the few addresses of an invitation. Nobody knows where the new node is, so they serve as many places as they can. */

import { isLoopback, isRelayed, needsRelay } from '../../network/addresses/addresses.ts'
import { isPublicRealm, onePerRealm, realmOf } from '../../network/addresses/realms.ts'
import type { NodeStatus } from '../../operator/admin-api/index.ts'
import { ADDRESSES_MAX } from './invitation-line.ts'

/** A stopped node has no `reach`. */
type Listening = { addresses: string[]; reach?: NodeStatus['reach'] }

const isPublic = (address: string): boolean => isPublicRealm(realmOf(address))

/** Returns them in the order in which `join` should try them. The loopback is named only if there is nothing else. */
export function chooseOwnAddresses({ addresses, reach }: Listening): string[] {
  // WebRTC is left out, because the new node has not installed it.
  const all = [...(reach?.confirmed ?? []), ...addresses, ...(reach?.relayed ?? [])].filter(
    (each) => isRelayed(each) || !needsRelay(each)
  )
  const outer = all.filter((each) => !isLoopback(each))
  const usable = outer.length > 0 ? outer : addresses.filter((each) => all.includes(each))
  // An address behind a firewall takes long to fail.
  const isSecondChoice = (address: string): boolean => isRelayed(address) !== (reach?.state === 'private')
  const rank = (each: string): number => (isPublic(each) ? Number(isSecondChoice(each)) : 2 + Number(isRelayed(each)))
  const ranked = [...new Set(usable)].sort((a, b) => rank(a) - rank(b))
  // A relay's name only repeats its addresses.
  const distinct = ranked.filter((each) => !isRelayed(each) || realmOf(each) !== 'name')
  const relayed = distinct.filter(isRelayed)
  const byNeed = new Set([
    ...onePerRealm(distinct),
    // A firewall may let this node's present peers in, and nobody else.
    ...relayed.slice(0, 1),
    ...relayed.filter((each) => !isPublic(each)).slice(0, 1),
    ...ranked
  ])
  return [...byNeed].slice(0, ADDRESSES_MAX).sort((a, b) => rank(a) - rank(b))
}

/** Returns the address to give to other operators, and what they need to know if it is not public. */
export function chooseAddressToShare(status: Listening): {
  address?: string
  note?: string
} {
  const [address] = chooseOwnAddresses(status)
  if (address === undefined) return { note: 'Peers cannot dial this node: share the address of another one.' }
  if (isPublic(address)) return { address }
  if (isLoopback(address)) return { address, note: 'That address works only on this machine.' }
  const limit = 'That address works only within this network.'
  if (isRelayed(address)) return { address, note: limit }
  const outer = address.replace(/^\/ip[46]\/[^/]+/, '/ip4/PUBLIC_IP').replace(/\/p2p\/.*/, '')
  const advice = `On a cloud server, or behind a forwarded port, put the public IP address in its place. To make that permanent, set "announce": ["${outer}"] in hp.cfg.`
  return { address, note: `${limit} ${advice}` }
}
