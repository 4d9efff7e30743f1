import { expect, it } from 'vitest'
import { drawScene, OLD_FAULTS } from '../../differential/drawn/draw.js'
import { withOracle } from '../../differential/drawn/run.js'
import { makeTempDir } from '../../helpers/cluster.js'
import { NEEDS_PYTHON, skipFor } from '../../helpers/needs.js'
import { buildRelease, hasCommit, OLD_RELEASES } from '../../helpers/old-release.js'
import { findTracingLack } from '../../helpers/tracing-lack.js'
import { Random } from '../../sim/random.js'

const { commit } = OLD_RELEASES.find(({ name }) => name === 'release 0.7') as { commit: string }
const NEEDS = NEEDS_PYTHON.skip ? NEEDS_PYTHON : skipFor(findTracingLack())

it('the oracle finds the HEAD, the slow save and the deletion of release 0.7', NEEDS, async ({ skip }) => {
  skip(!hasCommit(commit), `this clone lacks commit ${commit}: \`git fetch --unshallow\` brings it`)
  const main = buildRelease(commit, await makeTempDir())
  const visitAll: Parameters<typeof withOracle>[1] = async (oracle) => {
    for (const { seed, what, shows } of OLD_FAULTS) {
      const scene = drawScene(new Random(seed), 16)
      // That release drops dates, which would be the first finding.
      for (const route of scene.plan.routes) Object.assign(route, { isDated: false, tagDigits: 0 })
      const finding = await oracle.visit(scene)
      expect(finding, what).toMatch(shows)
      expect(finding, what).toContain('the files differ')
    }
  }
  await withOracle(await makeTempDir(), visitAll, { main, keepsTimes: false })
})
