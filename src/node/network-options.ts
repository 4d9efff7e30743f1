/**
 * Builds the options of the network layer for `node.ts`: where to listen, and the callbacks through which that layer
 * asks the node what to tell peers about itself and which peers to admit.
 */

import type { Logger } from 'pino'
import { configuredHosts } from '../base/net/proxy-tunnel.js'
import { durationMs } from '../base/util/duration.js'
import { VERSION } from '../base/util/package.js'
import { contractPaths, type NodeConfig } from '../engine/config/index.js'
import { describeNetwork } from '../engine/peers/genesis.js'
import { keepsFullHistory } from '../engine/peers/holdings.js'
import type { Disk } from '../engine/replication/disk.js'
import type { UserInputs } from '../engine/replication/inputs/user-inputs.js'
import type { Guests } from '../governance/guests.js'
import { invitationOf } from '../governance/join/join-services.js'
import type { WireUpgrade } from '../governance/wire-upgrade.js'
import type { NetworkOptions } from '../network/index.js'
import type { OwnNonVotingReasons } from '../operator/diagnosis/own-non-voting-reasons.js'

export function networkOptions(
  config: NodeConfig,
  disk: Disk,
  {
    users,
    wire,
    nonVotingReasons,
    guests
  }: { users: UserInputs; wire: WireUpgrade; nonVotingReasons: OwnNonVotingReasons; guests: Guests },
  log: Logger
): NetworkOptions {
  const { networkId, genesis, ledgers, chain } = disk
  const { maxConnections, maxConnectionsPerAddress, maxPendingConnections, ...reach } = config.network
  for (const address of [...reach.peers, ...reach.relays]) configuredHosts.add(address.split('/')[2] ?? '')
  const description = describeNetwork(genesis)
  return {
    ...reach,
    keyPair: config.keys,
    networkId,
    node: {
      validators: () => chain.agreed.unl,
      describe: () => ({
        ...description,
        name: config.network.name,
        role: chain.isValidator(config.keys.publicKey) ? 'validator' : 'observer',
        recoveries: disk.recoveries.listed,
        seq: ledgers.tip().seq,
        lcl: ledgers.tip().hash,
        nonVotingReasons: nonVotingReasons.current,
        fullHistory: keepsFullHistory(config, ledgers),
        lacksWorld: disk.runner.lacksWorld,
        historyMs: durationMs(config.history) ?? 0
      }),
      oldestWire: (peer) => wire.oldestFor(peer),
      judgeBranch: (theirs) => disk.recoveries.judge(theirs),
      isBusy: () => users.isBusy,
      invitation: () => invitationOf(genesis, ledgers.tip().seq),
      isGuest: (peer) => guests.has(peer),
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
