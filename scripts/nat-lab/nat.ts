/**
 * The behaviour of a home's NAT (RFC 4787).
 *
 * A cone NAT keeps one outside port for a socket, and admits packets only from that socket's destinations. Most homes have
 * this kind.
 * A symmetric NAT picks a new outside port for each destination, as mobile and large providers do.
 */
export type NatKind = 'cone' | 'symmetric'

/**
 * The router's rules for nft. Linux keeps the source port of a translated socket when it is free outside, and one machine
 * behind the router always finds it free: that is a cone. With fully-random each connection gets a port of its own.
 */
export function natRules(kind: NatKind, lanHost: string, forward: number[]): string {
  const how = kind === 'cone' ? 'masquerade' : 'masquerade random,fully-random'
  const forwards = forward.map((port) => `iifname "wan" tcp dport ${port} dnat to ${lanHost}`)
  return `
    table ip nat {
      chain postrouting {
        type nat hook postrouting priority srcnat; policy accept;
        oifname "wan" ${how}
      }
      chain prerouting {
        type nat hook prerouting priority dstnat; policy accept;
        ${forwards.join('\n')}
      }
    }
    table ip filter {
      chain forward {
        type filter hook forward priority filter; policy drop;
        ct state established,related accept
        iifname "lan" accept
        ct status dnat accept
      }
      chain input {
        type filter hook input priority filter; policy drop;
        ct state established,related accept
        iifname { "lo", "lan" } accept
        icmp type echo-request accept
      }
    }`
}

/** The features of a home's router besides NAT. */
export interface HomeOptions {
  /** TCP ports that the router's owner has opened to the home's machine. */
  forward?: number[]
  /** The router opens ports when it is asked: UPnP IGD and NAT-PMP, by miniupnpd. */
  portMapping?: boolean
}

/** The chains that miniupnpd fills with requested mappings. */
export const PORT_MAPPING_RULES = `
    table inet miniupnpd {
      chain forward { type filter hook forward priority filter; policy accept; }
      chain prerouting { type nat hook prerouting priority dstnat; policy accept; }
      chain postrouting { type nat hook postrouting priority srcnat; policy accept; }
    }`

/** The configuration of miniupnpd; `dir` takes its files. */
export function portMappingConfig(dir: string): string {
  return `
ext_ifname=wan
listening_ip=lan
enable_natpmp=yes
enable_upnp=yes
secure_mode=yes
system_uptime=yes
uuid=6f6a6c7e-3c0d-4b7a-9f0e-2f1d1b6c9a10
lease_file=${dir}/leases
upnp_table_name=miniupnpd
upnp_nat_table_name=miniupnpd
upnp_forward_chain=forward
upnp_nat_chain=prerouting
upnp_nat_postrouting_chain=postrouting
allow 1024-65535 192.168.1.0/24 1024-65535
deny 0-65535 0.0.0.0/0 0-65535
`
}
