import { rolloutRandom } from './rollout-profile.ts'

/** How the users of one seed send batches of signed requests. */
export interface BatchProfile {
  /** A new batch is signed about this often; 0 for never. */
  batchEveryMs: number
  /** Probability that the first node loses records of taken batches, for each 100 ms that it is down. */
  takenLossRate: number
  /** Users send sole batches, and a rival with the same claim to another node. */
  hasRivals?: boolean
  /** The most requests in one batch; 3 unless given. */
  batchRequests?: number
}

export const NO_BATCHES: BatchProfile = { batchEveryMs: 0, takenLossRate: 0 }

export function drawBatches(seed: number): BatchProfile {
  const random = rolloutRandom(seed, 'batch profile')
  if (!random.chance(0.3)) return NO_BATCHES
  return { batchEveryMs: random.pick([200, 1000]), takenLossRate: random.pick([0, 0.5]) }
}
