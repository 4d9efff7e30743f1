/** The steps that look for bugs with new seeds. They run nightly and in `test:changed`, and never decide on a release. */
import { OPERATIONS } from '../../test/chaos/histories/scenario.ts'
import { listReleases } from '../../test/helpers/release.ts'
import { tierOf } from '../../test/helpers/tiers.ts'
import { TEST_FILES, textOf } from '../../test/helpers/used-files.ts'
import { PYTHON, program, ROOT, SANDBOX } from './needs.ts'
import { type Plan, toStep } from './plan.ts'
import type { Step } from './runner.ts'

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

const WITH_OPERATIONS = ['node-state', 'python-db', 'web-server', 'web-site']
/** A node's long absence takes most of a run, so each release gives it to the next variant. */
const WITH_ABSENCE = WITH_OPERATIONS[listReleases().length % WITH_OPERATIONS.length]

function histories(variant: string, minutes: number): Plan {
  const operations = OPERATIONS.filter((name) => name !== 'absence' || variant === WITH_ABSENCE)
  return {
    name: `histories-${variant}`,
    minutes,
    isConcurrent: true,
    command: `node scripts/histories.ts --seed "$SEED" --minutes 0 --variants ${variant} --operations ${operations.join()}`,
    needs: [SANDBOX]
  }
}

const simulator = (name: string, minutes: number, command: string): Plan => ({
  name,
  minutes,
  isConcurrent: true,
  command
})

const PLANS: Plan[] = [
  ...WITH_OPERATIONS.map((variant) => histories(variant, 7)),
  histories('succession', 12),
  histories('twins', 5),
  simulator('whole-nodes', 7, 'node scripts/sim/seeds.ts --whole --seed "$SEED" --count 500'),
  {
    name: 'differential',
    minutes: 25,
    isConcurrent: true,
    command: 'node scripts/differential.ts --seed "$SEED" --seeds 1 --nodes 2',
    needs: [SANDBOX, PYTHON]
  },
  {
    name: 'fuzz',
    minutes: 4,
    isConcurrent: true,
    // Counts bound the searches, because with a time limit a slower rerun would stop before the failing case.
    command: 'node scripts/fuzz.ts --seed "$SEED" --no-coverage --count 2000 --seconds 600'
  },
  {
    name: 'fuzz-ports',
    minutes: 5,
    isConcurrent: true,
    command: 'node scripts/fuzz-ports.ts --seed "$SEED" --minutes 0'
  },
  {
    name: 'chaos',
    minutes: 4,
    isConcurrent: true,
    command: 'node scripts/chaos.ts --seed "$SEED" --count 3 --seconds 45',
    // After a signal it ends early, with the exit code 0.
    mustPrint: /(^seed \d+: \d+ rounds.*?){3}/ms
  },
  {
    name: 'topologies',
    minutes: 6,
    isConcurrent: true,
    command: 'node scripts/nat-lab/main.ts --seed "$SEED" --seeds 2',
    needs: [ROOT, ...['ip', 'nft', 'curl'].map(program)]
  },
  {
    name: 'drawn-servers',
    minutes: 5,
    isConcurrent: true,
    command: 'node scripts/oracle.ts --seed "$SEED" --seeds 60',
    needs: [SANDBOX, PYTHON]
  },
  {
    name: 'verdicts',
    minutes: 5,
    isConcurrent: true,
    env: { VITEST_MAX_WORKERS: '2', HP_FIRST_PORT_SHARE: '16' },
    command: `HP_TIER=quick,ci HP_FAIL_ON_SKIP=1 HP_LONG=1 HP_SEED="$SEED" HP_SEEDS=200 vitest run ${VERDICTS.join(' ')}`,
    needs: [PYTHON]
  },
  {
    name: 'properties',
    minutes: 4,
    isConcurrent: true,
    env: { VITEST_MAX_WORKERS: '2', HP_FIRST_PORT_SHARE: '18' },
    command: `HP_TIER=quick,ci HP_SEED="$SEED" vitest run ${PROPERTIES.join(' ')}`,
    needs: [PYTHON]
  },
  simulator('core', 2, 'node scripts/sim/seeds.ts --seed "$SEED" --count 1400'),
  simulator('search', 1, 'node scripts/sim/search.ts --seed "$SEED" --games 1000')
]

export const SEARCHES: Step[] = PLANS.map(toStep)
