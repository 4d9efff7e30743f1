/**
 * The network layer's periodic work, in one place: a check of every component each second, pings, and peer exchange. It
 * also reacts when this machine's IP addresses change.
 */

import { parseConfigured } from './addresses/addresses.ts'
import { LocalAddresses } from './addresses/local-address.ts'
import type { Parts } from './assemble.ts'

const CHECK_INTERVAL_MS = 1000

/** Dials the known peers and starts all periodic work. It ends with `parts.tasks`. */
export function startMaintenance(parts: Parts): void {
  const { options, limits, log, tasks, scores, dialer, liveness, peerExchange, relays } = parts
  const localAddresses = new LocalAddresses()
  localAddresses.poll()
  tasks.every(CHECK_INTERVAL_MS, () => check(parts, localAddresses))
  tasks.every(limits.pingIntervalMs, () => liveness.pingAll())
  tasks.every(limits.peersExchangeIntervalMs, () => {
    peerExchange.askNextForPeers()
    dialer.wakeAll()
  })
  for (const { publicKey, leftMs, reason } of scores.bans()) dialer.postpone(publicKey, leftMs, reason)
  parts.book.listensAt(parts.endpoint.listening().map((address) => address.replace(/\/p2p\/[^/]+$/, '')))
  dialer.start([...relays.configured, ...parseConfigured(options.peers, log)])
}

function check(parts: Parts, localAddresses: LocalAddresses): void {
  parts.trustedIps.refresh()
  parts.time.check()
  if (localAddresses.poll()) onAddressChange(parts)
  parts.peers.abortFrom(localAddresses.isGone)
  parts.gossipMonitor.check()
  if (parts.liveness.check()) parts.statusExchange.announceStatus()
  if (parts.relayReport.check()) parts.statusExchange.announceStatus()
  parts.statusExchange.checkClocks()
  parts.reachability.check()
  parts.relays.check()
  parts.upgrades.check()
  if (parts.nat.wantsPortMapping || parts.portMapper.mappings.length > 0) parts.portMapper.check()
  parts.peerExchange.askWhileMissing()
  // A validator may have joined the UNL, or have no dial pending.
  for (const key of parts.members.validators()) parts.dialer.wake(key)
}

function onAddressChange({ endpoint, portMapper, reachability, peers, dialer, events }: Parts): void {
  endpoint.forgetListening()
  portMapper.renewSoon()
  reachability.reset()
  // While connections work, a new address means little: the addresses of containers come and go.
  if (peers.all().length === 0) dialer.networkBack()
  events.emit('self:addresses', null)
}
