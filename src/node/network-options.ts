/**
 * Builds the options of the network layer for `node.ts`: where to listen, and the callbacks through which that layer
 * asks the node what to tell peers about itself and which peers to admit.
 */

import { configuredHosts } from '../base/net/proxy-tunnel.ts'
import { VERSION } from '../base/util/package.ts'
import { contractPaths } from '../config/index.ts'
import type { OpenedDisk } from '../engine/replication/open.ts'
import { invitationOf } from '../governance/join/join-services.ts'
import type { Membership } from '../governance/open.ts'
import type { NetworkOptions } from '../network/index.ts'

export function networkOptions(
  { stores, forPeers }: OpenedDisk,
  { wire, guests, heldGuests }: Membership
): NetworkOptions {
  const { config, networkId, genesis, ledgers, chain, log } = stores
  const { maxConnections, maxConnectionsPerAddress, maxPendingConnections, ...reach } = config.network
  for (const address of [...reach.peers, ...reach.relays]) configuredHosts.add(address.split('/')[2] ?? '')
  return {
    ...reach,
    keyPair: config.keys,
    networkId,
    node: {
      ...forPeers,
      validators: () => chain.agreed.unl,
      oldestWire: (peer) => wire.oldestFor(peer),
      invitation: () => invitationOf(genesis, ledgers.tip().seq),
      isGuest: (peer) => guests.has(peer) || heldGuests.has(peer),
      isHeld: (peer) => reach.restrict && heldGuests.has(peer) && !guests.has(peer),
      wasRemoved: (peer) => !chain.isValidator(peer) && chain.dates.removedAt(peer) > 0,
      enter: (claim, from) => guests.enter(claim, from),
      introduce: (request, from) => guests.introduce(request, from)
    },
    listen: { host: reach.host, wsPort: reach.wsPort, tcpPort: reach.tcpPort },
    dataDir: contractPaths(config.dir).hist,
    agentVersion: `hp-p2p/${VERSION}`,
    limits: { maxConnections, maxConnectionsPerAddress, maxPendingConnections },
    log: log.child({ part: 'network' })
  }
}
