/**
 * The versions of the protocol between nodes. Nodes of different releases run side by side, so the network agrees on
 * one wire version in its config, and a feature is used only once that version has reached the feature's number here.
 */

import type { ConsensusConfig } from './index.js'

/** The range of wire versions whose rules this release follows, and the version that brought each feature. */
export const WIRE = {
  oldest: 2,
  newest: 9,
  /** A peer must support this version, that of release 0.3, even while an older one is in force. */
  oldestPeer: 6,
  attestations: 3,
  signedInputs: 4,
  programs: 4,
  upgrades: 4,
  unanimity: 5,
  slowValidators: 6,
  largePrograms: 6,
  unanimityAtAllSizes: 6,
  separateOutputs: 6,
  steadyPace: 6,
  ownSigkill: 6,
  pythonVariables: 6,
  recovery: 6,
  events: 6,
  requestBatches: 6,
  retries: 7,
  approvalLists: 7,
  trials: 7,
  secrets: 7,
  guests: 7,
  fullInvitations: 7,
  unforeseenOrder: 7,
  strictAnswers: 7,
  idempotentBatches: 7,
  declaredFrames: 7,
  standIns: 8,
  responseParts: 8,
  dailyRestarts: 8,
  privateEvents: 8,
  patientGroups: 8,
  startByTime: 8,
  idleFailures: 8,
  logicalClock: 8,
  noDefaultBudget: 8,
  /** A program without a `budget` has the default of its library's edition. */
  editionBudget: 9
} as const

/** A network whose validators are all connected raises its version within this many ledgers of its genesis. */
export const YOUNG_LEDGERS = 16

/** Returns the wire version in force: every node understands it, and no node broadcasts anything newer. */
export function wireOf(config: ConsensusConfig): number {
  // Older releases cannot decode these fields, so none of them is in such a network.
  const hasNewFields = config.interface !== undefined || config.signedOnly === true
  return Math.max(config.wireVersion ?? 0, hasNewFields ? WIRE.signedInputs : WIRE.oldest)
}
