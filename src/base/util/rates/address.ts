import ipaddr from 'ipaddr.js'

/**
 * Maps an address to the group that shares its limits. An IPv4 address is its own group, also in IPv6-mapped form. IPv6
 * addresses are grouped by /64 network, because one host owns a whole /64.
 */
export function addressGroupOf(address: string): string {
  if (!address.includes(':')) return address
  const [bare = ''] = address.split('%', 1)
  if (!ipaddr.IPv6.isValid(bare)) return address
  const parsed = ipaddr.IPv6.parse(bare)
  if (parsed.isIPv4MappedAddress()) return parsed.toIPv4Address().toString()
  return `${parsed.toNormalizedString().split(':', 4).join(':')}::/64`
}

/** One site may own a whole /48 of IPv6. */
export const siteOf = (address: string): string => addressGroupOf(address).replace(/:\w+::\/64$/, '::/48')
