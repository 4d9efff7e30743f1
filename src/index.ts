/**
 * The library runs a node inside another program, reads and creates node directories, and queries a running node.
 *
 * Importing it changes nothing in that program. Set UV_THREADPOOL_SIZE to 16 before Node.js starts, because synced
 * writes queue behind each other in the default four threads.
 */

export { VERSION } from './base/util/package.ts'
export {
  ConfigError,
  type ConfigErrorCode,
  type ConfigProblem,
  type CreateOptions,
  checkPorts,
  createContractDir,
  ensureContractDirs,
  isContractDir,
  type LoadOptions,
  loadConfig,
  type NodeConfig,
  type RekeyResult
} from './config/index.ts'
export { NodeError, openOfflineLedgers, type RunningNode, type StartOptions, startNode } from './node/index.ts'
export {
  AdminError,
  type AdminErrorCode,
  type AdminSource,
  adminRequest,
  type LedgerRef,
  type NodeStatus,
  type PeerRow
} from './operator/admin-api/index.ts'
export { rekeyContractDir } from './operator/offline/rekey.ts'
export type { LedgerSummary, LedgerView, VerifyReport } from './storage/ledger/index.ts'
