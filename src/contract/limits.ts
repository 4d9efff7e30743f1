/** The resource limits of a contract, with their defaults and valid ranges. */

import { CONFIG_RANGES } from '../base/codec/limits.ts'
import { ContractError } from './errors.ts'

/**
 * The largest message that a SOCK_SEQPACKET socket passes with the kernel's default buffers. It is also HotPocket's
 * limit.
 */
export const NPL_MESSAGE_BYTES_MAX = 131_072

const MIB = 1024 * 1024

/** The limits of one execution. Exceeding a limit kills the contract's processes and fails the execution. */
export const DEFAULT_LIMITS = {
  /** Wall time, ms. */
  execTimeoutMs: CONFIG_RANGES.execTimeoutMs.default,
  /** Output bytes of one user. */
  userOutputBytes: CONFIG_RANGES.userOutputBytes.default,
  /** Output bytes of all users. */
  ledgerOutputBytes: CONFIG_RANGES.ledgerOutputBytes.default,
  /** Party line bytes that our contract may send, and each other node to it. */
  nplBytes: CONFIG_RANGES.nplBytes.default,
  /** Party line messages that our contract may send, and each other node to it. */
  nplMessages: 4096,
  /** Bytes of one party line message, at most 131,072. */
  nplMessageBytes: NPL_MESSAGE_BYTES_MAX,
  /** How long the party line stays open after its last message when not every node has said that it is done, ms. */
  nplGraceMs: 1_000,
  /** CPU time of the contract with its children, seconds. */
  cpuSeconds: 60,
  /** Resident bytes of the contract with its children. */
  memoryBytes: 1024 * MIB,
  /** Files that a process may open besides those it is given. */
  openFiles: 1024,
  /** Processes of the contract that may be alive at the same time. */
  processes: 64,
  /** Bytes of one file that a process may write. */
  fileBytes: 1024 * MIB,
  /** Disk space that the contract may fill in its directory, including the state. */
  stateBytes: 16 * 1024 * MIB,
  /** Bytes of the sandbox's /tmp, which lies in memory. */
  tmpBytes: 64 * MIB,
  /** Bytes of a log file before it is rotated. Exceeding this does not fail an execution. */
  logBytes: 10 * MIB,
  /** Log files kept of each stream, the current one included. */
  logFiles: 3
}

type RequiredLimit = keyof typeof DEFAULT_LIMITS

export interface ContractLimits extends Record<RequiredLimit, number> {
  /** The data segment of each process, which includes what a runtime only reserves. The default is `memoryBytes`. */
  dataBytes?: number
}

export const LIMIT_RANGES: Record<RequiredLimit, [min: number, max: number]> = {
  execTimeoutMs: [1, 3_600_000],
  userOutputBytes: [0, 1024 * MIB],
  ledgerOutputBytes: [0, 1024 * MIB],
  nplBytes: [0, 1024 * MIB],
  nplMessages: [0, 1_000_000],
  nplMessageBytes: [1, NPL_MESSAGE_BYTES_MAX],
  nplGraceMs: [0, 60_000],
  cpuSeconds: [1, 86_400],
  memoryBytes: [MIB, Number.MAX_SAFE_INTEGER],
  openFiles: [16, 1_000_000],
  processes: [1, 100_000],
  fileBytes: [MIB, Number.MAX_SAFE_INTEGER],
  stateBytes: [MIB, Number.MAX_SAFE_INTEGER],
  tmpBytes: [4096, 1024 * 1024 * MIB],
  logBytes: [1, 1024 * MIB],
  logFiles: [1, 100]
}

/** Throws ContractError 'invalid-options' that names the limit and its range. */
export function checkLimits(limits: ContractLimits): ContractLimits {
  for (const [name, [min, max]] of Object.entries(LIMIT_RANGES)) {
    const value = limits[name as RequiredLimit]
    if (!Number.isSafeInteger(value) || value < min || value > max) {
      throw new ContractError('invalid-options', `${name} is ${value}: set a whole number from ${min} to ${max}`)
    }
  }
  return { ...limits }
}
