import type { Replacement } from '../replacements.ts'
import type { WholeViolationKind } from './checks.ts'
import type { WholeProfile } from './profile.ts'

/** A fault outside of the core that runs of whole nodes must find. */
export interface WholeMutant {
  name: string
  /** Files are relative to src. */
  replacements: Replacement[]
  expected: WholeViolationKind[]
  /** Where the hunt begins; 1 unless given. */
  firstSeed?: number
  /** Seeds that cannot show it are passed over. */
  needs?: (profile: WholeProfile) => boolean
  /** Other than what seeds draw. */
  override?: Partial<WholeProfile>
}

/** Four validators on good lines, quick and without other faults than those that a mutant asks for. */
export const QUIET: Partial<WholeProfile> = {
  n: 4,
  threshold: 67,
  quorum: 3,
  observers: 0,
  roundtimeMs: 50,
  minRoundtimeMs: 0,
  lossRate: 0,
  delayMs: 2,
  partitionEveryMs: 0,
  crashEveryMs: 0,
  crashOnIoRate: 0,
  amnesiaRate: 0,
  diskFullEveryMs: 0,
  syncFailRate: 0,
  byzantine: 0,
  colludes: false,
  usurps: false,
  mayVote: false,
  changeEveryMs: 0,
  lossOnDiskRate: 0,
  flipRate: 0,
  damageRate: 0,
  skewMs: 200,
  flaky: 0,
  slowNodes: 0,
  slowDisks: 0,
  stepMs: 0.5,
  faultMs: 10_000,
  faultLedgers: 60
}

/** Things are lost on the disk of one node again and again, and it is soon back. */
export const LOSING: Partial<WholeProfile> = {
  ...QUIET,
  lossRate: 0.2,
  crashEveryMs: 200,
  crashOnIoRate: 0.02,
  downMs: 10,
  lossOnDiskRate: 0.7,
  powerShare: 0
}

/** Both validators must vote, and one loses its last ledger before the other has it. */
export const ALL_NEEDED: Partial<WholeProfile> = {
  ...QUIET,
  ...{ n: 2, quorum: 2, roundtimeMs: 200, lossRate: 0.1, delayMs: 200, inputEveryMs: 200 },
  ...{ crashEveryMs: 1500, allShare: 0, powerShare: 0, downMs: 10, damageRate: 1, faultMs: 15_000 }
}

/** More ledgers than a start looks at, and bits of them flip while a node is down. */
export const DAMAGING: Partial<WholeProfile> = {
  ...QUIET,
  // Ledgers come with inputs, and are few once these end.
  roundtimeMs: 1000,
  inputEveryMs: 100,
  history: 0,
  crashEveryMs: 2000,
  allShare: 0,
  downMs: 10,
  damageRate: 0.7,
  faultMs: 40_000,
  faultLedgers: 150
}

/** Executions often come out otherwise on two of three validators, and are void. */
export const DIFFERING: Partial<WholeProfile> = {
  flaky: 2,
  flakyRate: 0.5,
  n: 3,
  quorum: 3,
  threshold: 67,
  observers: 0,
  minRoundtimeMs: 500,
  inputEveryMs: 500,
  crashEveryMs: 0,
  crashOnIoRate: 0,
  amnesiaRate: 0,
  lossRate: 0,
  faultMs: 10000
}

/** The UNL and the config change. */
export const CHANGING: Partial<WholeProfile> = {
  ...QUIET,
  observers: 2,
  changeEveryMs: 300,
  faultMs: 15_000,
  crashEveryMs: 4000
}

/** A validator that speaks only since all must falls silent once there are more. */
export const HUSHED: Partial<WholeProfile> = {
  ...QUIET,
  ...{ n: 3, quorum: 3, observers: 2, changeEveryMs: 300, amnesiaRate: 0.3, crashEveryMs: 0, downMs: 10 },
  ...{ slowDisks: 3, users: 4, inputEveryMs: 20, stepMs: 0.5, faultMs: 5000, faultLedgers: 200 }
}

/** Nodes are away until nobody keeps their next ledger. */
export const AWAY: Partial<WholeProfile> = {
  ...QUIET,
  history: 1,
  allShare: 0,
  inputEveryMs: 500,
  crashEveryMs: 15_000,
  downMs: 40_000,
  faultMs: 60_000,
  faultLedgers: 500
}
