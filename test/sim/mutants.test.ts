import { transform } from 'esbuild'
import { describe, expect, test } from 'vitest'
import { importBundled } from './bundle.js'
import { applyReplacements } from './replacements.js'
import { UNIT_MUTANTS } from './unit-mutants.js'
import { WHOLE_MUTANTS } from './whole/whole-mutants.js'

const { CORE, hunt, loadMutant, MUTANTS, simulate } =
  await importBundled<typeof import('./index.js')>('test/sim/index.ts')

/** The core's invariants stop these mutants before the simulator's checks see any harm. */
const STOPPED_BY_INVARIANTS = [
  'lock rule removed',
  'lock forgotten at restart',
  'vote of a non-member counted',
  'one validator counted twice',
  'journaled votes ignored at restart',
  'journaled proposal ignored at restart',
  'precommit without content',
  'precommit on any prevotes',
  'closed by precommits of several rounds',
  'prevotes of a candidate not counted',
  'a lock keeps the round of the lock before',
  'quorum of the first UNL kept',
  'closed by prevotes',
  'proposal with another result than the attested one',
  'prevote without a pledge',
  'pledge not written down',
  'pledge released by dissenters who may all lie',
  'closed by the prevotes of all but one',
  'closed by prevotes that were no pledges',
  'second lock of a ledger not written down'
]

describe('mutants are found', () => {
  test('what they replace is there once', () => {
    for (const { replacements } of MUTANTS) expect(() => applyReplacements('src/consensus', replacements)).not.toThrow()
    expect(MUTANTS.map(({ name }) => name)).toEqual(expect.arrayContaining(STOPPED_BY_INVARIANTS))
  })

  test.each(MUTANTS)('$name', { timeout: 600_000 }, async (mutant) => {
    const core = await loadMutant(mutant)
    const found = hunt(core, mutant, mutant.firstSeed, mutant.seedsMax)
    expect(found?.violation?.kind, `no ${mutant.expected.join(' or ')} found`).toBeDefined()
    expect(simulate(CORE, found!.seed).violation).toBeNull()
    if (!STOPPED_BY_INVARIANTS.includes(mutant.name)) return
    const guarded = await loadMutant(mutant, { hasInvariants: true })
    const { violation } = simulate(guarded, found!.seed, { healing: mutant.expected.includes('no-progress') })
    expect(violation?.kind).toBe('invariant')
  })
})

/** All of them are run by `npm run mutants`; here it is seen at once when the source has moved on. */
describe('mutants that take longer', () => {
  test.each([...UNIT_MUTANTS, ...WHOLE_MUTANTS])(
    '$name: what it replaces is there once, and the result compiles',
    async ({ replacements }) => {
      const sources = [...applyReplacements('src', replacements)].filter(([path]) => /\.c?ts$/.test(path))
      for (const [, text] of sources) await expect(transform(text, { loader: 'ts' })).resolves.toBeDefined()
    }
  )
})
