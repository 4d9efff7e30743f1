import { readdirSync, readFileSync, realpathSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { defineConfig } from 'vitest/config'
import { builtSources } from './test/helpers/built-sources.js'
import { countIdleCores } from './test/helpers/idle-cores.js'
import { PORT_SHARES } from './test/helpers/port-shares.js'
import { setOf } from './test/helpers/sets.js'
import { patternOf, readSkipped, SkipReporter } from './test/helpers/skip-report.js'
import { SlowestFirst } from './test/helpers/slowest-first.js'

// Node.js parses these certificates at every start, which takes longer than the start itself. No test needs them.
delete process.env.NODE_EXTRA_CA_CERTS
// A real node logs a stray error and goes on. In a test it must fail.
process.env.HP_P2P_STRICT = '1'
// Tests compare paths, and on macOS the temporary directory lies behind a symlink.
process.env.TMPDIR = realpathSync(tmpdir())

/** Run by `npm run test:long` alone: minutes of real networks each. */
const LONG = [
  'test/process/{absence,disk-full,growing,hostile-users,procedures,soak,state-damage}.test.ts',
  'test/netns/{delay,nat}.test.ts'
]

/** These files use up the machine on purpose, or need it undisturbed, and would fail beside others. */
const EXCLUSIVE = ['test/process/fork-bomb.test.ts', 'test/process/floods.test.ts']

/** Vitest can replace only the modules that it has transformed itself. */
const REPLACES_MODULES = /vi\.(mock|doMock)\(/

/** A test file that measures or changes its whole process cannot share that process. */
const NEEDS_OWN_PROCESS =
  /syncBuiltinESMExports|setFlagsFromString|collectGarbage|memoryUsage|\/proc\/self\/fd|seteuid|no-descriptors|getTimerCount/

const textOf = (file: string): string => readFileSync(new URL(file, import.meta.url), 'utf8')
const allFiles = readdirSync(new URL('test', import.meta.url), { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.test.ts'))
  .map((file) => `test/${file}`)

// HP_SET chooses the tests. `skipped` are those that the last `npm test` skipped, for a run with more rights.
const set = process.env.HP_SET
if (set !== undefined && !['quick', 'rest', 'all', 'skipped'].includes(set)) {
  throw new Error(`HP_SET is ${set}: use quick, rest, all or skipped`)
}
const skipped = set === 'skipped' ? readSkipped() : undefined
const files = allFiles.filter((file) => {
  if (skipped !== undefined) return skipped.some((test) => test.file === file)
  return set === undefined || set === 'all' || set === setOf(file, textOf(file))
})

const labFiles = files.filter((file) => file.startsWith('test/netns/'))
const processFiles = files.filter((file) => /^test\/(process\/|smoke\/network)/.test(file))
// A file in any other folder runs too.
const unitFiles = files.filter((file) => !labFiles.includes(file) && !processFiles.includes(file))
// The simulators compile the sources themselves, and leave large heaps behind.
const onSources = unitFiles.filter((file) => !/^test\/(unit|fuzz)\//.test(file) || REPLACES_MODULES.test(textOf(file)))
// The fuzzer measures CPU time and turns on V8's coverage.
const isolated = unitFiles.filter((file) => file.startsWith('test/fuzz/') || NEEDS_OWN_PROCESS.test(textOf(file)))

// `npm test` has just built dist/ and says so. Other runs take the sources, because dist/ may be stale.
const plugins = process.env.HP_BUILT === undefined ? [] : [builtSources]

const common = {
  setupFiles: ['test/helpers/equal-bytes.ts'],
  // The built package is loaded by Node.js itself, as it is for its users.
  server: { deps: { external: [/\/dist\//] } }
}

const isLong = process.env.HP_LONG !== undefined
const exclude = isLong ? [] : LONG
// Networks that starve miss their timeouts, so a busy machine runs fewer files at a time.
const cores = await countIdleCores()
// A file waits for about half of its time. More workers than this gain nothing, and starve the networks.
const maxWorkers = Math.min(2 * cores, PORT_SHARES)

// Both kinds share one queue, so that no core idles while the last networks end.
const units = { ...common, maxWorkers, sequence: { groupOrder: 2 }, testTimeout: 60_000, hookTimeout: 60_000 }
const realNodes = {
  ...units,
  // The long tests put a network under full load.
  ...(isLong ? { maxWorkers: 1, sequence: { groupOrder: 1 } } : {}),
  isolate: false,
  testTimeout: 240_000,
  hookTimeout: 90_000
}

export default defineConfig({
  test: {
    sequence: { sequencer: SlowestFirst },
    ...(set === 'quick' || set === 'all'
      ? { reporters: ['default', new SkipReporter(allFiles.length - files.length)] }
      : {}),
    ...(skipped === undefined ? {} : { testNamePattern: patternOf(skipped), passWithNoTests: true }),
    projects: [
      // Real nodes in network namespaces; skipped with a word where they cannot be made.
      { plugins, test: { ...realNodes, name: 'netns', include: labFiles, exclude } },
      {
        plugins,
        test: {
          ...realNodes,
          name: 'process',
          include: processFiles,
          exclude: [...exclude, ...EXCLUSIVE]
        }
      },
      {
        plugins,
        test: {
          ...realNodes,
          name: 'process-exclusive',
          include: processFiles.filter((file) => EXCLUSIVE.includes(file)),
          maxWorkers: 1,
          sequence: { groupOrder: 3 }
        }
      },
      {
        plugins,
        test: {
          ...units,
          name: 'unit',
          include: unitFiles,
          exclude: [...isolated, ...onSources],
          // Loading libp2p anew for each file would take longer than most files' tests.
          isolate: false,
          // Under V8's default limits, tests with large buffers spend a third of their time in full collections.
          execArgv: ['--initial-old-space-size=512', '--min-semi-space-size=16'],
          setupFiles: [...common.setupFiles, 'test/helpers/restore-globals.ts']
        }
      },
      { plugins, test: { ...units, name: 'unit-isolated', include: isolated, exclude: onSources } },
      { test: { ...units, name: 'unit-sources', include: onSources } }
    ]
  }
})
