/**
 * The entry point through which the commands and the package's exports use a node. `startNode` runs the node of a
 * node directory and returns a small handle to it. `openOfflineLedgers` reads the ledgers of a stopped node.
 * `node.ts` opens the layers.
 */

import type { Logger } from 'pino'
import type { ConsensusConfig, Hash, PublicKey } from '../base/model/index.ts'
import type { WebhookStart } from '../base/model/webhook.ts'
import { acquireNodeLock } from '../base/system/directory-lock.ts'
import { keepWakingThreadPool } from '../base/system/wake-thread-pool.ts'
import type { StrayErrors } from '../base/util/stray-errors.ts'
import type { NodeConfig } from '../config/index.ts'
import { openLedgerStore } from '../engine/replication/stopped.ts'
import {
  type AdminSource,
  type LedgerRef,
  type LedgerSearch,
  type LedgersFound,
  rethrowAsAdminError,
  type StateRootView,
  type SyncState
} from '../operator/admin-api/index.ts'
import type { RequestSearch, RequestsFound } from '../operator/admin-api/request-list.ts'
import { listLedgers, searchLedgers, showLedger } from '../operator/ledger-reads.ts'
import { searchRequests } from '../operator/requests/search.ts'
import { findStateRoot } from '../operator/state-diff.ts'
import {
  fullNetworkIdOf,
  type LedgerStore,
  type LedgerSummary,
  type LedgerView,
  type VerifyReport,
  verifyKept
} from '../storage/ledger/index.ts'
import type { SyncProgress } from '../storage/state/index.ts'
import { readDeliveredSeq } from '../users/webhooks/service/stored-progress.ts'
import { createDefaultLog } from './default-log.ts'
import { type HotPocketNode, openNode } from './node.ts'
import { NATIVE_PLATFORM } from './platform.ts'

export { NodeError } from '../base/util/node-error.ts'
export { forgetVotes } from '../engine/replication/stopped.ts'
export { type Joined, type JoinOptions, prepareJoin } from '../governance/join/prepare.ts'
export { prepareRejoin } from '../governance/join/rejoin.ts'
export { acceptRecoveries, type RecoveryReport, recover } from '../operator/offline/recover.ts'

export interface StartOptions {
  dir: string
  config: NodeConfig
  /** Default: JSON lines on standard output, of the configured level. */
  log?: Logger
}

/** How far a node has come in following its network. */
export interface NodeProgress {
  /** The last ledger here, and the newest that a peer says is closed. */
  seq: number
  target: number
  /** Ledgers that are closed and not executed. */
  backlog: number
  sync: SyncState
  /** The progress of a state copy; null when no copy is under way. */
  copy: SyncProgress | null
}

export interface RunningNode {
  admin: AdminSource
  progress(): NodeProgress
  /**
   * Without a failure, the node first answers or refuses its users' inputs, which takes at most 7 s.
   *
   * @param failure the fault that ends the node, if any
   */
  stop(failure?: Error | null): Promise<void>
  /** Resolves with null after `stop`, and with the error when the node cannot go on. */
  stopped: Promise<Error | null>
}

/** Starts the node of a node directory. Rejects, with everything closed again, when it cannot start. */
export async function startNode({ config, log }: StartOptions): Promise<RunningNode> {
  // The signal would open a debugger, and so the key, to every local user. Without the listener it would later end the process.
  if (process.listenerCount('SIGUSR1') === 0) process.on('SIGUSR1', () => {})
  const stopWaking = keepWakingThreadPool()
  try {
    const node = handleOf(await openNode(config, log ?? createDefaultLog(config.logLevel), NATIVE_PLATFORM))
    void node.stopped.then(stopWaking)
    return node
  } catch (error) {
    stopWaking()
    return rethrowAsAdminError(error)
  }
}

/** The same for a node that has its process to itself, and so answers for the process's stray errors. */
export async function startProcessNode(
  config: NodeConfig,
  log: Logger,
  strayErrors: StrayErrors
): Promise<RunningNode> {
  return handleOf(await openNode(config, log, NATIVE_PLATFORM, strayErrors).catch(rethrowAsAdminError))
}

function handleOf(node: HotPocketNode): RunningNode {
  const { admin, lifecycle, ledgers, engine } = node
  const progress = (): NodeProgress => {
    const { seq } = ledgers.tip()
    const { stateRepair, targetSeq, backlog } = engine.status
    const copy = stateRepair.copy?.running ? stateRepair.copy.progress : null
    return { seq, target: Math.max(seq, targetSeq), backlog, sync: admin.status().sync, copy }
  }
  const stop = (failure?: Error | null) => (failure ? lifecycle.stop(failure) : lifecycle.drainAndStop())
  return { admin, progress, stop, stopped: lifecycle.stopped }
}

/**
 * Locks the node directory of a stopped node, and opens its ledgers.
 *
 * @param accepted recoveries to accept besides those in hp.cfg
 */
export async function openOfflineLedgers(
  dir: string,
  accepted: readonly Hash[] = []
): Promise<{
  ledger(ref: LedgerRef): Promise<LedgerView | null>
  ledgers(from: number, count: number): Promise<LedgerSummary[]>
  searchLedgers(search: LedgerSearch): Promise<LedgersFound>
  searchRequests(search: RequestSearch): Promise<RequestsFound>
  verify(onProgress: (seq: number, lastSeq: number) => void): Promise<VerifyReport>
  stateRoot(root: string): Promise<StateRootView>
  /** In force for the next ledger. */
  config(): Promise<ConsensusConfig | null>
  /** The id that names the validators after the last stored ledger. Null without a genesis. */
  fullNetworkId(): Promise<string | null>
  /** The last ledger whose events this integration's webhook has delivered. */
  deliveredSeq(user: PublicKey, start?: WebhookStart): Promise<number | undefined>
  close(): Promise<void>
}> {
  const lock = await acquireNodeLock(dir, 'command').catch(rethrowAsAdminError)
  let store: LedgerStore
  try {
    store = await openLedgerStore(dir, accepted)
  } catch (error) {
    await lock.release()
    throw error
  }
  return {
    ledger: (ref) => showLedger(store, ref),
    ledgers: (from, count) => listLedgers(store, from, count),
    searchLedgers: (search) => searchLedgers(store, search),
    searchRequests: (search) => searchRequests(store, dir, search),
    verify: (onProgress) => verifyKept(store, { onProgress }),
    stateRoot: (root) => findStateRoot(store, root),
    config: async () => (store.getGenesis() === null ? null : await store.configAt(store.tip().seq + 1)),
    fullNetworkId: () => fullNetworkIdOf(store),
    deliveredSeq: (user, start) => readDeliveredSeq(store, user, start),
    async close() {
      await store.close()
      await lock.release()
    }
  }
}
