/**
 * Runs the contract, an executable that processes the inputs of each closed ledger (protocols/contract.md).
 * `ContractRunner` is the entry point.
 *
 * - `fdlist`, `resident` and `hotpocket` are the three interfaces through which a contract gets inputs and returns
 *   outputs. `run` holds what they share.
 * - `start`, `launcher`, `sandbox`, `process` and `posix-fallback` start the processes, confine them and enforce
 *   limits.
 * - `party-line` lets the contracts of all nodes exchange messages while they execute the same ledger.
 */

export { resolveBinary } from './binary.js'
export { ContractError, type ContractErrorCode } from './errors.js'
export { type ContractLimits, checkLimits, DEFAULT_LIMITS, NPL_MESSAGE_BYTES_MAX } from './limits.js'
export { CONTRACT_PATH } from './process/command.js'
export { budgetOf } from './run/marks.js'
export { ContractRunner } from './runner.js'
export { DEFAULT_SANDBOX, type SandboxFact, type SandboxMode, type SandboxOptions } from './sandbox/types.js'
export { findSandboxLack } from './sandbox-lack.js'
export type {
  DeployedProgram,
  Execution,
  ExecutionOutcome,
  ExecutionUser,
  NplMessage,
  PartyLineUse,
  PartyLineWait,
  PeerChanges,
  ProcessBound,
  ReceivedNplMessage,
  RunnerCapabilities,
  RunnerOptions,
  StoppedRequests
} from './types.js'
