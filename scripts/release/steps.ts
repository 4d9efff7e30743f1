/** The steps of the release check. None draws a seed, so each run plays the same scenes. */
import { affects, checkOfTest } from '../../test/helpers/areas.ts'
import { tierOf } from '../../test/helpers/tiers.ts'
import { TEST_FILES } from '../../test/helpers/used-files.ts'
import { COMMITTED, HISTORY, MALLOC_DEBUG, MICROMAMBA, OWN_CHECKOUT, ROOT, SANDBOX } from './needs.ts'
import { SEARCHES } from './searches.ts'
import { type Step, scriptStep, VITEST } from './step.ts'

/** It installs and builds anew, so nothing can run beside it. It goes on without a package that it cannot install. */
const GATE: Step = {
  name: 'ci',
  command: `HP_LONG_FOLLOWS=1 HP_CHECK_HEAP=1 .ci/run 2>&1 | tee "$SCRATCH/log"
  if grep '^Missing: ' "$SCRATCH/log"; then exit 1; fi`,
  dependsOn: () => true,
  alone: 'first',
  needs: [ROOT, SANDBOX, HISTORY, MICROMAMBA, MALLOC_DEBUG]
}

/**
 * Packing builds anew, which would take the program away from the step beside this one.
 * The copy leaves out the caches in node_modules, because `cp` fails if another step removes a file there meanwhile.
 */
const CHECK_INSTALL = `git clone --quiet . "$SCRATCH/checkout"
  mkdir "$SCRATCH/checkout/node_modules"
  cp -a node_modules/{*,.bin,.package-lock.json} "$SCRATCH/checkout/node_modules"
  cd "$SCRATCH/checkout"
  node scripts/check-install.ts --npm 12`

function longTest(file: string): Step {
  const check = checkOfTest(file)
  return {
    name: file.replace(/^test\/|\.test\.ts$/g, ''),
    command: `HP_SEED="$SEED" HP_TIER=long HP_FAIL_ON_SKIP=1 ${VITEST} ${file}`,
    dependsOn: (changed) => affects(changed, check),
    ...(file.startsWith('test/long/alone/') && { alone: 'last' }),
    needs: [ROOT, OWN_CHECKOUT]
  }
}

export const RELEASE_STEPS: Step[] = [
  GATE,
  scriptStep('install', CHECK_INSTALL, COMMITTED),
  ...TEST_FILES.filter((file) => tierOf(file) === 'long').map(longTest)
]

export const STEPS: Step[] = [...SEARCHES, ...RELEASE_STEPS]
