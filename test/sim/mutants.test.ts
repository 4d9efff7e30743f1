import { transform } from 'esbuild'
import { describe, expect, test } from 'vitest'
import { importBundled } from './bundle.ts'
import { applyReplacements } from './replacements.ts'
import { UNIT_MUTANTS } from './unit-mutants.ts'
import { WHOLE_MUTANTS } from './whole/whole-mutants.ts'

const { MUTANTS } = await importBundled<typeof import('./index.ts')>('test/sim/index.ts')

describe('mutants of the core', () => {
  test('what they replace is there once', () => {
    for (const { replacements } of MUTANTS) expect(() => applyReplacements('src/consensus', replacements)).not.toThrow()
  })
})

/** All of them are run by `npm run sim mutants`; here it is seen at once when the source has moved on. */
describe('mutants that take longer', () => {
  test.each([...UNIT_MUTANTS, ...WHOLE_MUTANTS])(
    '$name: what it replaces is there once, and the result compiles',
    async ({ replacements }) => {
      const sources = [...applyReplacements('src', replacements)].filter(([path]) => /\.c?ts$/.test(path))
      for (const [, text] of sources) await expect(transform(text, { loader: 'ts' })).resolves.toBeDefined()
    }
  )
})
