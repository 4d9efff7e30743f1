import { describe, expect, test } from 'vitest'
import { importBundled } from '../../sim/bundle.ts'

const { huntWhole, WHOLE_MUTANTS } =
  await importBundled<typeof import('../../sim/whole/index.ts')>('test/sim/whole/index.ts')

const mutantOf = (start: string) => WHOLE_MUTANTS.find(({ name }) => name.startsWith(`load: ${start}`))!
const COLLAPSE = mutantOf('ledgers take all that waits')
const IMPATIENCE = mutantOf('a halt uses up the deadline')
const NO_THROTTLE = mutantOf('nobody throttles')
const DEAFNESS = mutantOf('a validator that returns postpones')
const GUESS = mutantOf('the lag is guessed')

describe('whole nodes under honest load', { timeout: 600_000 }, () => {
  // The others run with npm run sim mutants.
  test.each([COLLAPSE, IMPATIENCE, NO_THROTTLE, DEAFNESS, GUESS])('find the fault $name', async (mutant) => {
    expect(await huntWhole(mutant, 3)).not.toBeNull()
  })
})
