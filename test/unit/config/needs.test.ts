import { expect, it } from 'vitest'
import { DEFAULT_GRANTS, formatNeeds } from '../../../src/config/index.ts'

it('the advice for a missing path keeps the paths that are granted', () => {
  const grants = { ...DEFAULT_GRANTS, sandboxpaths: ['/opt/old'] }
  expect(formatNeeds(['contractfiles=2048', 'sandboxpaths=/opt/new'], grants)).toBe(
    '"contractfiles": 2048, "sandboxpaths": ["/opt/old","/opt/new"]'
  )
})
