/** How much of the chain a node keeps. Each operator chooses that alone, with `history` in hp.cfg. */
import type { Hash } from './ids.ts'

/** A number with a unit from seconds to years, such as `30d` or `6 months`. */
export type Duration = `${number}${string}`

/** All ledgers, those of the last so much time, or a number of the newest. */
export type History = 'full' | Duration | number

/** What a verification of the stored chain has found. */
export interface VerifyResult {
  ok: boolean
  /** Ledgers that were found sound. */
  checked: number
  /** The oldest ledger that was asked for and is kept. */
  firstSeq: number
  /** Verified ledgers that changed the config, including pruned ledgers. */
  milestones: number
  /** The recoveries among them; absent if there are none. */
  recoveries?: { seq: number; hash: Hash }[]
  /** The sound ledgers before gaps, which the other fields do not count; absent if there are none. */
  earlier?: { first: number; last: number }[]
  /** `count` ledgers in this range lack their answers and events; absent if none does. */
  incomplete?: { first: number; last: number; count: number }
  /** The node has yet to fetch the ledgers before this one. */
  awaitedBefore?: number
  /** The first ledger at fault and what is wrong with it. */
  problem: { seq: number; what: string } | null
}
