/**
 * The simulated environments, or worlds, in which `hp-p2p check` runs a contract. A deterministic contract gives the
 * same result in all of them. `VARIATIONS` has one change for each known cause of non-determinism.
 */
import type { Cause } from '../../../storage/compare/index.ts'

/** Everything around a contract that may differ between two nodes. */
export const FIRST_WORLD = {
  /** Decides all random bytes that the kernel hands out. */
  seed: 0,
  /** How far the wall clock is from the ledger's time. */
  clockOffsetMs: 137,
  /** The wall clock stands still for this long in each execution, so that a run can be repeated exactly. */
  frozenMs: 0,
  movesAddresses: false,
  /** Process ids that are used up before the contract starts. */
  sparePids: 0,
  /** The number in the host name. */
  host: 1,
  /** Chooses one of two sets of inode numbers and times for new files. */
  fileVariant: 0 as 0 | 1,
  reversesEntries: false,
  shiftsDescriptors: false,
  /** Null leaves the node's usual environment. */
  locale: null as string | null,
  timeZone: null as string | null,
  // Go has a random generator for each thread, and rarely changes threads on one processor.
  processors: 1,
  /** The name of the node directory. */
  folder: 'one',
  /** Which validator runs the contract. */
  node: 0 as 0 | 1,
  /** A node that has copied its state from peers lacks the files that the contract left beside it. */
  losesPrivateFiles: false,
  /** A resident program restarts for each ledger. */
  isCold: false
}

export type World = typeof FIRST_WORLD

/** Nearly every field of a date differs across this span, from the year to the millisecond. */
const CLOCK_SKEW_MS = Date.UTC(1971, 1, 5, 7, 23, 41, 519)
/** Several seeds are tried, since a small map may keep its order by chance. */
export const SEEDS = 4

/**
 * The change that exposes each cause. Earlier causes take precedence, because runtimes mix the clock, addresses and
 * process ids into their random seeds.
 */
export const VARIATIONS: [Cause, Partial<World>][] = [
  ...Array.from({ length: SEEDS }, (_, index): [Cause, Partial<World>] => ['random', { seed: index + 1 }]),
  ['clock', { clockOffsetMs: -CLOCK_SKEW_MS }],
  ['address', { movesAddresses: true }],
  ['pid', { sparePids: 17 }],
  ['host-name', { host: 2 }],
  ['file-metadata', { fileVariant: 1 }],
  ['directory-order', { reversesEntries: true }],
  ['descriptors', { shiftsDescriptors: true }],
  ['locale', { locale: 'sv_SE.UTF-8' }],
  ['time-zone', { timeZone: 'Asia/Kathmandu' }],
  ['processors', { processors: 3 }],
  ['path', { folder: 'two' }],
  ['node-key', { node: 1 }],
  ['private-files', { losesPrivateFiles: true }],
  ['memory', { isCold: true }]
]

/** This world differs from the first in everything. */
export const SECOND_WORLD: World = Object.assign(
  {},
  FIRST_WORLD,
  ...VARIATIONS.toReversed().map(([, change]) => change)
)
