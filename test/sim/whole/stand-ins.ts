/**
 * The parts of the node that the simulator replaces or watches.
 *
 * Timers, files, LevelDB and threads are replaced below the node instead, in surroundings.ts. As arguments they would
 * pass through hundreds of files, and a file that called Node.js directly would escape the simulation unnoticed.
 */
import type { ProposalPool } from '../../../src/engine/replication/driver/proposal-pool.ts'
import type { Executor } from '../../../src/engine/replication/execution/executor.ts'
import type { NetworkOptions } from '../../../src/network/index.ts'
import type { Platform } from '../../../src/node/platform.ts'
import type { UserServerOptions } from '../../../src/users/index.ts'
import type { Program } from './program.ts'
import { QUICK_HASH } from './quick-hash.ts'
import { SIM_KEYS } from './quick-keys.ts'
import { runningProcess } from './running.ts'
import { SimNetwork } from './sim-network.ts'
import { SimRunner } from './sim-runner.ts'
import { SimUserServer } from './sim-users.ts'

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
    FileWatch: class {
      rescued = []
      failures = new Map()
      lostTables = []
    },
    createRunner: ({ dir }: { dir: string }) => new SimRunner(dir, program.ContractError),
    openNetwork: (options: NetworkOptions) => openNetwork(options, program),
    createUserServer: (options: UserServerOptions) => new UserServer(options),
    createAdminServer: async () => ({ stop: async () => {} })
  }
  return platform as Platform
}

/**
 * The modules that are replaced, by path below src. Real cryptography would take most of a run's time. It is no part of
 * `Platform`, because pure functions of every layer hash and verify, and a real node must have no way to turn that off.
 */
export const STAND_INS: ReadonlyMap<string, object> = new Map<string, object>([
  ['base/crypto/blake3-library', { BLAKE3: QUICK_HASH, BLAKE3_WARNINGS: [] }],
  ['base/crypto/keys', SIM_KEYS]
])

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
