import { readFileSync } from 'node:fs'
import { OPERATIONS } from '../../test/chaos/histories/scenario.js'
import { affects, checkOfTest } from '../../test/helpers/areas.js'
import { OLD_RELEASES, PREVIOUS_RELEASE } from '../../test/helpers/old-release.js'
import { tierOf } from '../../test/helpers/tiers.js'
import { TEST_FILES, textOf } from '../../test/helpers/used-files.js'
import type { DependsOn, Need, Step } from './runner.js'
import { KNOWN_SEEDS } from './seeds.js'
import { dealOtherFiles, SERIAL_PARTS } from './test-files.js'

/** A step, which by default depends on what test/helpers/areas.ts says of its name and of the files in its command. */
type Plan = Omit<Step, 'dependsOn'> & Partial<Pick<Step, 'dependsOn'>>

const dependenciesOf =
  (test: string): DependsOn =>
  (file) =>
    affects(file, checkOfTest(test))

const isQuickTest: DependsOn = (file) => tierOf(file) === 'quick'

const program = (name: string): Need => ({ what: name, probe: `command -v ${name}` })
const ROOT: Need = { what: 'root', probe: '[ "$(id -u)" = 0 ]' }
const SANDBOX: Need = { what: 'a working bubblewrap', probe: 'bwrap --unshare-all --ro-bind / / true' }
const HISTORY: Need = { what: 'the git history', probe: `git cat-file -e ${PREVIOUS_RELEASE.commit}` }
const COMMITTED: Need = { what: 'all changes committed', probe: 'git diff --quiet HEAD -- . ":!*.md"' }
const MALLOC_DEBUG: Need = {
  what: 'glibc 2.34 or later',
  probe: 'LD_PRELOAD=libc_malloc_debug.so.0 grep -q malloc_debug /proc/self/maps'
}
const PYTHON = program('python3')
const MICROMAMBA = program('micromamba')

/** These draw scenes, and compare what happens with what was predicted. CI gives them only a few seeds. */
const VERDICTS = [
  'test/integration/client/live.test.ts',
  'test/integration/operator/admin-api/dry-run-oracle.test.ts',
  'test/libraries/migration-order.test.ts',
  'test/unit/governance/deploy/history.test.ts',
  'test/unit/users/webhooks/api-call.test.ts',
  'test/unit/users/webhooks/replies.test.ts'
]

const PROPERTIES = TEST_FILES.filter((file) => tierOf(file) !== 'long' && textOf(file).includes("from 'fast-check'"))

const SQLITE_TESTS = TEST_FILES.filter((path) => /^test\/libraries\/(sqlite-|editions)/.test(path))

/** The prefix is below /tmp, because the user nobody must be able to read it. */
const onNode = (version: string, command: string): string =>
  `micromamba create --yes --quiet --no-rc --prefix "$SCRATCH/node" --override-channels --channel conda-forge nodejs=${version}
  export PATH="$SCRATCH/node/bin:$PATH"
  ${command}`

/** Packing builds anew, which would take the program away from the step beside this one. */
const CHECK_INSTALL = `git clone --quiet . "$SCRATCH/checkout"
  cp -a node_modules "$SCRATCH/checkout"
  (cd "$SCRATCH/checkout" && tsx scripts/check-install.ts)`

const WITH_OPERATIONS = ['node-state', 'python-db', 'web-server', 'web-site']
/** A node's long absence takes most of a run, so each release gives it to the next variant. */
const WITH_ABSENCE = WITH_OPERATIONS[OLD_RELEASES.length % WITH_OPERATIONS.length]

function histories(variant: string, minutes: number): Plan {
  const operations = OPERATIONS.filter((name) => name !== 'absence' || variant === WITH_ABSENCE)
  return {
    name: `histories-${variant}`,
    minutes,
    isOneCore: true,
    command: `tsx scripts/histories.ts --seed "$SEED" --minutes 0 --variants ${variant} --operations ${operations.join()}`,
    needs: [SANDBOX]
  }
}

const simulator = (name: string, minutes: number, command: string): Plan => ({
  name,
  minutes,
  isOneCore: true,
  command
})

const DEBIAN_PACKAGES = readFileSync(new URL('../../.ci/packages', import.meta.url), 'utf8').matchAll(
  /^(?:ci|long) +(\S+) +(\S+)/gm
)

const LONG_NEEDS = [
  ROOT,
  SANDBOX,
  HISTORY,
  MICROMAMBA,
  ...[...DEBIAN_PACKAGES].map(
    ([, what = '', sign = '']): Need => ({
      what,
      probe: `${sign.startsWith('/') ? 'compgen -G' : 'command -v'} '${sign}'`
    })
  )
]

interface Workers {
  /** Vitest's flag for this does not reach its projects. */
  count: number
  /** Steps beside each other must not share ports. The tests of release 0.6 always take those after share 0. */
  /** Left out for tests that listen only in namespaces of their own. */
  firstPortShare?: number
}

function longTests(name: string, minutes: number, files: string[], { count, firstPortShare }: Workers): Plan {
  const settings = 'HP_BUILT=1 HP_SEED="$SEED" HP_TIER=long HP_FAIL_ON_SKIP=1 HP_TIMES="$RESULTS/long.times"'
  return {
    name: `long-${name}`,
    minutes,
    isOneCore: files !== SERIAL_PARTS.alone,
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

/** Any two steps of one core may run beside each other. */
const PLANS: Plan[] = [
  ...WITH_OPERATIONS.map((variant) => histories(variant, 7)),
  histories('succession', 12),
  histories('twins', 5),
  {
    name: 'newest-node',
    minutes: 8,
    isOneCore: true,
    command: onNode('24', `${CHECK_INSTALL}\n  HP_BUILT=1 vitest run ${SQLITE_TESTS.join(' ')}`),
    needs: [MICROMAMBA, COMMITTED]
  },
  {
    name: 'heap-check',
    minutes: 5,
    isOneCore: true,
    env: { VITEST_MAX_WORKERS: '2', HP_FIRST_PORT_SHARE: '12' },
    // With this, glibc aborts at a write past a block, be it by our native code, a library or Node.js.
    command: onNode(
      '24',
      `export MALLOC_CHECK_=3 LD_PRELOAD=libc_malloc_debug.so.0
  HP_BUILT=1 HP_TIER=quick vitest run`
    ),
    dependsOn: (file) => isQuickTest(file) || affects(file, { name: 'step:heap-check', entries: ['vitest.config.ts'] }),
    needs: [MICROMAMBA, MALLOC_DEBUG]
  },
  simulator('whole-nodes', 7, 'tsx scripts/sim/seeds.ts --whole --seed "$SEED" --count 500'),
  {
    name: 'differential',
    minutes: 25,
    isOneCore: true,
    command: 'tsx scripts/differential.ts --seed "$SEED" --seeds 1 --nodes 2',
    needs: [SANDBOX, PYTHON]
  },
  {
    name: 'fuzz',
    minutes: 4,
    isOneCore: true,
    // Counts bound the searches, because with a time limit a slower rerun would stop before the failing case.
    command: 'tsx scripts/fuzz.ts --seed "$SEED" --no-coverage --count 2000 --seconds 600'
  },
  {
    name: 'node-26',
    minutes: 6,
    isOneCore: true,
    env: { VITEST_MAX_WORKERS: '2', HP_FIRST_PORT_SHARE: '14' },
    command: onNode(
      '26',
      `HP_BUILT=1 HP_TIER=quick,long HP_FAIL_ON_SKIP=1 vitest run test/unit/ test/smoke/ ${SERIAL_PARTS.webGuide.join(' ')}`
    ),
    dependsOn: (file) => isQuickTest(file) || SERIAL_PARTS.webGuide.some((test) => dependenciesOf(test)(file)),
    needs: LONG_NEEDS
  },
  {
    name: 'fuzz-ports',
    minutes: 5,
    isOneCore: true,
    command: 'tsx scripts/fuzz-ports.ts --seed "$SEED" --minutes 0'
  },
  {
    name: 'chaos',
    minutes: 4,
    isOneCore: true,
    command: 'tsx scripts/chaos.ts --seed "$SEED" --count 3 --seconds 45',
    // After a signal it ends early, with the exit code 0.
    mustPrint: /(^seed \d+: \d+ rounds.*?){3}/ms
  },
  {
    name: 'topologies',
    minutes: 6,
    isOneCore: true,
    command: 'tsx scripts/nat-lab/main.ts --seed "$SEED" --seeds 2',
    needs: [ROOT, ...['ip', 'nft', 'curl'].map(program)]
  },
  {
    name: 'oldest-node',
    minutes: 7,
    isOneCore: true,
    command: onNode('20.19', CHECK_INSTALL),
    needs: [MICROMAMBA, COMMITTED]
  },
  {
    name: 'drawn-servers',
    minutes: 5,
    isOneCore: true,
    command: 'tsx scripts/oracle.ts --seed "$SEED" --seeds 60',
    needs: [SANDBOX, PYTHON]
  },
  {
    name: 'verdicts',
    minutes: 5,
    isOneCore: true,
    env: { VITEST_MAX_WORKERS: '2', HP_FIRST_PORT_SHARE: '16' },
    command: `HP_BUILT=1 HP_TIER=quick,ci HP_FAIL_ON_SKIP=1 HP_LONG=1 HP_SEED="$SEED" HP_SEEDS=200 vitest run ${VERDICTS.join(' ')}`,
    needs: [PYTHON]
  },
  {
    name: 'properties',
    minutes: 4,
    isOneCore: true,
    env: { VITEST_MAX_WORKERS: '2', HP_FIRST_PORT_SHARE: '18' },
    command: `HP_BUILT=1 HP_TIER=quick,ci HP_SEED="$SEED" vitest run ${PROPERTIES.join(' ')}`,
    needs: [PYTHON]
  },
  simulator('core', 2, 'tsx scripts/sim/seeds.ts --seed "$SEED" --count 1400'),
  simulator('search', 1, 'tsx scripts/sim/search.ts --seed "$SEED" --games 1000'),
  longTests('load', 17, SERIAL_PARTS.load, { count: 1, firstPortShare: 1 }),
  longTests('libraries', 20, SERIAL_PARTS.libraries, { count: 1, firstPortShare: 2 }),
  longTests('releases', 38, SERIAL_PARTS.releases, { count: 1, firstPortShare: 0 }),
  longTests('containers', 23, SERIAL_PARTS.containers, { count: 2 }),
  ...dealOtherFiles(4).map((files, part) =>
    longTests(`${part + 1}`, 39, files, { count: 2, firstPortShare: 4 + 2 * part })
  ),
  longTests('alone', 6, SERIAL_PARTS.alone, { count: 1, firstPortShare: 0 }),
  {
    name: 'ci',
    minutes: 20,
    command: '.ci/run',
    dependsOn: () => true,
    needs: [ROOT, SANDBOX, HISTORY, MICROMAMBA],
    mustNotPrint: /^.*: NOT checked.*|^Missing: .*/m
  }
]

function toStep(plan: Plan): Step {
  const entries = [...(plan.command.match(/\b(?:test|scripts)\/\S+\.ts\b/g) ?? [])]
  if (plan.command.includes('vitest run')) entries.push('vitest.config.ts')
  return { dependsOn: (file) => affects(file, { name: `step:${plan.name}`, entries }), ...plan }
}

/** Returns the step that plays each known seed of a search, if it has any. */
function replayOf({ mustPrint: _, ...step }: Step): Step[] {
  const known = KNOWN_SEEDS[step.name]
  if (known === undefined) return []
  const script = step.command.split(' ')[1]
  const command = `for seed in ${known.seeds.join(' ')}; do tsx ${script} --seed "$seed" ${known.options}; done`
  return [{ ...step, name: `${step.name}-known`, minutes: known.minutes, command }]
}

export const STEPS: Step[] = PLANS.map(toStep).flatMap((step) => [step, ...replayOf(step)])
