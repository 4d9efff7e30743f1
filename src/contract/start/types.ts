/** The types between the code that decides what to start and the code that starts it. */

import type { BoundLibc } from '../../base/system/libc.ts'
import type { ContractLimits } from '../limits.ts'
import type { PosixFallback } from '../posix-fallback/posix-fallback.ts'
import type { ControlGroup } from '../process/control-group.ts'
import type { Processes } from '../process/process-group.ts'
import type { Exit } from '../process/start.ts'
import type { View } from '../sandbox/layout.ts'
import type { Sandbox } from '../sandbox/sandbox.ts'
import type { TempFiles } from '../temp-files.ts'
import type { Tracing } from './tracer.ts'

/** Everything that defines a start, except for the descriptors. */
export interface StartSpec {
  /** A path that is absolute, or relative to the working directory. */
  binary: string
  args: string[]
  /** The interpreter that an adapter starts, if the node has found it on its PATH. The sandbox shows its runtime. */
  interpreter?: string
  /** A deployed program gets a new sandbox, because it may need another interpreter under the same command. */
  programHash?: string | undefined
  dir: string
  env: Record<string, string>
  limits: ContractLimits
  /** The working directory as the contract sees it, if that is not `dir`. */
  workDir?: string
  /** How the sandbox differs from the usual one. */
  view?: View
  /**
   * This is set if the network, and not the operator, has chosen the program. It is the program's whole environment.
   * The shell and bwrap, which run outside the sandbox, get only `env`, and the node never opens or mounts `binary`.
   */
  agreedEnv?: Record<string, string>
  /** From contract.json. Like `agreedEnv`, it must reach nothing that runs outside the sandbox. */
  programEnv?: Record<string, string>
  /** A sandbox with its own network gets the addresses of ../launcher/remote-addresses.ts. */
  hasRemoteAddresses?: boolean
  /** If this is set, the program runs under the tracer. */
  tracing?: Tracing
  /** A command that is started with the program and its arguments appended. The starter sets it for `tracing`. */
  wrapper?: string[]
}

/** The environment of the program itself. */
export const environmentOf = ({ env, agreedEnv = env, programEnv }: StartSpec) => ({ ...programEnv, ...agreedEnv })

export interface StartTools {
  libc: BoundLibc
  files: TempFiles
  group: ControlGroup | null
  /** Null if the contract runs without a sandbox. */
  sandbox: Sandbox | null
  /** This is set under the POSIX fallback, which has neither a control group nor a sandbox. */
  portable?: PosixFallback | undefined
}

/** Records the pid through which a restarted node can kill this contract. If it throws, the start fails. */
export type RecordProcess = (pid: number) => void

/** The caller waits for `whenEnded` once, and then calls `clear`. */
export interface RunningContract extends Processes {
  /** The process group to signal, where `measure` can name no pids. */
  group?: number
  /** The process group of a contract that the kernel would not kill when the node dies. */
  looseGroup?: number | undefined
  /** True for a command of the user, such as a debugger, which runs until the user quits it. */
  isDebugger?: boolean
  /**
   * True if the sandbox no longer shows or hides the files that a new one would.
   *
   * @param outlastsUpdates an update of the system's files does not count
   */
  isStale?(outlastsUpdates: boolean): boolean
  /** Returns the exit of the contract's first process, or the error that kept the program from running. */
  whenEnded(): Promise<Exit | Error>
  /** True if the start resets the descriptors of outputs, and no process can hold them any longer. */
  canReuseOutputs(): boolean
}

type Start = (spec: StartSpec, fds: readonly number[]) => Promise<RunningContract>

/** Starts a program in another way. It may call `start`, which is the usual way. */
export type Intercept = (spec: StartSpec, fds: readonly number[], start: Start) => Promise<RunningContract>
