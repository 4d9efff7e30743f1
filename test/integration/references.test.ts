import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { makeReferences } from '../../scripts/reference/index.ts'

it.each(Object.entries(makeReferences()))('%s says what the source says', (path, text) => {
  const page = readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')
  expect(page, 'run `npm run build && npm run generate:docs`').toBe(text)
})
