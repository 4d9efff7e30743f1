/** The steps of the release check. None draws a seed, so each run plays the same scenes. */
import { affects, checkOfTest } from '../../test/helpers/areas.ts'
import { tierOf } from '../../test/helpers/tiers.ts'
import { CGROUP_V1, COMMITTED, HISTORY, LONG_NEEDS, MALLOC_DEBUG, MICROMAMBA, ROOT, SANDBOX, X64 } from './needs.ts'
import { type Plan, toStep } from './plan.ts'
import type { DependsOn, Step } from './runner.ts'
import { SEARCHES } from './searches.ts'
import { KNOWN_SEEDS } from './seeds.ts'
import { dealOtherFiles, SERIAL_PARTS } from './test-files.ts'

const dependenciesOf =
  (test: string): DependsOn =>
  (file) =>
    affects(file, checkOfTest(test))

const isQuickTest: DependsOn = (file) => tierOf(file) === 'quick'

/**
 * Packing builds anew, which would take the program away from the step beside this one.
 * The copy leaves out the caches in node_modules, because `cp` fails if another step removes a file there meanwhile.
 */
const CHECK_INSTALL = `git clone --quiet . "$SCRATCH/checkout"
  mkdir "$SCRATCH/checkout/node_modules"
  cp -a node_modules/{*,.bin,.package-lock.json} "$SCRATCH/checkout/node_modules"
  cd "$SCRATCH/checkout"
  for major in 11 12; do node scripts/check-install.ts --npm "$major"; done`

interface Workers {
  /** Vitest's flag for this does not reach its projects. */
  count: number
  /**
   * Steps beside each other must not share ports.
   * It is left out for tests that listen only in namespaces of their own.
   */
  firstPortShare?: number
}

function longTests(name: string, minutes: number, files: string[], { count, firstPortShare }: Workers): Plan {
  const settings = 'HP_SEED="$SEED" HP_TIER=long HP_FAIL_ON_SKIP=1 HP_TIMES="$RESULTS/long.times"'
  return {
    name: `long-${name}`,
    minutes,
    isConcurrent: files !== SERIAL_PARTS.alone,
    workers: count,
    env: {
      VITEST_MAX_WORKERS: `${count}`,
      ...(firstPortShare !== undefined && { HP_FIRST_PORT_SHARE: `${firstPortShare}` })
    },
    command: `${settings} HP_PASSED="$PASSED" vitest run $FILES`,
    dependsOn: () => false,
    files: Object.fromEntries(files.map((file) => [file, dependenciesOf(file)])),
    needs: LONG_NEEDS
  }
}

/** Any of the concurrent steps may run beside each other. */
const PLANS: Plan[] = [
  { name: 'install', minutes: 12, isConcurrent: true, command: CHECK_INSTALL, needs: [COMMITTED] },
  {
    name: 'heap-check',
    minutes: 5,
    isConcurrent: true,
    workers: 2,
    env: { VITEST_MAX_WORKERS: '2', HP_FIRST_PORT_SHARE: '12' },
    // With this, glibc aborts at a write past a block, be it by our native code, a library or Node.js.
    command: `export MALLOC_CHECK_=3 LD_PRELOAD=libc_malloc_debug.so.0
  HP_TIER=quick vitest run`,
    dependsOn: (file) => isQuickTest(file) || affects(file, { name: 'step:heap-check', entries: ['vitest.config.ts'] }),
    needs: [MALLOC_DEBUG]
  },
  longTests('load', 30, SERIAL_PARTS.load, { count: 1, firstPortShare: 1 }),
  longTests('releases', 40, SERIAL_PARTS.releases, { count: 1, firstPortShare: 0 }),
  { ...longTests('containers', 36, SERIAL_PARTS.containers, { count: 2 }), needs: [...LONG_NEEDS, CGROUP_V1] },
  { ...longTests('kernel', 15, SERIAL_PARTS.kernel, { count: 1 }), needs: [...LONG_NEEDS, X64] },
  ...dealOtherFiles(4).map((files, part) =>
    longTests(`${part + 1}`, 40, files, { count: 2, firstPortShare: 4 + 2 * part })
  ),
  longTests('alone', 6, SERIAL_PARTS.alone, { count: 1, firstPortShare: 0 }),
  {
    name: 'ci',
    minutes: 20,
    command: '.ci/run',
    dependsOn: () => true,
    needs: [ROOT, SANDBOX, HISTORY, MICROMAMBA],
    mustNotPrint: /^Missing: .*/m
  }
]

/** Returns the step that plays each known seed of a search, if it has any. */
function replayOf({ mustPrint: _, ...step }: Step): Step[] {
  const known = KNOWN_SEEDS[step.name]
  if (known === undefined) return []
  const script = step.command.split(' ')[1]
  const command = `for seed in ${known.seeds.join(' ')}; do node ${script} --seed "$seed" ${known.options}; done`
  return [{ ...step, name: `${step.name}-known`, minutes: known.minutes, command }]
}

export const RELEASE_STEPS: Step[] = [...SEARCHES.flatMap(replayOf), ...PLANS.map(toStep)]

export const STEPS: Step[] = [...SEARCHES, ...RELEASE_STEPS]
