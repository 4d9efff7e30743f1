import { describe, expect, test } from 'vitest'
import { importBundled } from '../../sim/bundle.ts'

const { CORE, hunt, loadMutant, MUTANTS, simulate } =
  await importBundled<typeof import('../../sim/index.ts')>('test/sim/index.ts')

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
  test('the list of those that invariants stop names only mutants', () => {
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
