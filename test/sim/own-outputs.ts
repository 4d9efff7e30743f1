import type { ConsensusConfig } from '../../src/base/model/index.ts'
import { Random } from './random.ts'

/** Kept apart from the code under test on purpose: it is what that is checked against. */
export function mayDropOutputs(config: ConsensusConfig): boolean {
  return config.interface === 'hotpocket' && (config.wireVersion ?? 0) >= 6
}

/** Returns a generator that follows from a number of the run, and leaves the run's own generator alone. */
export function deriveRandom(from: number, purpose: number): Random {
  return new Random((from >>> 0) + (2 ** 16 + purpose) * 2 ** 32)
}

/**
 * Decides whether a node answers a ledger in its own words. In half of the affected ledgers all nodes do, and in the
 * others a third of them, who may then be outvoted. The same arguments always give the same answer.
 *
 * @param ledger a number that stands for the ledger
 * @param rate the share of the ledgers that are affected
 */
export function answersOwnWay(ledger: number, node: number, rate: number): boolean {
  const random = deriveRandom(ledger, 1)
  return random.chance(rate) && (random.chance(0.5) || deriveRandom(ledger, 2 + node).chance(1 / 3))
}
