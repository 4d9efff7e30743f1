import { readdirSync } from 'node:fs'
import { posix } from 'node:path'
import { expect, it } from 'vitest'
import { STEPS } from '../../scripts/release/steps.ts'
import { AREAS, isNamedBy } from '../helpers/areas.ts'
import { TEST_FILES } from '../helpers/used-files.ts'

const CHECKS = STEPS.map(({ name, dependsOn }) => [name, dependsOn] as const)
const selectedBy = (file: string): string[] =>
  CHECKS.filter(([, dependsOn]) => dependsOn(file)).map(([name]) => name.replace(/^long\//, ''))

it('each entry of the areas matches a file or a step, and no area hides a later one', () => {
  const starts = AREAS.flatMap(({ files }) => files)
  const exists = (start: string) =>
    readdirSync(posix.dirname(start)).some((name) => name.startsWith(posix.basename(start)))
  expect(starts.filter((start) => !exists(start))).toEqual([])
  expect(starts.filter((start, at) => starts.slice(0, at).some((earlier) => start.startsWith(earlier)))).toEqual([])
  const names = [...TEST_FILES, ...STEPS.map(({ name }) => `step:${name}`)]
  const patterns = [...new Set(AREAS.flatMap(({ checks }) => checks))]
  expect(patterns.filter((start) => !names.some((name) => isNamedBy(start, name)))).toEqual([])
})

it('each check belongs to an area of the product', () => {
  const starts = AREAS.flatMap(({ files }) => files).filter((start) => start.startsWith('src/'))
  const orphans = CHECKS.filter(([, dependsOn]) => !starts.some((start) => dependsOn(`${start}new.ts`)))
  expect(orphans.map(([name]) => name)).toEqual([])
})

it.each(['src/new/a.ts', 'src/base/util/json.ts', 'package-lock.json', 'test/fixtures/new.sh', 'test/helpers/new.ts'])(
  '%s is in no area, and selects everything',
  (file) => expect(selectedBy(file)).toHaveLength(CHECKS.length)
)

it.each([
  ['src/adapters/http/state-copy.ts', 'drawn-servers'],
  ['src/cli/debug/replay/replay.ts', 'releases/old-adapters'],
  ['scripts/bundle.mjs', 'install'],
  ['src/engine/replication/execution/executor.ts', 'operator/accidents'],
  ['src/engine/replication/driver/journal-format.ts', 'fuzz'],
  ['src/users/http/body.ts', 'fuzz-ports'],
  ['src/operator/backup/new.ts', 'engine/power-cut'],
  ['src/users/webhooks/new.ts', 'engine/histories'],
  ['src/consensus/quorum.ts', 'core'],
  ['test/helpers/cluster.ts', 'engine/absence'],
  ['test/helpers/seeded-properties.ts', 'engine/state-store'],
  ['docs/recovery.md', 'guides/procedures'],
  ['docs/tutorial.md', 'netns/tutorial'],
  ['docs/web-application.md', 'guides/web-application']
])('%s selects %s', (file, check) => {
  expect(selectedBy(file)).toContain(check)
})

it('a test file selects only what runs it', () => {
  expect(selectedBy('test/long/engine/absence.test.ts')).toEqual(['ci', 'engine/absence'])
  expect(selectedBy('test/process/rolling-update.test.ts')).toEqual(['ci', 'releases/rolling-update'])
  expect(selectedBy('src/engine/README.md')).toEqual(['ci'])
})

it.each(['adapters', 'client', 'operator/diagnosis'])(
  'a change of src/%s selects a small part of the list',
  (folder) => {
    expect(selectedBy(`src/${folder}/new.ts`).length).toBeLessThan(CHECKS.length / 4)
  }
)
