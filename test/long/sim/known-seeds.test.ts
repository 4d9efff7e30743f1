/**
 * The simulators' seeds that have found a bug, in the product or in its checker.
 * A seed draws another scene once its generator has changed, so each bug needs a test of its own too.
 */
import { expect, test } from 'vitest'
import { importBundled } from '../../sim/bundle.ts'

const OF_CORE = [9, 11, 49, 193, 342, 451, 10_026, 10_813, 16_846, 552_111, 689_792]
const OF_WHOLE_NODES = [
  1, 13, 160, 646, 669, 699, 1020, 1124, 1191, 1993, 7054, 10_227, 20_774, 21_405, 21_564, 40_588, 63_048, 6_061_288,
  8_000_450
]
const SLOW = { timeout: 600_000 }

const { CORE, simulate } = await importBundled<typeof import('../../sim/index.ts')>('test/sim/index.ts')
const { loadProgram, simulateWhole } =
  await importBundled<typeof import('../../sim/whole/index.ts')>('test/sim/whole/index.ts')

test.each(OF_CORE)('the core keeps every invariant with seed %i', SLOW, (seed) => {
  expect(simulate(CORE, seed).violation, `replay: npm run sim -- --seed ${seed} --count 1 --trace`).toBeNull()
})

test.each(OF_WHOLE_NODES)('whole nodes keep every invariant with seed %i', SLOW, async (seed) => {
  const { violation } = await simulateWhole(await loadProgram(), seed)
  expect(violation, `replay: npm run sim -- --whole --seed ${seed} --count 1 --trace`).toBeNull()
})
