import { type PeerShare, PeerTimes } from '../../../src/base/util/rates/peer-rates.js'
import { ContractError } from '../../../src/contract/errors.js'
import { DEFAULT_LIMITS as CONTRACT_LIMITS } from '../../../src/contract/limits.js'
import { contractPaths } from '../../../src/engine/config/paths.js'
import * as settings from '../../../src/engine/config/program-settings.js'
import type { ProposalPool } from '../../../src/engine/replication/driver/proposal-pool.js'
import type { Executor } from '../../../src/engine/replication/execution/executor.js'
import * as addresses from '../../../src/network/addresses/addresses.js'
import { groupOf } from '../../../src/network/addresses/eviction.js'
import { NetworkError, RequestError } from '../../../src/network/errors.js'
import type { NetworkOptions } from '../../../src/network/index.js'
import { DEFAULT_LIMITS as NETWORK_LIMITS } from '../../../src/network/limits.js'
import type { Platform } from '../../../src/node/platform.js'
import type { UserServerOptions } from '../../../src/users/index.js'
import { QUICK_HASH } from './quick-hash.js'
import { SIM_KEYS } from './quick-keys.js'
import { runningProcess } from './running.js'
import { SimNetwork } from './sim-network.js'
import { SimRunner } from './sim-runner.js'
import { SimUserServer } from './sim-users.js'

async function openNetwork(options: NetworkOptions): Promise<SimNetwork> {
  const process = runningProcess()
  const network = new SimNetwork(process.host.hub, process, options, (code, message) => new RequestError(code, message))
  if (process.isAlive) process.host.network = network
  return network
}

class SimPeerTimes extends PeerTimes {
  constructor(share: PeerShare, burstMs: number, maxPeers: number) {
    const { clock } = runningProcess().machine
    super(share, burstMs, maxPeers, () => clock.nowMs)
  }
}

class UserServer extends SimUserServer {
  constructor(options: UserServerOptions) {
    const process = runningProcess()
    const { host } = process
    super(options, process, host.events.users(host))
    host.users = this
  }
}

const isDeployed = async (dir: string): Promise<boolean> =>
  runningProcess().machine.files.find(contractPaths(dir).deployedMark) !== undefined
const findOriginalRoot = async (dir: string): Promise<string> =>
  (await isDeployed(dir)) ? contractPaths(dir).originalProgram : dir
/** A simulated node's transports to its peers, users and operator, and the lock on its disk. */
export const SIM_PLATFORM = {
  lockDirectory: async () => ({ release: async () => {} }),
  openNetwork,
  createUserServer: (options: UserServerOptions) => new UserServer(options),
  createAdminServer: async () => ({ stop: async () => {} })
} as unknown as Platform

/** The modules that need native code, threads, child processes or real files, and their replacements, by path below src. */
export const STAND_INS: ReadonlyMap<string, object> = new Map(
  Object.entries({
    // The simulated LevelDB has no files.
    'base/leveldb/before-open': { undoCleanup: async () => {} },
    'base/leveldb/file-guard': {
      LevelFileGuard: { open: async () => ({ write: (write: () => unknown) => write(), close: () => {} }) }
    },
    'engine/replication/file-watch': { FileWatch: class {} },
    'base/logs/command-log': { commandLog: () => ({}) },
    'engine/config/index': { ...settings, contractPaths, isDeployed, findOriginalRoot },
    'contract/index': { ContractRunner: SimRunner, ContractError, DEFAULT_LIMITS: CONTRACT_LIMITS },
    'base/crypto/blake3-library': { BLAKE3: QUICK_HASH, BLAKE3_WARNINGS: [] },
    'base/crypto/keys': SIM_KEYS,
    'base/crypto/verifier-pool': { verifyOnThreads: async () => SIM_KEYS.verifySignature },
    'base/crypto/verifier-thread': {
      VerifierThread: class {
        isUsable = false
        stop(): void {}
      }
    },
    'network/addresses/addresses': { ...addresses },
    'network/index': {
      groupOf,
      RequestError,
      NetworkError,
      DEFAULT_LIMITS: NETWORK_LIMITS,
      PeerTimes: SimPeerTimes
    },
    'users/hotpocket/service/port': {},
    'operator/diagnosis/conditions': { runChecks: () => [] },
    'operator/diagnosis/running': { examineNode: async () => ({}) },
    'operator/monitoring/index': {},
    'operator/operations': { createOperations: () => ({}) },
    'base/util/package': { VERSION: 'simulated', PACKAGE_DIR: '/package' }
  })
)

/** The executor hears of each closed ledger once it is in the store, and passes it on to the checks. */
export function watchExecutor({ prototype }: typeof Executor): void {
  const { ledgerClosed } = prototype
  prototype.ledgerClosed = function (...closed) {
    const { isAlive, host } = runningProcess()
    if (isAlive) host.events.onLedger(host, closed[0])
    ledgerClosed.apply(this, closed)
  }
}

/** The pool of a Byzantine node tells of each proposal that it has checked. */
export function watchPool({ prototype }: typeof ProposalPool): void {
  const { take } = prototype
  async function takeAndTell(this: ProposalPool, ...work: Parameters<typeof take>) {
    const proposal = await take.apply(this, work)
    if (proposal === null) return null
    const { isAlive, host } = runningProcess()
    const message = this.whole(proposal.hash)
    if (isAlive && message !== undefined) host.events.onProposal(host, proposal, message)
    return proposal
  }
  prototype.take = function (...work) {
    return (runningProcess().host.isWatched ? takeAndTell : take).apply(this, work)
  }
}
