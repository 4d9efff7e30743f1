/**
 * How the composition root opens the engine. That takes two steps, because the network lies between them: it needs the
 * stores to greet peers, and the engine needs the network.
 */

import type { Logger } from 'pino'
import { Signer } from '../../base/crypto/index.ts'
import { durationMs } from '../../base/util/duration.ts'
import { causesOf } from '../../base/util/thrown.ts'
import { contractPaths, type NodeConfig } from '../../config/index.ts'
import { InvariantError } from '../../consensus/invariants.ts'
import type { Network, NetworkOptions } from '../../network/index.ts'
import { LedgerStoreError } from '../../storage/ledger/index.ts'
import { StateError } from '../../storage/state/index.ts'
import type { Engine, GovernanceLayer, Stores } from '../api/engine.ts'
import type { Lifecycle } from '../lifecycle/lifecycle.ts'
import { describeNetwork } from '../peers/genesis.ts'
import { keepsFullHistory } from '../peers/holdings.ts'
import { assemble, servePeers, startParts } from './assemble.ts'
import { DISK_PLATFORM, openDisk } from './disk.ts'
import { JournalError } from './driver/journal.ts'
import { DeliveredMark } from './execution/delivered.ts'
import { PeerChoice } from './fetch/peer-choice.ts'
import { FileWatch } from './file-watch.ts'
import { withHistoryInForce } from './history/full-history.ts'
import { UserInputs } from './inputs/user-inputs.ts'
import { NetworkClock } from './network-clock.ts'
import { announceNonVotingReasons } from './own-non-voting-reasons.ts'
import { createEngine } from './verbs.ts'

export interface OpenedDisk {
  readonly stores: Stores
  /** What the network layer asks about the replica. */
  readonly forPeers: Required<Pick<NetworkOptions['node'], 'describe' | 'judgeBranch' | 'isBusy'>>
  openEngine(network: Network, governance: GovernanceLayer): Promise<Engine & EngineStart>
}

interface EngineStart {
  /** Registers the handlers of peers' messages. Call this before the network starts. */
  servePeers(): Promise<void>
  /** Begins to execute, vote and repair. `Lifecycle` stops the engine. */
  start(): void
}

/** The engine's part of the node's `Platform`. */
export const ENGINE_PLATFORM = { ...DISK_PLATFORM, FileWatch }

/** The caller must have locked the node directory. */
export async function openStores(
  configured: NodeConfig,
  log: Logger,
  lifecycle: Lifecycle,
  platform: typeof ENGINE_PLATFORM
): Promise<OpenedDisk> {
  const disk = await openDisk(configured, log, lifecycle, platform)
  const { networkId, genesis, ledgers, state, chain, recoveries, knownFrom } = disk
  const config = withHistoryInForce(configured, ledgers, log)
  const delivered = await DeliveredMark.open(contractPaths(config.dir).delivered, networkId, disk.aside)
  lifecycle.onStop('mark of the answers', () => delivered.close())

  const { signal } = lifecycle
  const signer = new Signer(config.keys)
  const { publicKey } = signer
  const clock = new NetworkClock(chain, publicKey)
  const stores = { config, networkId, genesis, signer, publicKey, ledgers, state, chain, clock, lifecycle, signal, log }
  const users = new UserInputs({ ...stores, tip: { ...disk.tip, knownFrom } })
  const description = describeNetwork(genesis)
  // The network is built first, but no peer connects before the engine is open.
  let engine: Engine | undefined
  return {
    stores,
    forPeers: {
      describe: () => ({
        ...description,
        name: config.network.name,
        role: chain.isValidator(publicKey) ? 'validator' : 'observer',
        recoveries: recoveries.listed,
        seq: ledgers.tip().seq,
        lcl: ledgers.tip().hash,
        fullHistory: keepsFullHistory(config, ledgers),
        nonVotingReasons: engine?.status.nonVotingReasons ?? [],
        lacksWorld: disk.runner.lacksWorld,
        historyMs: durationMs(config.history) ?? 0
      }),
      judgeBranch: (theirs) => recoveries.judge(theirs),
      isBusy: () => users.isBusy
    },
    async openEngine(network, governance) {
      clock.connect(network)
      recoveries.connect(network)
      const files = new platform.FileWatch({ config, disk, delivered, network, lifecycle, log })
      const peers = new PeerChoice(network, chain, log, signal)
      const parts = await assemble({ ...disk, ...stores, network, users, delivered, files, peers }, governance)
      engine = createEngine(parts)
      const { status } = engine
      const start = (): void => {
        startParts(parts)
        announceNonVotingReasons(status, network, signal)
      }
      return { ...engine, servePeers: () => servePeers(parts), start }
    }
  }
}

const VITAL = [InvariantError, JournalError, LedgerStoreError, StateError]

/**
 * Whether the error comes from consensus, the journal, the ledger store or the state. These parts report the errors of
 * their own work to `Lifecycle.fail`. This catches those that another part has received from them, and has dropped.
 */
export function isVitalError(error: Error): boolean {
  return causesOf(error).some((cause) => VITAL.some((type) => cause instanceof type))
}
