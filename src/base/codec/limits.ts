/**
 * The size limits of the formats, and the ranges and defaults of the agreed config's numbers. All nodes must apply the
 * same limits, or one would refuse a message that the others accept.
 */

import type { ConfigNumber } from '../model/index.ts'

const KIB = 1024
const MIB = 1024 * KIB

/** The limits of encoded messages. A decoder checks them before it builds any value. */
export const LIMITS = {
  /** Recoveries that one node accepts. */
  recoveries: 64,
  /** The size of a UNL. This limit keeps each certificate within a few kilobytes. */
  validators: 128,
  /** Connected users of one ledger: the contract gets two descriptors for each. */
  usersPerLedger: 4096,
  /** Inputs of one ledger, whatever their size. */
  inputsPerLedger: 65_536,
  /** Content bytes of all inputs of one ledger: the most that a config may allow. */
  inputBytesPerLedger: 64 * MIB,
  /** Output bytes of all users of one execution: the most that a config may allow. */
  outputBytesPerLedger: 64 * MIB,
  /** UTF-8 bytes of a contract id. */
  contractIdBytes: 256,
  /** UTF-8 bytes of the contract's own settings in a config. */
  patchBytes: 32 * KIB,
  patchSaltBytes: 64,
  /** An encoded consensus config: 128 keys, some numbers and the contract's settings. */
  configBytes: 40 * KIB,
  /** An encoded genesis: a config, a contract id, a root. */
  genesisBytes: 48 * KIB,
  /** An encoded ledger header: eight hashes, some numbers and one proposal hash for each validator. */
  headerBytes: 8 * KIB,
  /** An encoded certificate: one signature for each validator. */
  certificateBytes: 16 * KIB,
  /** An encoded ledger body: the content of all inputs and what frames users and inputs. */
  bodyBytes: 72 * MIB,
  /** An encoded ledger record: header, body and certificate. */
  recordBytes: 73 * MIB,
  /** An encoded output list: the content of all outputs and what frames them. */
  outputListBytes: 68 * MIB,
  /** An encoded vote payload: two hashes and three numbers. */
  voteBytes: 128,
  /**
   * A forwarded or signed input is valid for at most this many ledgers. A validator must hold as many recent ledgers,
   * to know which inputs were taken.
   */
  forwardLedgers: 64
} as const

/** The limits of the inputs that wait to run again, and of a report. */
export const RETRY_LIMITS = {
  groups: 16,
  /** After this many stopped requests in one group, its later requests are refused too. */
  stops: 8,
  /** A report never says that more requests would fit. */
  requests: 65_536,
  /** The highest number of a message that can be stopped. */
  index: 2 ** 31
} as const

/** Range of one number of the consensus config, with the value that a new network gets. */
export interface ConfigRange {
  min: number
  max: number
  default: number
  /** What the number means, for errors and documentation. */
  what: string
}

/** Every number of the consensus config: outside its range a config is refused. */
export const CONFIG_RANGES: Record<ConfigNumber, ConfigRange> = {
  threshold: { min: 67, max: 100, default: 67, what: 'percent of the UNL that closes a ledger' },
  roundtimeMs: { min: 1, max: 3_600_000, default: 1000, what: 'longest time between two ledgers of an idle network' },
  minRoundtimeMs: { min: 0, max: 3_600_000, default: 0, what: 'shortest time between two ledgers' },
  ledgerInputBytes: { min: 1, max: LIMITS.inputBytesPerLedger, default: 8 * MIB, what: 'input bytes in one ledger' },
  userOutputBytes: {
    min: 1,
    max: LIMITS.outputBytesPerLedger,
    default: 8 * MIB,
    what: 'output bytes of one user in one execution'
  },
  ledgerOutputBytes: {
    min: 1,
    max: LIMITS.outputBytesPerLedger,
    default: 32 * MIB,
    what: 'output bytes of all users in one execution'
  },
  nplBytes: { min: 0, max: 64 * MIB, default: 4 * MIB, what: 'party line bytes of one node in one execution' },
  execTimeoutMs: { min: 1, max: 3_600_000, default: 30_000, what: 'wall time of one execution' },
  strictAnswers: { min: 0, max: 1, default: 0, what: 'whether answers bear as many liars as the chain' },
  listeners: { min: 0, max: LIMITS.usersPerLedger, default: 1024, what: 'users without input whom a ledger names' }
}
