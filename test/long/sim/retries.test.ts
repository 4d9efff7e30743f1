import { describe, expect, test } from 'vitest'
import { importBundled } from '../../sim/bundle.ts'
import type { WholeMark } from '../../sim/whole/marks.ts'
import type { WholeProfile } from '../../sim/whole/profile.ts'
import { BAD_BATCHES, LONG_BATCHES, RESTARTING, SLANDERING } from '../../sim/whole/retry-mutants.ts'

const { loadProgram, simulateWhole, WHOLE_SEEDS_MAX } =
  await importBundled<typeof import('../../sim/whole/index.ts')>('test/sim/whole/index.ts')

const RUNS: [string, Partial<WholeProfile>, WholeMark[]][] = [
  [
    'users send signed batches',
    BAD_BATCHES,
    ['request stopped', 'bad input found alone', 'batch answered with receipts']
  ],
  ['batches take too long', LONG_BATCHES, ['requests refused for lack of time']],
  ['a liar blames good requests', SLANDERING, ['request blamed by a liar', 'failed inputs run again']],
  ['nodes restart', RESTARTING, ['void inputs run again', 'power cut']]
]

describe('whole nodes with bad requests', { timeout: 600_000 }, () => {
  test.each(RUNS)('keep every invariant and heal while %s', async (_, override, marks) => {
    const program = await loadProgram()
    const missing = new Set(marks)
    for (let seed = 1; seed <= 2 || missing.size > 0; seed++) {
      expect(seed, `no seed reaches ${[...missing]}`).toBeLessThanOrEqual(WHOLE_SEEDS_MAX)
      const outcome = await simulateWhole(program, seed, { override })
      expect(outcome.violation, `seed ${seed} with ${JSON.stringify(override)}`).toBeNull()
      expect(outcome.healingMs).not.toBeNull()
      for (const mark of outcome.marks) missing.delete(mark)
    }
  })
})
