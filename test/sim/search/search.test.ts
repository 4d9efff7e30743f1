import { describe, expect, test } from 'vitest'
import { WIRE } from '../../../src/base/model/wire.ts'
import { IS_LONG } from '../../helpers/long.ts'
import { importBundled } from '../bundle.ts'
import { applyReplacements } from '../replacements.ts'
import type { Search } from './search.ts'

const { CORE, huntBySearch, loadMutant, SEARCH_MUTANTS, search, tell, tryStandoffs } =
  await importBundled<typeof import('./index.ts')>('test/sim/search/index.ts')

const mutantNamed = (part: string) => SEARCH_MUTANTS.find(({ name }) => name.includes(part))!

describe('the searching attacker', { timeout: 600_000 }, () => {
  test.each(SEARCH_MUTANTS)('$name: what it replaces is there once', ({ replacements }) => {
    expect(() => applyReplacements('src/consensus', replacements)).not.toThrow()
  })

  if (IS_LONG)
    test('halts the rules of release 0.2, and not the present ones', async () => {
      const mutant = mutantNamed('release 0.2')
      const found = huntBySearch(await loadMutant(mutant), mutant)
      expect(found?.end).toBe('endless rounds')
      expect(search(CORE, found!).result.end).toBe('closed')
    })

  test.each([4, 5, 7].flatMap((n) => [5, 6, WIRE.newest].map((wire) => ({ n, wire }))))(
    'cannot halt $n validators at wire version $wire',
    ({ n, wire }) => {
      expect(search(CORE, { goal: 'halt', n, wire, seed: n + wire, games: 150 }).result.end).toBe('closed')
    }
  )

  test.each(['slow', 'exclude'] as const)('cannot halt a run of ledgers with the goal %s', (goal) => {
    const { result, setting } = search(CORE, { goal, n: 4, wire: 6, seed: 1, games: 30 })
    expect(result.end).toBe('closed')
    expect(result.closes).toHaveLength(setting.ledgers)
  })

  test('notices a vote that the model forbids', async () => {
    const code = await loadMutant({
      replacements: [{ file: 'decision.ts', from: 'free || unlocked ? hash : null', to: 'hash' }]
    })
    // An honest coordinator that hears in time names the locked ledger anyway.
    const override = { byzantine: [0], timelyFrom: 3 }
    expect(search(code, { goal: 'halt', n: 4, wire: 6, seed: 1, games: 2000, override }).result.end).toBe(
      'forbidden vote'
    )
  })

  test('tells the same story for the same seed', () => {
    const request: Search = { goal: 'halt', n: 4, wire: 6, seed: 3, games: 30 }
    const story = tell(CORE, 'halt', search(CORE, request))
    expect(story).toContainEqual(expect.stringMatching(/H\d closes L\d/))
    expect(tell(CORE, 'halt', search(CORE, request))).toEqual(story)
  })
})

describe('standoffs', { timeout: 600_000 }, () => {
  const PLEDGES = { wire: 6, threshold: 67, hasLocks: false, places: 1 }

  test.each(IS_LONG ? [4, 5, 6, 7, 8] : [4, 5, 6, 7])(
    'every combination of pledges among %i validators closes',
    (n) => {
      const { combinations, stuck } = tryStandoffs(CORE, { ...PLEDGES, n })
      expect(combinations).toBeGreaterThan(2 ** (n - 1))
      expect(stuck).toEqual([])
    }
  )

  test('every combination of pledges and locks among 4 validators closes', () => {
    expect(tryStandoffs(CORE, { ...PLEDGES, n: 4, hasLocks: true }).stuck).toEqual([])
  })

  test('two pairs of five validators wait for each other unless the equivocator counts', async () => {
    const { stuck } = tryStandoffs(await loadMutant(mutantNamed('equivocator')), { ...PLEDGES, n: 5 })
    expect(stuck).toContain('faulty from place 0: pledged to L0, pledged to L0, pledged to L1, pledged to L1')
  })
})
