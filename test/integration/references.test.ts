import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { makeReferences } from '../../scripts/reference/index.ts'

it.each(Object.entries(makeReferences()))('docs/reference/%s says what the source says', (name, text) => {
  const page = readFileSync(new URL(`../../docs/reference/${name}.md`, import.meta.url), 'utf8')
  expect(page, 'run `npm run build && npm run generate:docs`').toBe(text)
})
