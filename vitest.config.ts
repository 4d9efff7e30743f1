import { readdirSync, readFileSync, realpathSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { defineConfig } from 'vitest/config'
import { CpuReporter } from './test/helpers/cpu-report.ts'
import { CrashReporter } from './test/helpers/crash-report.ts'
import { PORT_SHARES } from './test/helpers/port-shares.ts'
import { patternOf, readSkipped, SkipReporter } from './test/helpers/skip-report.ts'
import { SlowestFirst } from './test/helpers/slowest-first.ts'
import { TIERS, tierOf } from './test/helpers/tiers.ts'
import { importedByLongTier } from './test/helpers/used-files.ts'
import './test/helpers/wake-thread-pool.ts'

// Node.js parses these certificates at every start, which takes longer than the start itself. Only a test
// that installs packages needs them, behind a registry with its own authority.
process.env.HP_REGISTRY_CA_CERTS ??= process.env.NODE_EXTRA_CA_CERTS ?? ''
delete process.env.NODE_EXTRA_CA_CERTS
// Nodes and clients of a test must never call this machine's proxy. Only the package managers keep it.
const proxy = process.env.https_proxy || process.env.HTTPS_PROXY
if (proxy) for (const name of ['npm_config_https_proxy', 'PIP_PROXY', 'CARGO_HTTP_PROXY']) process.env[name] ??= proxy
delete process.env.https_proxy
delete process.env.HTTPS_PROXY
// A real node logs a stray error and goes on. In a test it must fail.
process.env.HP_P2P_STRICT = '1'
// Tests compare paths, and on macOS the temporary directory lies behind a symlink.
process.env.TMPDIR = realpathSync(tmpdir())

/** A module that a test replaces must not stay in a worker for the next file. */
const REPLACES_MODULES = /vi\.(mock|doMock)\(/

/** A test file that measures or changes its whole process cannot share that process. */
const NEEDS_OWN_PROCESS =
  /syncBuiltinESMExports|setFlagsFromString|collectGarbage|memoryUsage|\/proc\/self\/fd|seteuid|becomeOtherUser|no-descriptors|getTimerCount|startActiveClock/

const textOf = (file: string): string => readFileSync(new URL(file, import.meta.url), 'utf8')
const allFiles = readdirSync(new URL('test', import.meta.url), { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.test.ts'))
  .map((file) => `test/${file}`)

// HP_TIER names the tiers that run, with commas. `skipped` repeats what the last run skipped, for a user with more rights.
const tiers = process.env.HP_TIER?.split(',')
if (tiers?.some((tier) => ![...TIERS, 'skipped'].includes(tier))) {
  throw new Error(`HP_TIER is ${tiers}: use ${TIERS.join(', ')} or skipped`)
}
const skipped = tiers?.includes('skipped') ? readSkipped() : undefined
const chosen = skipped && patternOf(skipped)
// The release check runs these files at their full size later.
const postponed = process.env.HP_LONG_FOLLOWS === undefined ? [] : importedByLongTier()
const files = allFiles
  .filter((file) => !postponed.includes(file))
  .filter((file) => skipped?.some((test) => test.file === file) ?? tiers?.includes(tierOf(file)) ?? true)

/** How a file runs. The first rule that fits decides. */
function projectOf(file: string): string {
  // These use up the machine on purpose, or need it undisturbed.
  if (file.startsWith('test/long/alone/')) return 'alone'
  // The simulators compile the sources themselves, and leave large heaps behind.
  if (/^test\/((long\/)?sim\/|smoke\/simulators)/.test(file) || REPLACES_MODULES.test(textOf(file))) return 'sources'
  if (tierOf(file) === 'long') return 'long'
  if (/^test\/(process|netns|smoke)\//.test(file)) return 'process'
  if (file.startsWith('test/libraries/')) return 'libraries'
  // The fuzzer measures CPU time and turns on V8's coverage.
  if (!/^test\/(unit|integration)\//.test(file) || NEEDS_OWN_PROCESS.test(textOf(file))) return 'isolated'
  return 'shared'
}
const projects = new Map(files.map((file) => [file, projectOf(file)]))
const named = (name: string) => ({ name, include: files.filter((file) => projects.get(file) === name) })

const units = {
  setupFiles: [
    'test/helpers/wake-thread-pool.ts',
    'test/helpers/cpu-time.ts',
    'test/helpers/equal-bytes.ts',
    'test/helpers/left-cleanups.ts',
    'test/helpers/seeded-properties.ts'
  ],
  // The built package is loaded by Node.js itself, as it is for its users.
  server: { deps: { external: [/\/dist\//] } },
  // A file waits for about half of its time. More workers than this gain nothing, and starve the networks.
  maxWorkers: Math.min(2 * availableParallelism(), PORT_SHARES),
  // The projects share one queue, so that no core idles while the last networks end.
  sequence: { groupOrder: 1 },
  // The default of one second is too short for a busy machine.
  expect: { poll: { timeout: 30_000 } },
  // These only end a hang. On a slow machine, beside three other files, a test takes eight times as long as alone.
  testTimeout: 180_000,
  hookTimeout: 180_000
}
const realNodes = { ...units, testTimeout: 600_000 }
const long = { ...realNodes, env: { HP_LONG: '1' } }

const { HP_FAIL_ON_SKIP, HP_TIMES } = process.env
const skips = { filesLeftOut: allFiles.length - files.length, failsOnSkip: HP_FAIL_ON_SKIP !== undefined, chosen }

export default defineConfig({
  test: {
    sequence: { sequencer: SlowestFirst },
    reporters: [
      'default',
      new CrashReporter(),
      ...(tiers === undefined ? [] : [new SkipReporter(skips)]),
      ...(HP_TIMES === undefined ? [] : [new CpuReporter(HP_TIMES)])
    ],
    ...(chosen === undefined ? {} : { testNamePattern: chosen, passWithNoTests: true }),
    projects: [
      { test: { ...long, ...named('long') } },
      { test: { ...long, ...named('alone'), maxWorkers: 1, sequence: { groupOrder: 2 } } },
      { test: { ...realNodes, ...named('process'), isolate: false } },
      { test: { ...units, ...named('sources') } },
      { test: { ...units, ...named('libraries'), isolate: false } },
      { test: { ...units, ...named('isolated') } },
      {
        test: {
          ...units,
          ...named('shared'),
          // Loading libp2p anew for each file would take longer than most files' tests.
          isolate: false,
          // Under V8's default limits, tests with large buffers spend a third of their time in full collections.
          execArgv: ['--initial-old-space-size=512', '--min-semi-space-size=16'],
          setupFiles: [...units.setupFiles, 'test/helpers/restore-globals.ts']
        }
      }
      // Each project costs a server of Vite, and the release check starts vitest for each long file.
    ].filter(({ test }) => test.include.length > 0 || files.length === 0)
  }
})
