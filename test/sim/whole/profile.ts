import { expectedQuorum } from '../profile.ts'
import type { Random } from '../random.ts'
import type { BadProfile } from './bad-profile.ts'
import { type BatchProfile, NO_BATCHES } from './batch-profile.ts'
import type { LinkFaults } from './hub.ts'
import type { LoadProfile } from './load-profile.ts'
import { NO_ROLLOUT, type RolloutProfile } from './rollout-profile.ts'

/** What one seed draws. */
export interface WholeProfile extends LinkFaults, RolloutProfile, BatchProfile, BadProfile, LoadProfile {
  /** Another course of the same faults; 0 is the one of the seed. */
  turn: number
  n: number
  threshold: number
  quorum: number
  observers: number
  /** ed25519 instead of a hash that stands for it. */
  realSignatures: boolean
  /** Files are cut back, and changed ones copied beside, from a few hundred bytes on: what is rare happens all the time. */
  hasSmallLimits: boolean
  /** Users sign most inputs, and the contract changes the config. */
  isHotPocket?: boolean
  /** An `fdlist` contract keeps the state in memory for as long as its node lets it. This changes no draw. */
  isResident?: boolean
  /** The share of the executions that leave one state on all nodes, and outputs that differ. */
  ownOutputsRate?: number
  roundtimeMs: number
  minRoundtimeMs: number
  /** Ledgers that a node keeps; 0 for all. */
  history: number
  /** See raises.ts. No seed draws this. */
  raisesHistory?: boolean
  partitionEveryMs: number
  crashEveryMs: number
  /** Probability of a crash at a call to the disk. */
  crashOnIoRate: number
  /** Probability that a validator that has sent a proposal or vote crashes soon after it and loses its journal. */
  amnesiaRate: number
  /** Of the crashes those that cut the power, and those that hit all nodes. */
  powerShare: number
  allShare: number
  downMs: number
  diskFullEveryMs: number
  /** Probability that a sync fails. */
  syncFailRate: number
  slowDisks: number
  /** Probability that a bit of the journal flips while a node is down. */
  flipRate: number
  /** Probability that a bit of a kept ledger flips while a node is down. */
  damageRate: number
  skewMs: number
  clockStepEveryMs: number
  /** Clocks run up to this share too fast or slow. */
  drift: number
  /** Byzantine validators, at most 2q - n - 1. */
  byzantine: number
  /** They want one false result to be agreed. */
  colludes: boolean
  /** Some of them have a plan: they keep rounds from closing, and put ledgers of their own to the vote. */
  usurps: boolean
  /** A change of the UNL or of the config is approved about this often; 0 for never. */
  changeEveryMs: number
  /** Probability that something is lost while a node is down: its journal, ledgers or state, or all that is newer than a backup. */
  lossOnDiskRate: number
  users: number
  inputEveryMs: number
  stepMs: number
  /** Nodes on which executions crash or differ, and how often. */
  flaky: number
  flakyRate: number
  slowNodes: number
  /** Commands that fail or are large, out of all inputs. */
  failShare: number
  bigShare: number
  /** Contracts agree on something over the party line, which they would not come to again. */
  mayVote: boolean
  /** Of the ledgers of the time of the faults those whose execution ends its node, on all nodes and each time. */
  deadlyRate: number
  faultMs: number
  faultLedgers: number
}

/** The same with fewer validators, and no more faulty ones than these bear. */
export function resizeWhole(profile: WholeProfile, n: number): WholeProfile {
  const quorum = expectedQuorum(n, profile.threshold)
  const safe = 2 * quorum - n - 1
  const byzantine = profile.colludes ? safe : Math.min(profile.byzantine, safe)
  const spare = Math.max(0, n - quorum - byzantine)
  const isOdd = profile.flaky >= profile.n && n > 1
  // Who has lost its journal speaks all the same where all must vote. One alone has its ledgers from nobody else.
  const mayLose = spare > 0 || (byzantine === 0 && n > 1)
  const rates = mayLose ? {} : { flipRate: 0, damageRate: 0, lossOnDiskRate: 0 }
  return { ...profile, ...rates, n, quorum, byzantine, flaky: isOdd ? n : Math.min(profile.flaky, spare) }
}

/**
 * Fits the drawn faults to the overrides that decide how many validators are spare. An added liar would otherwise come on
 * top of disk faults that have used them up, and the run would demand progress without a quorum.
 */
export function fitWhole(profile: WholeProfile, override: Partial<WholeProfile>): WholeProfile {
  const { n = profile.n, threshold = profile.threshold } = override
  const byzantine = Math.max(profile.byzantine, override.byzantine ?? 0)
  const isAsDrawn = override.n === undefined && threshold === profile.threshold && byzantine === profile.byzantine
  return isAsDrawn ? profile : resizeWhole({ ...profile, threshold, byzantine }, n)
}

/** Long enough for old ledgers to be dropped while a node is away. */
function lengthen(profile: WholeProfile, random: Random): WholeProfile {
  const n = random.pick([4, 4, 5, 7])
  return {
    ...profile,
    n,
    threshold: 67,
    quorum: expectedQuorum(n, 67),
    roundtimeMs: 50,
    minRoundtimeMs: 0,
    history: 1,
    inputEveryMs: 500,
    delayMs: random.pick([2, 10]),
    lossRate: 0,
    partitionEveryMs: random.pick([0, 20_000]),
    crashEveryMs: 15_000,
    crashOnIoRate: 0,
    amnesiaRate: 0,
    allShare: 0,
    downMs: 40_000,
    diskFullEveryMs: 0,
    syncFailRate: 0,
    slowDisks: 0,
    flaky: 0,
    slowNodes: 0,
    stepMs: 0.5,
    byzantine: 0,
    colludes: false,
    usurps: false,
    changeEveryMs: 0,
    lossOnDiskRate: 0,
    flipRate: 0,
    damageRate: 0,
    faultMs: 60_000,
    faultLedgers: 500
  }
}

export function drawWholeProfile(random: Random): WholeProfile {
  const profile = drawAny(random)
  if (random.chance(0.002)) return lengthen(profile, random)
  const scene = random.fraction()
  if (scene < 0.1) return change(profile, random)
  if (scene < 0.25) return press(profile, random)
  return random.chance(0.7) ? narrow(profile, random) : profile
}

/**
 * A few validators and seconds, and much that goes wrong in them: nearly all failures of distributed systems show on three
 * nodes (Yuan et al., Simple Testing Can Prevent Most Critical Failures, OSDI 2014), and many such runs take the time of a large one.
 */
function narrow(profile: WholeProfile, random: Random): WholeProfile {
  return {
    ...resizeWhole(profile, random.pick([1, 3, 4, 4, 4])),
    roundtimeMs: random.pick([50, 200]),
    crashEveryMs: random.pick([0, 200, 500, 1000]),
    downMs: random.pick([10, 300]),
    partitionEveryMs: random.pick([0, 300, 1000]),
    delayMs: random.pick([2, 10, 50]),
    inputEveryMs: random.pick([50, 200, 500]),
    stepMs: random.pick([0.5, 5]),
    users: random.between(1, 2),
    faultMs: random.between(500, 3000)
  }
}

/** The UNL and the config change, and those who were observers come to vote. */
function change(profile: WholeProfile, random: Random): WholeProfile {
  return {
    ...profile,
    observers: random.between(1, 3),
    changeEveryMs: random.pick([300, 1000, 3000]),
    // Who is silent, or has another result, may be one too many in a smaller UNL.
    flipRate: 0,
    damageRate: 0,
    lossOnDiskRate: 0,
    flaky: 0,
    // A ledger may come to hold one input: those that wait then would take minutes after the faults.
    inputEveryMs: 500,
    faultMs: random.pick([3000, 6000, 15_000])
  }
}

/**
 * No validator to spare, or one, and one of them forgets what it has said or has damaged ledgers, while the UNL, the threshold
 * and the limits change: in which ledgers it must be silent, and in which it must speak, changes with them.
 */
function press(profile: WholeProfile, random: Random): WholeProfile {
  const kind = random.fraction()
  if (kind < 0.1) return fallBack(profile, random)
  if (kind < 0.4) return forget(profile, random)
  if (kind < 0.5) return hush(profile, random)
  const n = random.pick([2, 3, 3, 4, 4, 5])
  const threshold = random.pick([67, 67, 75, 100])
  const [lossOnDiskRate, damageRate, flipRate] = random.pick([
    [0.5, 0, 0],
    [0, 0.5, 0],
    [0, 0, 0.5],
    [0.3, 0.3, 0.1]
  ] as const)
  return {
    ...profile,
    n,
    threshold,
    quorum: expectedQuorum(n, threshold),
    observers: random.between(0, 2),
    roundtimeMs: random.pick([50, 200]),
    byzantine: 0,
    colludes: false,
    usurps: false,
    flaky: 0,
    slowNodes: 0,
    stepMs: random.pick([0.5, 5]),
    changeEveryMs: random.pick([0, 100, 300, 1000]),
    lossOnDiskRate,
    damageRate,
    flipRate,
    skewMs: random.pick([0, 200, 5000]),
    crashEveryMs: random.pick([200, 500, 1000]),
    amnesiaRate: 0,
    downMs: random.pick([10, 10, 300]),
    delayMs: random.pick([2, 10, 50]),
    partitionEveryMs: random.pick([0, 300, 1000]),
    users: random.between(1, 2),
    inputEveryMs: random.pick([100, 200, 500]),
    faultMs: random.between(1000, 5000)
  }
}

/**
 * All validators must vote, and one makes two proposals for a ledger, since it has forgotten the first one while another
 * validator was still executing. Nothing else starts anew what then stands still.
 */
function forget(profile: WholeProfile, random: Random): WholeProfile {
  const n = random.pick([2, 3, 3, 3])
  return {
    ...resizeWhole({ ...profile, threshold: 67, byzantine: 0, colludes: false, usurps: false, flaky: 0 }, n),
    amnesiaRate: random.pick([0.1, 0.3]),
    lossOnDiskRate: 0,
    damageRate: 0,
    flipRate: 0,
    skewMs: 200,
    crashEveryMs: 0,
    crashOnIoRate: 0,
    downMs: 10,
    slowNodes: 1,
    stepMs: random.pick([5, 20]),
    delayMs: random.pick([2, 10, 50]),
    roundtimeMs: random.pick([50, 200]),
    partitionEveryMs: random.pick([0, 300]),
    users: random.between(1, 2),
    inputEveryMs: random.pick([100, 500]),
    faultMs: random.between(1000, 3000)
  }
}

/** All validators must vote, and one loses its last ledger, which the others may not have yet, while it has proposed the next. */
function fallBack(profile: WholeProfile, random: Random): WholeProfile {
  return {
    ...forget(profile, random),
    ...{ amnesiaRate: 0, slowNodes: 0, stepMs: 0.5, roundtimeMs: 200, lossRate: 0.1, delayMs: 200, inputEveryMs: 200 },
    ...{ crashEveryMs: 1500, allShare: 0, powerShare: 0, damageRate: 1, faultMs: random.between(3000, 10_000) }
  }
}

/**
 * A validator that has forgotten what it said speaks only as long as all must: the ledger that adds another one silences it, while
 * inputs of its users come all the time.
 */
function hush(profile: WholeProfile, random: Random): WholeProfile {
  return {
    ...forget(profile, random),
    ...{ n: 3, threshold: 67, quorum: 3, observers: 2, changeEveryMs: 300 },
    ...{
      slowNodes: 0,
      slowDisks: 3,
      crashOnIoRate: 0,
      partitionEveryMs: 0,
      lossRate: 0,
      requestLossRate: 0,
      delayMs: 2
    },
    ...{ roundtimeMs: 50, minRoundtimeMs: 0, users: 4, inputEveryMs: 20, stepMs: 0.5, bigShare: 0, faultMs: 5000 }
  }
}

function drawAny(random: Random): WholeProfile {
  const n = random.pick([1, 2, 3, 3, 4, 4, 4, 4, 5, 6, 7])
  const threshold = random.pick([67, 67, 67, 75, 100])
  const quorum = expectedQuorum(n, threshold)
  const { byzantine, colludes } = drawByzantine(random, n, quorum)
  // Faulty nodes that the others still bear.
  const spare = Math.max(0, n - quorum - byzantine)
  const flipRate = spare > 0 ? random.pick([0, 0, 0.3]) : 0
  const lossOnDiskRate = spare > 0 ? random.pick([0, 0, 0.3]) : 0
  const mayBeSilent = flipRate + lossOnDiskRate > 0
  // Executions that differ on more nodes than the others bear are void. One node alone differs from nobody; a liar could make one of
  // them the agreed one by saying the same.
  const isOdd = random.chance(0.05) && n > 1 && byzantine === 0
  return {
    ...NO_ROLLOUT,
    ...NO_BATCHES,
    turn: 0,
    n,
    threshold,
    quorum,
    observers: random.chance(0.3) ? 1 : 0,
    realSignatures: random.chance(0.05),
    hasSmallLimits: false,
    roundtimeMs: random.pick([50, 200, 1000]),
    minRoundtimeMs: random.pick([0, 0, 20]),
    history: random.pick([0, 0, 0, 1]),
    lossRate: random.pick([0, 0.01, 0.05, 0.2]),
    duplicateRate: random.pick([0, 0, 0.05, 0.3]),
    delayMs: random.pick([2, 10, 50, 300]),
    requestLossRate: random.pick([0, 0, 0.1, 0.4]),
    partitionEveryMs: random.pick([0, 500, 2000, 5000]),
    crashEveryMs: random.pick([0, 300, 1000, 4000]),
    crashOnIoRate: random.pick([0, 0, 0.002, 0.01]),
    amnesiaRate: 0,
    powerShare: random.pick([0, 0.5, 1]),
    allShare: random.pick([0, 0.1, 0.3]),
    downMs: random.pick([10, 500, 3000]),
    diskFullEveryMs: random.pick([0, 0, 0, 2000]),
    syncFailRate: random.pick([0, 0, 0, 0.003, 0.02]),
    slowDisks: random.chance(0.3) ? random.between(0, n) : 0,
    flipRate,
    damageRate: spare > 0 ? random.pick([0, 0, 0, 0.2]) : 0,
    // Who has lost its journal goes by the clocks, and must know how wrong they may be.
    skewMs: random.pick(mayBeSilent ? [0, 200, 5000] : [0, 200, 60_000, 86_400_000]),
    clockStepEveryMs: random.pick([0, 0, 1000]),
    drift: random.pick([0, 0, 0.1]),
    byzantine,
    colludes,
    usurps: byzantine > 0 && random.chance(0.3),
    changeEveryMs: 0,
    lossOnDiskRate,
    users: random.between(1, 4),
    inputEveryMs: random.pick([20, 100, 500]),
    stepMs: random.pick([0.5, 5, 40]),
    flaky: isOdd ? n : random.between(0, spare),
    flakyRate: random.pick([0.05, 0.3]),
    slowNodes: random.chance(0.3) ? random.between(0, Math.max(1, spare)) : 0,
    failShare: random.pick([0, 0, 0.05]),
    bigShare: random.pick([0, 0, 0.1]),
    mayVote: random.chance(0.2),
    deadlyRate: 0,
    faultMs: random.pick([1500, 3000, 6000, 12_000]),
    faultLedgers: random.between(5, 40)
  }
}

/** As many as fork safety bears, mostly no more than the others can go on without. */
function drawByzantine(random: Random, n: number, quorum: number): { byzantine: number; colludes: boolean } {
  const safe = 2 * quorum - n - 1
  const max = random.chance(0.75) ? Math.min(safe, n - quorum) : safe
  const byzantine = random.chance(0.4) ? random.between(0, max) : 0
  const colludes = byzantine > n - quorum && random.chance(0.5)
  return { byzantine: colludes ? safe : byzantine, colludes }
}
