/** The steps that look for bugs with new seeds. They run nightly and in `test:changed`, and never decide on a release. */
import { OPERATIONS } from '../../test/chaos/histories/scenario.ts'
import { listReleases } from '../../test/helpers/release.ts'
import { tierOf } from '../../test/helpers/tiers.ts'
import { TEST_FILES, textOf } from '../../test/helpers/used-files.ts'
import { PYTHON, program, ROOT, SANDBOX } from './needs.ts'
import { type Step, scriptStep, VITEST } from './step.ts'

/** These draw scenes, and compare what happens with what was predicted. CI gives them only a few seeds. */
const VERDICTS = [
  'test/integration/client/live.test.ts',
  'test/integration/operator/admin-api/dry-run-oracle.test.ts',
  'test/libraries/migration-order.test.ts',
  'test/unit/governance/deploy/history.test.ts',
  'test/unit/users/webhooks/api-call.test.ts',
  'test/unit/users/webhooks/replies.test.ts'
]

/** These draw histories of backups and of the state's files. CI gives them only a few too. */
const STORES = [
  'test/integration/operator/backup/retention.test.ts',
  'test/integration/storage/state/cut-sync.property.test.ts',
  'test/integration/storage/state/outside-changes.test.ts',
  'test/integration/storage/state/preserve.test.ts'
]

/** Their seeds are fixed, but too many for a release. */
const PARTY_LINE = ['test/integration/sdk/collect.test.ts', 'test/integration/sdk/median.test.ts']

const PROPERTIES = TEST_FILES.filter((file) => tierOf(file) !== 'long' && textOf(file).includes("from 'fast-check'"))

const WITH_OPERATIONS = ['node-state', 'python-db', 'web-server', 'web-site']
/** A node's long absence takes most of a run, so each release gives it to the next variant. */
const WITH_ABSENCE = WITH_OPERATIONS[listReleases().length % WITH_OPERATIONS.length]

function histories(variant: string): Step {
  const operations = OPERATIONS.filter((name) => name !== 'absence' || variant === WITH_ABSENCE)
  const command = `node scripts/histories.ts --seed "$SEED" --minutes 0 --variants ${variant} --operations ${operations.join()}`
  return scriptStep(`histories-${variant}`, command, SANDBOX)
}

/** After a signal it ends early with the exit code 0, so its seeds are counted. */
const CHAOS = `node scripts/chaos.ts --seed "$SEED" --count 3 --seconds 45 2>&1 | tee "$SCRATCH/log"
  [ "$(grep -cE '^seed [0-9]+: [0-9]+ rounds' "$SCRATCH/log")" -ge 3 ]`

export const SEARCHES: Step[] = [
  ...[...WITH_OPERATIONS, 'succession', 'twins'].map(histories),
  scriptStep('whole-nodes', 'node scripts/sim/seeds.ts --whole --seed "$SEED" --count 500'),
  scriptStep('differential', 'node scripts/differential.ts --seed "$SEED" --seeds 1 --nodes 2', SANDBOX, PYTHON),
  // Counts bound the searches, because with a time limit a slower rerun would stop before the failing case.
  scriptStep('fuzz', 'node scripts/fuzz.ts --seed "$SEED" --no-coverage --count 2000 --seconds 600'),
  scriptStep('fuzz-ports', 'node scripts/fuzz-ports.ts --seed "$SEED" --minutes 0'),
  scriptStep('chaos', CHAOS),
  scriptStep(
    'topologies',
    'node scripts/nat-lab/main.ts --seed "$SEED" --seeds 2',
    ROOT,
    ...['ip', 'nft', 'curl'].map(program)
  ),
  scriptStep('drawn-servers', 'node scripts/oracle.ts --seed "$SEED" --seeds 60', SANDBOX, PYTHON),
  scriptStep(
    'verdicts',
    `HP_TIER=quick,ci HP_FAIL_ON_SKIP=1 HP_LONG=1 HP_SEED="$SEED" HP_SEEDS=200 ${VITEST} ${VERDICTS.join(' ')}`,
    PYTHON
  ),
  scriptStep('stores', `HP_TIER=ci HP_LONG=1 HP_SEED="$SEED" ${VITEST} ${STORES.join(' ')}`),
  scriptStep('party-line', `HP_TIER=ci HP_LONG=1 ${VITEST} ${PARTY_LINE.join(' ')}`),
  scriptStep('properties', `HP_TIER=quick,ci HP_SEED="$SEED" ${VITEST} ${PROPERTIES.join(' ')}`, PYTHON),
  scriptStep('core', 'node scripts/sim/seeds.ts --seed "$SEED" --count 1400'),
  scriptStep('search', 'node scripts/sim/search.ts --seed "$SEED" --games 1000')
]
