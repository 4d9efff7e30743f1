import { contractPaths } from '../../../src/engine/config/paths.js'
import type { ProposalPool } from '../../../src/engine/replication/driver/proposal-pool.js'
import type { Executor } from '../../../src/engine/replication/execution/executor.js'
import type { NetworkOptions } from '../../../src/network/index.js'
import type { Platform } from '../../../src/node/platform.js'
import type { UserServerOptions } from '../../../src/users/index.js'
import type { Program } from './program.js'
import { QUICK_HASH } from './quick-hash.js'
import { SIM_KEYS } from './quick-keys.js'
import { runningProcess } from './running.js'
import { SimNetwork } from './sim-network.js'
import { SimRunner } from './sim-runner.js'
import { SimUserServer } from './sim-users.js'

async function openNetwork(options: NetworkOptions, { RequestError }: Program): Promise<SimNetwork> {
  const process = runningProcess()
  const network = new SimNetwork(process.host.hub, process, options, (code, message) => new RequestError(code, message))
  if (process.isAlive) process.host.network = network
  return network
}

class UserServer extends SimUserServer {
  constructor(options: UserServerOptions) {
    const process = runningProcess()
    const { host } = process
    super(options, process, host.events.users(host))
    host.users = this
  }
}

/** A simulated node's transports, contract and disk. They throw the error classes of `program`, which tests for them. */
export function createPlatform(program: Program): Platform {
  const platform: Record<keyof Platform, unknown> = {
    lockDirectory: async () => ({ release: async () => {} }),
    levelFiles: {
      undoCleanup: async () => {},
      guard: async () => ({ write: (write: () => unknown) => write(), close: () => {} })
    },
    FileWatch: class {},
    createRunner: ({ dir }: { dir: string }) => new SimRunner(dir, program.ContractError),
    openNetwork: (options: NetworkOptions) => openNetwork(options, program),
    createUserServer: (options: UserServerOptions) => new UserServer(options),
    createAdminServer: async () => ({ stop: async () => {} })
  }
  return platform as Platform
}

const isDeployed = async (dir: string): Promise<boolean> =>
  runningProcess().machine.files.find(contractPaths(dir).deployedMark) !== undefined
const findOriginalRoot = async (dir: string): Promise<string> =>
  (await isDeployed(dir)) ? contractPaths(dir).originalProgram : dir

/** The modules that are replaced, by path below src. */
export const STAND_INS: ReadonlyMap<string, object> = new Map(
  Object.entries({
    // The real one works here, but draws a disk latency, which changes the run of every recorded seed.
    'engine/config/deployed': { isDeployed, findOriginalRoot },
    // pino is not loaded.
    'base/logs/command-log': { commandLog: () => ({}) },
    // Real cryptography would take most of a run's time, and threads are not deterministic.
    'base/crypto/blake3-library': { BLAKE3: QUICK_HASH, BLAKE3_WARNINGS: [] },
    'base/crypto/keys': SIM_KEYS,
    'base/crypto/verifier-pool': { verifyOnThreads: async () => SIM_KEYS.verifySignature },
    'base/crypto/verifier-thread': {
      VerifierThread: class {
        isUsable = false
        stop(): void {}
      }
    },
    // No scene uses these, and they bring in servers and probes of the real machine.
    'users/hotpocket/service/port': {},
    'operator/diagnosis/conditions': { runChecks: () => [] },
    'operator/diagnosis/running': { examineNode: async () => ({}) },
    'operator/monitoring/index': {},
    'operator/operations': { createOperations: () => ({}) },
    // It reads package.json while it loads, when no simulated machine is running.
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
