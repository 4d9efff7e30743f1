import { describe, expect, test } from 'vitest'
import { importBundled } from '../bundle.ts'

const { BROKEN, explore, rulesFor } = await importBundled<typeof import('./index.ts')>('test/sim/model/index.ts')

const LEDGERS = 3

describe('the model of the voting rules', () => {
  test.each([
    [4, 1],
    [5, 2],
    [6, 3],
    [7, 2],
    [8, 3]
  ])('has no fork among %i validators, %i of them Byzantine', (n, byzantine) => {
    const rules = rulesFor(n)
    expect(rules.byzantine).toBe(byzantine)
    expect(explore(rules, LEDGERS).fork).toBeNull()
  })

  test.each(Object.entries(BROKEN))('finds the fork with %s', (_, breakRules) => {
    const sound = rulesFor(5)
    const { fork } = explore({ ...sound, ...breakRules(sound) }, LEDGERS)
    expect(new Set(fork?.filter((line) => line.endsWith('can close'))).size).toBeGreaterThan(1)
  })
})
