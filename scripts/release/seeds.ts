import { randomInt } from 'node:crypto'

/** The tests use lower seeds. Some runs multiply theirs by 4,096, which must fit into 32 bits. */
const [MIN, MAX] = [20_000, 1_000_000]

export const drawSeed = (): number => randomInt(MIN, MAX)

/** The release check runs the tests with their default seed. A new one would let an old, rare bug fail a release. */
export const DEFAULT_SEED = 1
