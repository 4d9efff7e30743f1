import { randomInt } from 'node:crypto'

/** The tests use lower seeds. Some runs multiply theirs by 4,096, which must fit into 32 bits. */
const [MIN, MAX] = [20_000, 1_000_000]

export const drawSeed = (): number => randomInt(MIN, MAX)

/** The release check runs the tests with their default seed. A new one would let an old, rare bug fail a release. */
export const DEFAULT_SEED = 1

/**
 * The simulators' seeds that have found a bug, in the product or in its checker. The step `NAME-known` replays them.
 * A seed draws another scene once its generator has changed, so each bug needs a test of its own too.
 */
export const KNOWN_SEEDS = {
  core: [9, 11, 49, 193, 342, 451, 10_026, 10_813, 16_846, 552_111, 689_792],
  wholeNodes: [
    1, 13, 160, 646, 669, 699, 1020, 1124, 1191, 1993, 7054, 10_227, 20_774, 21_405, 21_564, 40_588, 63_048, 6_061_288,
    8_000_450
  ]
}
