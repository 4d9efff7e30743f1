/**
 * The public types of src/contract: the runner's options, the input of one execution, and its outcome.
 *
 * Three names come from HotPocket. `lcl` (last closed ledger) is the hash of the ledger that is executed, `unl` (unique
 * node list) is the set of validators, and NPL (node party line) is the broadcast channel between running contracts.
 */

import type { Logger } from 'pino'
import type { ConsensusConfig, Hash, PublicKey, UserOutput } from '../base/model/index.ts'
import type { JobReport } from '../base/model/jobs.ts'
import type { ProgramFault } from '../base/model/program-fault.ts'
import type { RequestReport } from '../base/model/retry.ts'
import type { RestartKind } from '../base/model/server-memory.ts'
import type { WrittenFile } from '../base/system/file-writes.ts'
import type { BoundLibc } from '../base/system/libc.ts'
import type { ContractLimits } from './limits.ts'
import type { SandboxOptions } from './sandbox/types.ts'
import type { Intercept } from './start/types.ts'

export interface RunnerOptions {
  /** Contract directory, absolute: the working directory of the contract. */
  dir: string
  /** Absolute, or relative to the node directory; a bare name that is not there is looked up on the contract's PATH. */
  binary: string
  args: string[]
  /** What the contract.json of `binary` says, as `key=value`. */
  settings?: string[] | undefined
  /** If this is false, a resident program is restarted for each execution. */
  keepsResident?: boolean | undefined
  /** This node's public key. */
  publicKey: PublicKey
  /** A `hotpocket` contract gets this key if it is given. */
  secretKey?: Uint8Array
  contractId?: string
  /**
   * Runs the contract on a copy of the state, without a party line. Only the sandbox keeps it from writing. `stateDir` is
   * `<folder>/state`, and the runner puts files of its own into that folder. In a sandbox, the http adapter gets room
   * for its own copy of a large state in `room`, which the runner makes and removes.
   */
  readOnly?: { stateDir: string; room?: ReadRoom }
  /** Where contract.stdout.log, contract.stderr.log and the run marker lie. Each runner needs its own. */
  logDir: string
  limits: ContractLimits
  /** Files that the sandbox must hide from the contract. */
  secretPaths?: string[]
  /** Missing values come from DEFAULT_SANDBOX. */
  sandbox?: Partial<SandboxOptions>
  /** Interpreters start ahead of their ledger unless this is false. */
  startsAhead?: boolean | undefined
  /** Added to the contract's minimal environment. */
  env?: Record<string, string>
  /** Gets the end of an adapter's standard error after each read. */
  onAdapterRead?: (printed: string, execution: Execution) => void
  /** Lets `check` and `replay` put a tracer or a debugger around the contract. */
  intercept?: Intercept
  /** Whether to use the POSIX fallback. That is the default wherever the node does not use Linux's features. */
  isPortable?: boolean
  /** Replaces this system's calls into the C library. */
  libc?: BoundLibc
  log: Logger
}

export interface ExecutionUser {
  key: PublicKey
  /** The user's messages of this ledger, in order. */
  inputs: Uint8Array[]
  /** In a read that may begin a download: the id under which a library sends the file (protocols/files.md). */
  download?: string | undefined
}

/** A program that the network has put into bin/. Its command replaces the runner's own. */
export interface DeployedProgram {
  hash: Hash
  binary: string
  args: string[]
  settings?: string[]
}

/** Messages of a user, counted from 0, that the program must refuse without running them. */
export interface StoppedRequests {
  user: PublicKey
  first: number
  last: number
  reason: string
}

/** A request that the program has asked the node to undo, in an earlier run of the same execution. */
export interface UndoneRequest {
  user: PublicKey
  index: number
  /** What the program has noted, in base64. */
  note: string
}

export interface Execution {
  /** The order in which to serve the users with input, as their places among the sorted keys. Without it, the keys decide. */
  order?: number[] | undefined
  stopped?: StoppedRequests[] | undefined
  /** This ledger and the last one have no inputs, and the last one's execution was discarded. */
  idleFailed?: true | undefined
  /** No tick will follow, so the library should not leave due jobs for one. It is never set for a ledger of a network. */
  allJobs?: 1
  /** Counts as one of a new network's first ledgers, whatever its number. Only `check` sets it. */
  isYoung?: true
  undone?: UndoneRequest[]
  /** How the calls of `collect` and `median` ended on the network, in base64. Only a replay sets it. */
  partyRecord?: string | undefined
  /** Requests may exceed their budget, because the network has already kept this execution. */
  isUntimed?: boolean
  program?: DeployedProgram
  /** A resident program may keep its memory: its last execution was agreed and left this state, or this is a read. */
  continues?: boolean
  /** All nodes restart a resident program for this ledger (a coordinated restart). */
  renews?: RestartKind | undefined
  /** The root of the state that a read sees. */
  stateRoot?: Hash
  /** For the http adapter: the blocks of large files in which that state differs from the one with the root `since`. */
  changed?: { since: Hash; blocks: [path: string, blocks: number[]][] } | undefined
  /** Further reads of the same state, which a resident program gets along with this one. All succeed or fail together. */
  following?: ExecutionUser[]
  seq: number
  lcl: Hash
  /** The ledger's secret, from wire version 7 on. It must reach no user and no log. */
  secret?: Hash | undefined
  /** The ledger's time, ms since the epoch. */
  timeMs: number
  unl: PublicKey[]
  /** Every user connected anywhere in the network, distinct, with or without inputs. */
  users: ExecutionUser[]
  /** The config in force, which chooses the interface. Without it the interface is `fdlist`. */
  config?: ConsensusConfig
}

export interface ExecutionOutcome {
  status: 'ok' | 'failed'
  /** A short sentence when it failed; the same on every node for a deterministic failure. */
  reason: string | null
  exitCode: number | null
  signal: string | null
  /** The non-empty outputs, sorted by user key. A failed execution has none. */
  outputs: UserOutput[]
  /** What a resident program has sent for this node alone. It is no part of the result, and may differ between nodes. */
  localOutputs?: Buffer[]
  /** The outputs of each following read. Only a resident program's successful execution has them. */
  following?: UserOutput[][]
  /** The whole config that the contract asks for through patch.cfg. Absent if it asks for no change. */
  config?: ConsensusConfig
  /** What the node has written for a resident program. The scan of the state needs to read nothing else of these files. */
  written?: WrittenFile[]
  /** The version that a resident program has named. It only explains differences between nodes. */
  sqliteVersion?: string | undefined
  /** Present if the program's library has reported any. */
  faults?: ProgramFault[]
  /** Present if the program has marked a request. */
  report?: RequestReport | undefined
  /** Present if the program has marked a scheduled job, or has said when the next is due. */
  jobs?: JobReport
  /** Says what has exceeded its budget. An untimed execution may have succeeded all the same. */
  overrun?: string
  /** The suspect is to be undone. Later `others` may have written in its place. `limitMs` is the time that all runs may take. */
  undo?: { note: string; limitMs: number; others?: UndoneRequest[] }
  /** The failure may come from what an earlier execution has left in a resident program. A new process would show it. */
  mayBeInherited?: boolean
  /** Roughly how long each user's marked requests took, in ms. Quick requests are missing. */
  costs?: ReadonlyMap<PublicKey, number> | undefined
  durationMs: number
  /** Party line messages and bytes that our contract sent. */
  nplMessages: number
  nplBytesSent: number
  /** Present if the result may depend on the party line. */
  party?: PartyLineUse
}

export interface PartyLineUse {
  /** The other nodes had probably finished without this one, so another result than theirs is expected. */
  isLate: boolean
  /** The node has killed the contract, which still waited after the result was agreed. */
  isAbandoned: boolean
  /** The long wait in which the execution failed, or the longest one of a successful execution. */
  wait?: PartyLineWait | undefined
  /** The library says that a call has run out of time. Other nodes may have got its result. */
  hasTimedOut?: boolean
  /** What the library says of each validator's values, in the calls of `collect` that have checked them. */
  verdicts?: ReadonlyMap<PublicKey, PartyVerdict>
}

export type PartyVerdict = 'accepted' | 'rejected' | 'silent'

export interface PartyLineWait {
  ms: number
  /** The validators from which no data had come. */
  silent: PublicKey[]
  /** Those that had sent fewer messages than our contract. */
  behind: PublicKey[]
}

/** The peers that a contract asks for, as unchecked `host:port`. */
export interface PeerChanges {
  add: string[]
  remove: string[] | '*'
}

/** What travels between nodes on the party line; `ordinal` of `end` is the number of messages before it. */
export type NplMessage = {
  seq: number
  lcl: Hash
  /** Counts a sender's messages of one ledger, from 0. */
  ordinal: number
} & ({ data: Uint8Array; end?: false } | { end: true })

export type ReceivedNplMessage = NplMessage & { sender: PublicKey }

/** `rlimit` is RLIMIT_NPROC in the sandbox's user namespace. With `watch`, only the watchdog's polling applies. */
export type ProcessBound = 'cgroup' | 'rlimit' | 'watch'

export interface RunnerCapabilities {
  /** Known once the runner has started. */
  sandbox: 'none' | 'bubblewrap'
  /** What stops a fork bomb between two polls. This is known once the runner has started. */
  processBound: ProcessBound
  /** What the POSIX fallback lacks, in one sentence. Null if the node uses Linux's features. */
  portable: string | null
}

export interface ReadRoom {
  dir: string
  /** What a copy of the agreed state takes. */
  stateBytes(): number
  /** After a sync, any write through a mapping moves a file's ctime here. */
  showsMappedWrites: boolean
  /** Removes an entry, whatever modes, names and depth a program has given to what is in it. */
  remove(entry: string | Buffer): Promise<void>
}
