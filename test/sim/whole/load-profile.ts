import { expectedQuorum } from '../profile.ts'
import { NO_BATCHES } from './batch-profile.ts'
import { QUIET } from './mutant-profiles.ts'
import type { WholeProfile } from './profile.ts'
import { NO_ROLLOUT, rolloutRandom } from './rollout-profile.ts'

/** Honest requests that take time. No seed draws any: only an override that names a `scene` asks for them. */
export interface Load {
  /**
   * - `burst`: a steady load, and once `burstMs` of work on top of it.
   * - `overload`: twice the capacity for a while, and a light load afterwards.
   * - `halt`: hanging requests share a ledger with honest ones, and the network halts while it isolates them.
   * - `return`: as many validators as may fail are away for a while, and return under a steady load.
   */
  scene: 'burst' | 'overload' | 'halt' | 'return'
  /** Where the users send: to all validators, to the first one, or to an observer. */
  entrance: 'validators' | 'validator' | 'observer'
  /** The mean time of a request. */
  requestMs: number
  /** Each request takes this fraction more or less than the mean, with equal chances. */
  spread: number
  /** The steady load, as a fraction of the capacity. */
  utilization: number
  burstMs: number
  haltMs: number
  /** Another validator fails this long after the returning ones have their first missed ledgers, so the quorum needs them. */
  failsAfterMs?: number
  /** The requests take so many keys in turn, and each key has an address of its own. */
  keys: number
}

export interface LoadProfile {
  /** What an override leaves out is drawn. */
  load?: Pick<Load, 'scene'> & Partial<Load>
}

/** Every scene is over by then. */
export const LOAD_MAX_MS = 900_000

/** The contract marks its requests, and the nodes run failed ledgers again. */
export const isMarked = ({ badShare, load }: WholeProfile): boolean => Boolean(badShare) || load !== undefined

export function drawLoad(seed: number, load: NonNullable<LoadProfile['load']>): Load {
  const random = rolloutRandom(seed, 'load profile')
  const isHalt = load.scene === 'halt'
  return {
    entrance: random.pick(['validators', 'validators', 'validator', 'observer'] as const),
    // In a halt the requests are quick, so that one proposal takes the hanging ones together with many others.
    requestMs: random.pick(isHalt ? [5, 20] : [50, 200, 200, 500]),
    utilization: isHalt ? 0.005 : random.pick([0.5, 0.75, 0.9]),
    burstMs: random.pick([8000, 12_000]),
    haltMs: random.between(70_000, 150_000),
    keys: random.pick([64, 4096]),
    // An overload of mixed times drains too slowly for the goal: see the limits in protocols/retries.md.
    spread: load.scene === 'overload' ? 0 : random.pick([0, 0, 0.9]),
    ...(load.scene === 'return' && { entrance: 'validator', spread: 0, utilization: random.pick([0.5, 0.95, 1.5]) }),
    ...load
  }
}

/** What else changes in a seed with load: it has no other faults and no other inputs, and lasts until its scene ends. */
export function drawLoadProfile(seed: number, override: Partial<WholeProfile>): Partial<WholeProfile> {
  if (override.load === undefined) return {}
  const random = rolloutRandom(seed, 'load network')
  const n = override.n ?? random.pick([4, 7])
  return {
    ...QUIET,
    ...NO_ROLLOUT,
    ...NO_BATCHES,
    n,
    quorum: expectedQuorum(n, 67),
    observers: drawLoad(seed, override.load).entrance === 'observer' ? 1 : 0,
    delayMs: random.pick([2, 10]),
    roundtimeMs: 1000,
    budgetMs: 2000,
    requestLossRate: 0,
    clockStepEveryMs: 0,
    drift: 0,
    history: 0,
    realSignatures: false,
    isHotPocket: false,
    users: 1,
    inputEveryMs: 0,
    faultMs: LOAD_MAX_MS,
    faultLedgers: 100_000
  }
}
