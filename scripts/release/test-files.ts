/** Divides the long tier among the steps of the list, so that one failure repeats a part of it and not a whole hour. */
import { readdirSync, readFileSync } from 'node:fs'
import { posix } from 'node:path'
import { tierOf } from '../../test/helpers/tiers.js'

const ROOT = new URL('../../', import.meta.url)
export const TEST_FILES = readdirSync(new URL('test', ROOT), { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.test.ts'))
  .map((file) => `test/${file}`)
  .sort()
const LONG_FILES = TEST_FILES.filter((file) => tierOf(file) === 'long')

const named = (...names: string[]): string[] => names.map((name) => `test/long/${name}.test.ts`)

/** These are slow, and two of them at once would starve each other's networks. So each part runs one file at a time. */
export const SERIAL_PARTS = {
  load: named('engine/absence', 'adapters/change-nodejs', 'guides/procedures', 'releases/rolling-update-load'),
  libraries: named('releases/old-library-tests'),
  releases: named('releases/all-releases', 'releases/old-client-tests', 'releases/old-clients'),
  containers: named('containers/containers'),
  webGuide: named('guides/web-deployment'),
  alone: LONG_FILES.filter((file) => file.startsWith('test/long/alone/'))
}

/** Deals out all other files of the long tier, so that a new file cannot be forgotten. */
export function dealOtherFiles(parts: number): string[][] {
  const taken = new Set(Object.values(SERIAL_PARTS).flat())
  const others = LONG_FILES.filter((file) => !taken.has(file))
  return Array.from({ length: parts }, (_, part) => others.filter((_, index) => index % parts === part))
}

/** A long test may import files of CI, to run them with more seeds. */
export function withImported(file: string): string[] {
  const imports = readFileSync(new URL(file, ROOT), 'utf8').matchAll(/'(\.[^']*\.test)\.js'/g)
  return [file, ...[...imports].flatMap(([, path]) => withImported(posix.join(file, '..', `${path}.ts`)))]
}

/** Pathspecs of what a run of these test files depends on: every helper and fixture, but no other test file. */
export function sourcesOfTests(files: readonly string[]): string[] {
  const used = new Set(files.flatMap(withImported))
  return ['test', 'vitest.config.ts', ...TEST_FILES.filter((file) => !used.has(file)).map((file) => `:!${file}`)]
}
