import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { buildOtherVersion, OTHER_VERSIONS } from '../../chaos/other-version.ts'

// The fixed piece of chaos has no such fault, so nothing else notices when a change no longer finds its text.
it.each(OTHER_VERSIONS)('can be built from this program: $name', (version) => {
  const dir = mkdtempSync(join(tmpdir(), 'hp-other-version-'))
  onTestFinished(() => rmSync(dir, { recursive: true }))
  expect(existsSync(buildOtherVersion(dir, version))).toBe(true)
})
