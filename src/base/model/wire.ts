/**
 * The versions of the protocol between nodes. Nodes of different releases run side by side, so the network agrees on
 * one wire version in its config, and a feature is used only once that version has reached the feature's number here.
 */

import type { ConsensusConfig } from './index.ts'

/**
 * Rules of history decide what a ledger holds and how it runs. Stored ledgers must replay by the rules of their time,
 * so these stay for ever. protocols/old-ledgers.md describes them.
 */
const RULES_OF_HISTORY = {
  /** Validators announce their results without waiting for the next ledger. */
  attestations: 3,
  /** Ledgers may hold inputs that their users have signed. */
  signedInputs: 4,
  /** The config may name a deployed program. */
  programs: 4,
  /** The config names the wire version, and approvals raise it. */
  upgrades: 4,
  /** A ledger may close on unanimous votes, without a second vote. */
  unanimity: 5,
  /** Unanimous closing applies at more numbers of validators than 3f + 1. */
  unanimityAtAllSizes: 6,
  /** A proposal may name the validators that are slow. */
  slowValidators: 6,
  /** A manifest may have links, settings and more files. */
  largePrograms: 6,
  /** A result keeps its state although the validators' outputs differ. */
  separateOutputs: 6,
  /** `minroundtime` follows a `roundtime` that patch.cfg changes. */
  steadyPace: 6,
  /** A HotPocket contract may end itself with SIGKILL. */
  ownSigkill: 6,
  /** Python gets the variables that make its runs repeatable. */
  pythonVariables: 6,
  /** A ledger may replace the validators without a quorum. */
  recovery: 6,
  /** A result may hold events. */
  events: 6,
  /** Ledgers may hold batches of signed requests. */
  requestBatches: 6,
  /** Requests have budgets, and those of a failed execution run again. */
  retries: 7,
  /** A proposal carries other validators' signed approvals. */
  approvalLists: 7,
  /** A deploy is undone if its first execution fails. */
  trials: 7,
  /** Proposals have a salt, from which the ledger's secret follows. */
  secrets: 7,
  /** The order of users depends on the proposals. */
  unforeseenOrder: 7,
  /** The config may hold `strictAnswers`. */
  strictAnswers: 7,
  /** A batch may stand for an `Idempotency-Key`. */
  idempotentBatches: 7,
  /** A manifest may hold the setting `frames`. */
  declaredFrames: 7,
  /** An adapted web server restarts once a day. */
  dailyRestarts: 8,
  /** An event may name the users who get it. */
  privateEvents: 8,
  /** A group of retried requests has a longer deadline. */
  patientGroups: 8,
  /** A contract is told that an idle ledger before this one has failed. */
  idleFailures: 8,
  /** Adapted programs get the second revision of the agreed world. */
  logicalClock: 8,
  /** A program without a `budget` has none. */
  noDefaultBudget: 8,
  /** A program without a `budget` has the default of its edition, the release that it was written for. */
  editionBudget: 9,
  /** Adapted programs get the third revision of the agreed world, if their adapter asks for it. */
  steadyClocks: 9,
  /** The same for the fourth revision, in which a web server's files keep their times. */
  fileTimes: 10,
  /** Every output list has a salt, and not only one with signed requests or private events. */
  saltedOutputs: 11,
  /** The http adapter answers a request that has had no effect with an error. */
  httpRefusals: 11,
  /** The http adapter's sandbox has remote addresses from which to call the server. */
  remoteAddresses: 11,
  /** An adapted server stays from ledger to ledger, and an execution may be undone for a rehearsal of its stop. */
  stayingServers: 11,
  /** The node undoes the files that a refused request has written without its library. */
  refusedWrites: 11,
  /** The config may hold `patchSalt`. */
  hiddenPatch: 11
} as const

/** The range of wire versions whose rules this release follows, and the version that brought each feature. */
export const WIRE = {
  oldest: 2,
  newest: 11,
  /** Every peer supports this version. A network below it moves to it at once, and serves its users only then. */
  oldestPeer: 10,
  /** An adapted server gets a hash of a UUID in `Idempotency-Key`. It must get the same key through every node. */
  hashedKeys: 11,
  /** Validators sign that a subscription's topic is not public. They must all sign the same bytes. */
  unlistedTopics: 11,
  ...RULES_OF_HISTORY
} as const

/** A network whose validators are all connected raises its version within this many ledgers of its genesis. */
export const YOUNG_LEDGERS = 16

/** Returns the wire version in force: every node understands it, and no node broadcasts anything newer. */
export function wireOf(config: Pick<ConsensusConfig, 'interface' | 'signedOnly' | 'wireVersion'>): number {
  // Older releases cannot decode these fields, so none of them is in such a network.
  const hasNewFields = config.interface !== undefined || config.signedOnly === true
  return Math.max(config.wireVersion ?? 0, hasNewFields ? WIRE.signedInputs : WIRE.oldest)
}

/** True while a network closes its last ledgers by an older release's rules. They take no signed request and no deploy. */
export const isBeingUpgraded = (config: ConsensusConfig): boolean => wireOf(config) < WIRE.oldestPeer

export const BEING_UPGRADED = `the network is moving to wire version ${WIRE.oldestPeer}, which needs a quorum of upgraded validators: try again`
