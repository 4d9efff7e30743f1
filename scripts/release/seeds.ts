import { randomInt } from 'node:crypto'

/** The tests use lower seeds. Some runs multiply theirs by 4,096, which must fit into 32 bits. */
const [MIN, MAX] = [20_000, 1_000_000]

export const drawSeed = (): number => randomInt(MIN, MAX)

/** The release check runs the tests with their default seed. A new one would let an old, rare bug fail a release. */
export const DEFAULT_SEED = 1

interface KnownSeeds {
  seeds: number[]
  /** The script's options for one seed. They stay as they are when the search gets others. */
  options: string
  minutes: number
}

const HISTORY = '--minutes 0 --operations backup,deploy,restore,webhooks --variants'

/**
 * The seeds that have found a bug, in the product or in its checker, by step. The step `NAME-known` replays them.
 * A seed draws another scene once its generator has changed, so each bug needs a test of its own too.
 */
export const KNOWN_SEEDS: Record<string, KnownSeeds> = {
  'histories-python-db': { seeds: [98_375_318], options: `${HISTORY} python-db`, minutes: 14 },
  'histories-web-server': { seeds: [80_295_759], options: `${HISTORY} web-server`, minutes: 5 },
  'whole-nodes': {
    seeds: [
      1, 13, 160, 646, 669, 699, 1020, 1124, 1191, 1993, 7054, 10_227, 20_774, 21_405, 21_564, 40_588, 63_048,
      6_061_288, 8_000_450
    ],
    options: '--whole --count 1',
    minutes: 5
  },
  fuzz: { seeds: [398_260], options: '--no-coverage --target consensus-journal --seconds 600', minutes: 2 },
  'fuzz-ports': { seeds: [906_062], options: '--minutes 0', minutes: 5 },
  chaos: { seeds: [3, 7, 3001, 621_455], options: '--count 1 --seconds 45', minutes: 6 },
  topologies: { seeds: [10, 22], options: '--seeds 1', minutes: 6 },
  'drawn-servers': { seeds: [884_702], options: '--seeds 1', minutes: 2 },
  core: {
    seeds: [9, 11, 49, 193, 342, 451, 10_026, 10_813, 16_846, 552_111, 689_792],
    options: '--count 1',
    minutes: 2
  }
}
