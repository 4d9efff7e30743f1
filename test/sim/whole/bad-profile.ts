import type { WholeProfile } from './profile.ts'
import { rolloutRandom } from './rollout-profile.ts'

/** How many requests of one seed are bad. No seed draws any: only an override asks for them. */
export interface BadProfile {
  /** The share of the requests that hang, crash, are slow or are not deterministic. Above 0, the contract marks its requests. */
  badShare?: number
  /** The kinds that are sent. Without this, all are. */
  badKinds?: readonly BadKind[]
  /** The program's setting `budget`. */
  budgetMs?: number
}

/**
 * `edge` ends just before or just after its budget, and a few `slow` ones use up the time of a ledger. `noisy` leaves
 * another state on each node. `bomb` crashes the program once all requests are over.
 */
export const BAD_KINDS = ['hang', 'fail', 'edge', 'slow', 'noisy', 'bomb'] as const
export type BadKind = (typeof BAD_KINDS)[number]

/** What else changes in a seed with bad requests. A `hotpocket` contract has no marks, and good requests must fit their budget. */
export function drawBadProfile(seed: number, { badShare = 0 }: BadProfile): Partial<WholeProfile> {
  if (badShare === 0) return {}
  const random = rolloutRandom(seed, 'bad profile')
  return { isHotPocket: false, budgetMs: random.pick([150, 150, 300, 2000]), stepMs: random.pick([0.5, 5]) }
}
