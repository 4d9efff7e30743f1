import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))

it('the linter refuses mkdtemp in the sources, and an assertion of a test that is not awaited', () => {
  const dir = mkdtempSync(join(tmpdir(), 'hp-lint-'))
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }))
  for (const path of ['biome.json', 'scripts/lint']) cpSync(join(ROOT, path), join(dir, path), { recursive: true })
  mkdirSync(join(dir, 'src/network'), { recursive: true })
  for (const file of ['package.json', 'lib/fast-check.d.ts'])
    cpSync(join(ROOT, 'node_modules/fast-check', file), join(dir, 'node_modules/fast-check', file))
  writeFileSync(join(dir, 'package.json'), '{ "type": "module", "devDependencies": { "fast-check": "*" } }')
  const property = "import * as fc from 'fast-check'\n\nfc.assert(fc.property(fc.nat(), () => false))\n"
  writeFileSync(join(dir, 'a.test.ts'), property)
  writeFileSync(join(dir, 'src/network/b.ts'), 'export const dir = fs.mkdtempSync(tmpdir())\n')

  const biome = join(ROOT, 'node_modules/.bin/biome')
  const { status, stderr } = spawnSync(biome, ['lint', '--vcs-enabled=false', '.'], { cwd: dir, encoding: 'utf8' })
  expect(stderr).toMatch(/a\.test\.ts.*noFloatingPromises/)
  expect(stderr).toContain('makeUniqueDir')
  expect(status).toBe(1)
})
