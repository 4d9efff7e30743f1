import { describe, expect, test } from 'vitest'
import { importBundled } from '../../sim/bundle.ts'

const { huntWhole, loadProgram, simulateWhole, WHOLE_MUTANTS, WHOLE_SEEDS_MAX } =
  await importBundled<typeof import('../../sim/whole/index.ts')>('test/sim/whole/index.ts')

describe('whole nodes with bad requests', { timeout: 600_000 }, () => {
  // The others run with npm run sim mutants.
  test.each(['users hear of an execution that is repeated', 'a restart forgets the report'])(
    'find the fault that %s',
    async (name) => {
      const mutant = WHOLE_MUTANTS.find((each) => each.name === `bad requests: ${name}`)!
      const found = await huntWhole(mutant, WHOLE_SEEDS_MAX)
      expect(found).not.toBeNull()
      const clean = await simulateWhole(await loadProgram(), found!.seed, { override: mutant.override ?? {} })
      expect(clean.violation).toBeNull()
    }
  )
})
