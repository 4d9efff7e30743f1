/** Divides the long tier among the steps of the release check. */
import { tierOf } from '../../test/helpers/tiers.ts'
import { TEST_FILES } from '../../test/helpers/used-files.ts'

const LONG_FILES = TEST_FILES.filter((file) => tierOf(file) === 'long')

const named = (...names: string[]): string[] => names.map((name) => `test/long/${name}.test.ts`)

/** These are slow, and two of them at once would starve each other's networks. So each part runs one file at a time. */
export const SERIAL_PARTS = {
  load: named(
    'engine/absence',
    'adapters/change-nodejs',
    'contract/change-nodejs',
    'guides/procedures',
    'releases/rolling-update-load',
    'releases/rolling-update-adapted'
  ),
  releases: named(
    'releases/all-releases',
    'releases/old-adapters',
    'releases/old-client-tests',
    'releases/old-clients',
    'releases/old-library-tests'
  ),
  // These two mostly wait, each in a network namespace of its own, so they do run together.
  containers: named('containers/compose', 'containers/kubernetes'),
  kernel: named('service/stock-kernel'),
  alone: LONG_FILES.filter((file) => file.startsWith('test/long/alone/'))
}

/** Deals out all other files of the long tier, so that a new file cannot be forgotten. */
export function dealOtherFiles(parts: number): string[][] {
  const taken = new Set(Object.values(SERIAL_PARTS).flat())
  const others = LONG_FILES.filter((file) => !taken.has(file))
  return Array.from({ length: parts }, (_, part) => others.filter((_, index) => index % parts === part))
}
