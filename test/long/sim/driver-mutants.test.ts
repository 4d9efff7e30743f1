import { describe, expect, test } from 'vitest'
import { importBundled } from '../../sim/bundle.ts'
import type { WholeMutant } from '../../sim/whole/mutant-profiles.ts'

const { huntWhole, loadProgram, simulateWhole, WHOLE_MUTANTS, WHOLE_SEEDS_MAX } =
  await importBundled<typeof import('../../sim/whole/index.ts')>('test/sim/whole/index.ts')

const program = await loadProgram()

describe('whole nodes on simulated machines', () => {
  // The others take longer: npm run sim mutants.
  test('a driver that goes on before a closed ledger is on disk is found', { timeout: 600_000 }, async () => {
    const mutant = WHOLE_MUTANTS.find(({ name }) => name.startsWith('driver goes on')) as WholeMutant
    const found = await huntWhole(mutant, WHOLE_SEEDS_MAX)
    expect(found?.violation?.kind).toBe('not-durable')
    expect((await simulateWhole(program, found!.seed, { override: mutant.override ?? {} })).violation).toBeNull()
  })
})
