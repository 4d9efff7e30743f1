import { expect, it } from 'vitest'
import { importBundled } from '../sim/bundle.ts'

/** test/sim runs the seeds from 1, and many more of them. */
const FIRST_SEED = 5001
const seeds = (count: number): number[] => Array.from({ length: count }, (_, index) => FIRST_SEED + index)

it('the simulated core keeps every invariant', { timeout: 120_000 }, async () => {
  const { CORE, simulate } = await importBundled<typeof import('../sim/index.ts')>('test/sim/index.ts')
  let ledgers = 0
  for (const seed of seeds(10)) {
    const outcome = simulate(CORE, seed)
    expect(outcome.violation, `replay: npm run sim -- --seed ${seed} --count 1 --trace`).toBeNull()
    ledgers += outcome.ledgers
  }
  expect(ledgers).toBeGreaterThan(10 * 4)
})

it('simulated whole nodes keep every invariant and heal', { timeout: 120_000 }, async () => {
  const { loadProgram, simulateWhole } =
    await importBundled<typeof import('../sim/whole/index.ts')>('test/sim/whole/index.ts')
  const program = await loadProgram()
  for (const seed of seeds(1)) {
    const { violation, ledgers, healingMs } = await simulateWhole(program, seed)
    expect(violation, `replay: npm run sim -- --whole --seed ${seed} --count 1 --trace`).toBeNull()
    expect(ledgers).toBeGreaterThanOrEqual(4)
    expect(healingMs).not.toBeNull()
  }
})
