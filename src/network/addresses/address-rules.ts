/**
 * Decides which addresses this node dials. Peers name addresses in hello, in lists of peers, in identify and in hole
 * punching, and libp2p's services dial some of them by themselves. Without rules, a stranger could make the node call a
 * private service on its loopback, or flood name servers.
 *
 * `mayName` is the rule, and depends on who named the address. `DialGate` enforces it in libp2p's dial queue, through
 * which every outbound socket passes. The queue does not know who named an address, so the gate assumes a stranger,
 * unless the node itself is dialling that address, from hp.cfg or from its address book.
 */

import type { MultiaddrResolver } from '@libp2p/interface'
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr'
import type { PublicKey } from '../../base/model/index.ts'
import { isPublicIp } from '../../base/net/ip.ts'
import { orElse } from '../../base/util/thrown.ts'
import { type DialAddress, ipOf, isLoopback, parseAddress } from './addresses.ts'
import { toPeerId } from './peer-id.ts'

/** The peer that has named an address. */
export interface AddressSource {
  /** A validator or a configured peer. */
  isTrusted: boolean
  /** Its connection comes from this machine. */
  isLocal: boolean
}

const STRANGER: AddressSource = { isTrusted: false, isLocal: false }

/** For an address behind a relay, the rule concerns the relay's host. */
function mayName({ isTrusted, isLocal }: AddressSource, { transport }: DialAddress): boolean {
  // Such a name expands to further names and addresses.
  if (transport.startsWith('/dnsaddr/')) return false
  if (transport.startsWith('/dns') && !isTrusted) return false
  return isLocal || !isLoopback(transport)
}

/** A peer may run a newer version with kinds of addresses that we do not know. */
function parseOrNull(text: string): DialAddress | null {
  return orElse(() => parseAddress(text), null)
}

/** Returns the transports of at most `max` addresses of the node `about`, from those that `source` may name. */
export function checkToldAddresses(
  told: readonly string[],
  about: PublicKey,
  source: AddressSource,
  max: number
): string[] {
  const peerId = toPeerId(about).toString()
  const good = new Set<string>()
  for (const text of told.slice(0, max * 4)) {
    if (good.size >= max) break
    const address = parseOrNull(text)
    if (address === null || (address.peerId !== null && address.peerId !== peerId)) continue
    if (mayName(source, address)) good.add(address.transport)
  }
  return [...good]
}

/** The part of an address to which a socket is opened: that of the relay, if there is one. */
function firstHopOf(address: Multiaddr): string {
  const parts = address.getComponents()
  const end = parts.findIndex(({ name }) => name === 'p2p' || name === 'p2p-circuit')
  return multiaddr(end === -1 ? parts : parts.slice(0, end)).toString()
}

/** Lets libp2p dial the addresses that anybody may name, and those that this node is dialling on purpose. */
export class DialGate {
  /** For each running dial of this node, its first hop, and the hops to which a /dnsaddr name has expanded. */
  readonly #ownDials = new Set<Set<string>>()
  /** The IP addresses that the operator has named. */
  readonly #configuredIps = new Set<string | null>()

  /** Admits the address while `dial` runs. It must come from the operator, or have passed `checkToldAddresses`. */
  async whileDialling<T>(address: Multiaddr, dial: () => Promise<T>): Promise<T> {
    const hops = new Set([firstHopOf(address)])
    this.#ownDials.add(hops)
    try {
      return await dial()
    } finally {
      this.#ownDials.delete(hops)
    }
  }

  allows(address: Multiaddr): boolean {
    if (this.#dialsOf(address).length > 0) return true
    const parsed = parseOrNull(address.toString())
    return parsed !== null && mayName(STRANGER, parsed)
  }

  noteConfigured(address: string): void {
    this.#configuredIps.add(ipOf(address))
  }

  /**
   * The proxy in `HTTPS_PROXY` reaches private networks that this machine does not, and no peer may send it there.
   * libp2p's own dials never use it, because a hole cannot be punched through a proxy.
   */
  readonly mayUseProxy = (address: Multiaddr): boolean => {
    const ip = ipOf(address.toString())
    return this.#dialsOf(address).length > 0 && (ip === null || isPublicIp(ip) || this.#configuredIps.has(ip))
  }

  /** libp2p expands a /dnsaddr name before it asks `allows`. With this resolver, only the node's own dials do that. */
  guard(resolver: MultiaddrResolver): MultiaddrResolver {
    return {
      canResolve: (address) => resolver.canResolve(address),
      resolve: async (address, options) => {
        const dials = this.#dialsOf(address)
        if (dials.length === 0) return []
        const found = await resolver.resolve(address, options)
        for (const hops of dials) for (const each of found) hops.add(firstHopOf(each))
        return found
      }
    }
  }

  #dialsOf(address: Multiaddr): Set<string>[] {
    const hop = firstHopOf(address)
    return [...this.#ownDials].filter((hops) => hops.has(hop))
  }
}
