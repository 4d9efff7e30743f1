/** Helpers for IP addresses: telling public ones from private, loopback and multicast ones, and normalising them. */

import { BlockList, isIP } from 'node:net'

const familyOf = (ip: string) => (isIP(ip) === 4 ? 'ipv4' : 'ipv6')

function listOf(...networks: string[]): BlockList {
  const list = new BlockList()
  for (const [ip = '', prefix] of networks.map((each) => each.split('/')))
    list.addSubnet(ip, Number(prefix), familyOf(ip))
  return list
}

/** ipaddr.js has one class for the ranges of documentation, which private test networks use as public, and for 240/4. */
const special = listOf(
  ...['0.0.0.0/8', '10.0.0.0/8', '100.64.0.0/10', '127.0.0.0/8', '169.254.0.0/16', '172.16.0.0/12', '192.168.0.0/16'],
  ...['224.0.0.0/3', '::/127', 'fc00::/7', 'fe80::/10', 'ff00::/8']
)

/** A call to an unspecified address reaches this machine too. The list also matches IPv4 addresses that are mapped to IPv6. */
const loopback = listOf('127.0.0.0/8', '0.0.0.0/8', '::/127')

export function isLoopbackIp(address: string): boolean {
  return isIP(address) !== 0 && loopback.check(address, familyOf(address))
}

/** Whether the address is one that may be reached from everywhere. */
export function isPublicIp(address: string): boolean {
  return isIP(address) !== 0 && !special.check(address, familyOf(address))
}

/** Strips the IPv6 prefix from a mapped IPv4 address, and the interface from an IPv6 address. */
export function plainIp(address: string): string {
  return address.replace(/^::ffff:(?=\d+\.)/, '').replace(/%.*$/, '')
}
