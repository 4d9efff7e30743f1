/**
 * Checks the addresses that the operator claims for this node. An address is confirmed only if a connected peer has come
 * in by it. That some peer has come in proves nothing, because it may have been given another address.
 */

import { formatCount } from '../../base/util/format.ts'
import { ipOf, needsRelay } from '../../network/addresses/addresses.ts'
import { findAddresses } from '../../network/addresses/dns-lookup.ts'
import { realmOf } from '../../network/addresses/realms.ts'
import type { ReachabilityInfo } from '../../network/index.ts'
import type { DoctorCheck } from '../admin-api/index.ts'
import { check, raise } from './check.ts'

type Resolve = (name: string) => Promise<{ address: string }[]>

/** Peers choose these texts, so only a few are shown. */
const SHOWN_MAX = 4

const hostOf = (address: string): string => (address.split('/')[2] ?? '').toLowerCase()
const portOf = (address: string): string | undefined => address.split('/')[4]

/** A peer reports the IP address to which a name has led it, or the name itself if its proxy has resolved it. */
async function isAmong(address: string, dialled: readonly string[], resolve: Resolve): Promise<boolean> {
  const hosts = dialled.filter((each) => portOf(each) === portOf(address)).map(hostOf)
  if (hosts.includes(hostOf(address))) return true
  if (hosts.length === 0 || ipOf(address) !== null) return false
  const found = await resolve(hostOf(address)).catch(() => [])
  return found.some((each) => hosts.includes(each.address))
}

/** For a node that is public by `announce` or by `reachability`. */
export async function examineClaimed(
  { source, addresses, dialledAt }: Pick<ReachabilityInfo, 'source' | 'addresses' | 'dialledAt'>,
  resolve: Resolve = findAddresses
): Promise<DoctorCheck> {
  const how = source === 'announce' ? 'as announced' : 'as hp.cfg says'
  const direct = addresses.filter((address) => !needsRelay(address))
  const verdicts = await Promise.all(direct.map((address) => isAmong(address, dialledAt, resolve)))
  const confirmed = direct.filter((_, index) => verdicts[index])
  if (confirmed.length > 0) {
    const others = direct.filter((address) => !confirmed.includes(address))
    const found = `${how}, and dialled by ${formatCount(dialledAt.length, 'peer')}: ${confirmed.join(', ')}`
    const rest = others.length === 0 ? '' : `; no connected peer has come in by ${others.join(', ')}`
    return check('reachable', 'ok', found + rest)
  }
  const at = addresses.length === 0 ? 'no address' : addresses.join(', ')
  if (dialledAt.length === 0)
    return check('reachable', 'note', `${how}, but not checked, because no connected peer has dialled this node: ${at}`)
  const used = [...new Set(dialledAt)].slice(0, SHOWN_MAX).join(', ')
  const found = `${how}, but not confirmed, because peers have come in only by ${used}, and not by ${at}`
  // Neighbours use a private address even if the public one works.
  const isSuspect = dialledAt.some((each) => realmOf(each) === 'IPv4' || realmOf(each) === 'IPv6')
  return raise('announce-unconfirmed', found, null, { state: isSuspect ? 'warning' : 'note' })
}
