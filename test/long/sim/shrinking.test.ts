import { describe, expect, test } from 'vitest'
import { importBundled } from '../../sim/bundle.ts'
import type { WholeMutant } from '../../sim/whole/mutant-profiles.ts'

const { huntWhole, loadProgram, shrinkWhole, simulateWhole, WHOLE_MUTANTS, WHOLE_SEEDS_MAX } =
  await importBundled<typeof import('../../sim/whole/index.ts')>('test/sim/whole/index.ts')

describe('whole nodes on simulated machines', () => {
  test('a failing run is cut down to one that fails in the same way with less', { timeout: 600_000 }, async () => {
    const mutant = WHOLE_MUTANTS.find(({ name }) => name === 'inputs in a ledger wait on') as WholeMutant
    const faulty = await loadProgram(mutant.replacements)
    const seed = (await huntWhole(mutant, WHOLE_SEEDS_MAX))!.seed
    const shrunk = await shrinkWhole(faulty, seed, { faultLedgers: 8 }, () => {})
    expect(shrunk?.outcome.violation?.kind).toBe('input-twice')
    // An input is all that it takes.
    expect(shrunk?.outcome.profile).toMatchObject({ n: 1, byzantine: 0, partitionEveryMs: 0, lossRate: 0, users: 1 })
    expect((await simulateWhole(faulty, seed, { override: shrunk!.override })).traceHash).toBe(
      shrunk?.outcome.traceHash
    )
  })
})
