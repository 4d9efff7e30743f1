/** The operator's options for the sandbox, its reported status, and the methods by which a contract can be started. */

/** on: no contract runs without the sandbox. off: the operator has chosen to run it unconfined. */
export type SandboxMode = 'on' | 'off'

export interface SandboxOptions {
  mode: SandboxMode
  /** none: not even the loopback of the machine. host: the machine's network, with its abstract unix sockets. */
  network: 'none' | 'host'
  /** Absolute paths that the contract may read beside the system's. */
  paths: string[]
}

export const DEFAULT_SANDBOX: SandboxOptions = { mode: 'on', network: 'none', paths: [] }

/** Follows the remedy for a missing sandbox. */
export const RUN_UNCONFINED =
  'To run without it, set "sandbox": "off" in hp.cfg, or HP_P2P_CFG_SANDBOX=off: the contract can then read the node\u2019s key and all files of its account, and the node serves reads only if you also set "reads": "on"'

/** The sandbox's status, for operators. */
export interface SandboxFact {
  mode: SandboxMode
  active: boolean
  /** Why it is not active, and what to do; null when it is, or was not asked for. */
  reason: string | null
  /** The version of bubblewrap, or null if it was not found. */
  version: string | null
  /** Why an active sandbox does not show some entries of `sandboxpaths`. */
  leftOut?: string[]
  /** Why no new sandbox starts any more. It stays `active`, so no contract runs without it. */
  failure?: string
}

/**
 * How contracts are started, cheapest first.
 * - standing: one launcher, and one sandbox, serve all executions.
 * - single-use: each execution has its own sandbox and launcher, because nothing inside may create namespaces here.
 * - direct: this machine cannot run the launcher.
 */
export type StartMethod = 'standing' | 'single-use' | 'direct'

/** Counts a sandbox's processes above the contract: its init process, and the launcher if that is a separate process. */
export const countSupervisors = (method: StartMethod): number => (method === 'standing' ? 2 : 1)
