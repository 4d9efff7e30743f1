import { BlockList, isIP } from 'node:net'

const familyOf = (address: string) => (isIP(address) === 6 ? 'ipv6' : 'ipv4')

/** Some proxies write the client's port too. proxy-addr would count each port as a client. Returns null for anything but an IP address. */
function addressIn(entry: string): string | null {
  const address = entry.trim().replace(/^\[(.*)\](:\d+)?$|^([\d.]+):\d+$/, '$1$3')
  return isIP(address) === 0 ? null : address
}

/** The reverse proxies that the operator trusts to report a client's address, by which rate limits are applied. */
export class TrustedProxies {
  readonly #networks = new BlockList()

  /** @param networks IP addresses, each with or without a prefix length */
  constructor(networks: readonly string[]) {
    for (const [address = '', prefix] of networks.map((network) => network.split('/'))) {
      if (prefix === undefined) this.#networks.addAddress(address, familyOf(address))
      else this.#networks.addSubnet(address, Number(prefix), familyOf(address))
    }
    // A proxy that is pointed at `localhost` comes from either address, if the node listens on both families.
    if (this.has('127.0.0.1')) this.#networks.addAddress('::1', 'ipv6')
  }

  has(address: string): boolean {
    return this.#networks.check(address, familyOf(address))
  }

  /**
   * Each proxy appends the address from which it got the request to `X-Forwarded-For`. The list is therefore read from its
   * end, and only as far as trusted proxies have written it: the client may have made up the rest.
   */
  findClient(remoteAddress: string, forwardedFor: string): string {
    let client = remoteAddress
    for (const entry of forwardedFor.split(',').reverse()) {
      const address = this.has(client) ? addressIn(entry) : null
      if (address === null) break
      client = address
    }
    return client
  }
}
