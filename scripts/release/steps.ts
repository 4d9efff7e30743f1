import { PREVIOUS_RELEASE } from '../../test/helpers/old-release.js'
import type { Need, Step } from './runner.js'

/** What is built and shipped. A change here voids every result. */
export const PRODUCT = [
  'src',
  'cfg',
  'examples',
  // Only the tests use these projects.
  ':!examples/gallery',
  'templates',
  'protocols',
  'scripts/*.mjs',
  'package.json',
  'package-lock.json',
  'tsconfig*.json'
]

const program = (name: string): Need => ({ what: name, probe: `command -v ${name}` })
const ROOT: Need = { what: 'root', probe: '[ "$(id -u)" = 0 ]' }
const SANDBOX: Need = { what: 'a working bubblewrap', probe: 'bwrap --unshare-all --ro-bind / / true' }
const HISTORY: Need = { what: 'the git history', probe: `git cat-file -e ${PREVIOUS_RELEASE.commit}` }
const COMMITTED: Need = { what: 'all changes committed', probe: 'git diff --quiet HEAD -- . ":!*.md"' }
const PYTHON = program('python3')
const MICROMAMBA = program('micromamba')

const TESTS = ['test', 'vitest.config.ts']

/** These draw scenes, and compare what happens with what was predicted. CI gives them only a few seeds. */
const VERDICTS = [
  'test/integration/operator/admin-api/dry-run-oracle.test.ts',
  'test/libraries/migration-order.test.ts',
  'test/unit/governance/deploy/history.test.ts',
  'test/unit/users/webhooks/replies.test.ts'
]

/** The prefix is below /tmp, because the user nobody must be able to read it. */
const onNode = (version: string, command: string): string =>
  `micromamba create --yes --quiet --no-rc --prefix "$SCRATCH/node" --override-channels --channel conda-forge nodejs=${version}
  export PATH="$SCRATCH/node/bin:$PATH"
  ${command}`

/** One seed takes minutes, most of which wait for a node's absence. */
const histories = (variant: string): Step => ({
  name: `histories-${variant}`,
  minutes: 8,
  isOneCore: true,
  command: `tsx scripts/histories.ts --minutes 0 --variants ${variant}`,
  uses: ['scripts/histories.ts', 'test/chaos'],
  needs: [SANDBOX]
})

const simulator = (name: string, minutes: number, command: string): Step => ({
  name,
  minutes,
  isOneCore: true,
  command,
  uses: ['test/sim', 'scripts/sim']
})

/** In the order of the run. Those of one core stand together, the longest first, so that no core waits at their end. */
export const STEPS: Step[] = [
  {
    name: 'ci',
    minutes: 20,
    command: '.ci/run',
    uses: [...TESTS, 'scripts', '.ci', 'examples/gallery'],
    needs: [ROOT, SANDBOX, HISTORY, MICROMAMBA],
    mustNotPrint: /^.*: NOT checked.*|^Missing: .*/m
  },
  {
    name: 'long-tests',
    minutes: 60,
    command: 'npm run test:long',
    uses: [...TESTS, 'scripts', 'examples/gallery'],
    needs: [
      ROOT,
      SANDBOX,
      HISTORY,
      PYTHON,
      MICROMAMBA,
      ...['nft', 'miniupnpd', 'jq', 'javac', 'debootstrap', 'systemd-nspawn', 'buildah', 'podman'].map(program)
    ]
  },
  ...['node-state', 'python-db', 'web-server', 'web-site'].map(histories),
  simulator('whole-nodes', 6, 'tsx scripts/sim/seeds.ts --whole --seed 10001 --count 500'),
  {
    name: 'differential',
    minutes: 5,
    isOneCore: true,
    command: 'tsx scripts/differential.ts --minutes 4 --nodes 2',
    uses: ['scripts/differential.ts', 'test/differential'],
    needs: [SANDBOX, PYTHON]
  },
  {
    name: 'fuzz',
    minutes: 5,
    isOneCore: true,
    // In so short a time, looking at coverage would leave a target only a few hundred inputs.
    command: 'tsx scripts/fuzz.ts --seed "$RANDOM" --no-coverage --seconds 1',
    uses: ['scripts/fuzz.ts', 'test/fuzz']
  },
  {
    name: 'fuzz-ports',
    minutes: 4,
    isOneCore: true,
    command: 'tsx scripts/fuzz-ports.ts --seed "$RANDOM" --minutes 3',
    uses: ['scripts/fuzz-ports.ts', 'test/fuzz/ports']
  },
  {
    name: 'chaos',
    minutes: 4,
    isOneCore: true,
    command: 'tsx scripts/chaos.ts --seed 1 --count 3 --seconds 45',
    uses: ['scripts/chaos.ts', 'test/chaos'],
    // After a signal it ends early, with the exit code 0.
    mustPrint: /^seed 3: /m
  },
  {
    name: 'topologies',
    minutes: 4,
    isOneCore: true,
    command: 'tsx scripts/nat-lab/main.ts --seed 2 --seeds 2',
    uses: ['scripts/nat-lab'],
    needs: [ROOT, ...['ip', 'nft', 'curl'].map(program)]
  },
  {
    name: 'oldest-node',
    minutes: 4,
    isOneCore: true,
    command: onNode('20.19', 'tsx scripts/check-install.ts'),
    uses: ['scripts/check-install.ts'],
    needs: [MICROMAMBA, COMMITTED]
  },
  {
    name: 'drawn-servers',
    minutes: 3,
    isOneCore: true,
    command: 'tsx scripts/oracle.ts --seed "$RANDOM" --seeds 60',
    uses: ['scripts/oracle.ts', 'test/differential'],
    needs: [SANDBOX, PYTHON]
  },
  {
    name: 'verdicts',
    minutes: 4,
    isOneCore: true,
    command: `HP_BUILT=1 HP_LONG=1 HP_SEEDS=200 vitest run --maxWorkers=1 ${VERDICTS.join(' ')}`,
    uses: TESTS,
    needs: [PYTHON]
  },
  simulator('core', 3, 'tsx scripts/sim/seeds.ts --seed 10001 --count 1400'),
  simulator('search', 2, 'tsx scripts/sim/search.ts --games 1000'),
  {
    name: 'newest-node',
    minutes: 6,
    command: onNode('24', 'tsx scripts/check-install.ts\n  HP_BUILT=1 vitest run test/libraries/{sqlite-,editions}'),
    uses: ['scripts/check-install.ts', ...TESTS],
    needs: [MICROMAMBA, COMMITTED]
  }
]
