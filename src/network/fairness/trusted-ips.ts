import type { PublicKey } from '../../base/model/index.ts'
import { addressGroupOf } from '../../base/util/rates/address.ts'
import type { AddressBook } from '../addresses/address-book.ts'
import { ipOf, isRelayed, needsRelay } from '../addresses/addresses.ts'
import type { Context } from '../context.ts'
import { remoteOf } from '../patches/socket.ts'
import type { Peers } from '../peers/peers.ts'

export interface TrustedIpsParts extends Context {
  peers: Peers
  book: AddressBook
}

/**
 * The IP addresses at which validators and configured peers were seen or are configured. Before its handshake, a socket
 * can be judged only by its address. inbound-sockets.ts gives these addresses their own slots, because strangers may
 * have more addresses than there are slots.
 */
export class TrustedIps {
  readonly #parts: TrustedIpsParts
  /** The address from which each trusted peer last connected. */
  readonly #lastOf = new Map<PublicKey, string>()
  #groups = new Set<string>()

  constructor(parts: TrustedIpsParts) {
    this.#parts = parts
    parts.peers.events.on('connect', ({ publicKey }) => {
      if (parts.members.isTrusted(publicKey)) this.refresh()
    })
  }

  has(ip: string): boolean {
    return this.#groups.has(addressGroupOf(ip))
  }

  refresh(): void {
    const { members, peers, book } = this.#parts
    const keys = new Set(members.trusted())
    for (const key of this.#lastOf.keys()) if (!keys.has(key)) this.#lastOf.delete(key)
    const addresses: string[] = []
    for (const key of keys) {
      const connection = peers.get(key)?.primary.connection
      const remote = connection === undefined ? null : remoteOf(connection)
      if (remote !== null && !isRelayed(remote)) this.#lastOf.set(key, remote)
      const worked = book.known(key).filter(({ workedMs }) => workedMs > 0)
      const confirmed = [...members.configuredAddresses(key), ...worked.map(({ transport }) => transport)]
      addresses.push(...confirmed.filter((address) => !needsRelay(address)))
    }
    const ips = [...this.#lastOf.values(), ...addresses].map(ipOf).filter((ip) => ip !== null)
    this.#groups = new Set(ips.map(addressGroupOf))
  }
}
