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

export { ContractError } from './errors.ts'
export { type ContractLimits, DEFAULT_LIMITS } from './limits.ts'
export { budgetOf } from './run/marks.ts'
export { ContractRunner } from './runner.ts'
export type { SandboxFact, SandboxMode } from './sandbox/types.ts'
export { findSandboxLack } from './sandbox-lack.ts'
export type {
  DeployedProgram,
  Execution,
  ExecutionOutcome,
  ExecutionUser,
  NplMessage,
  PartyLineWait,
  PeerChanges,
  ProcessBound,
  ReceivedNplMessage,
  RunnerOptions,
  StoppedRequests
} from './types.ts'
