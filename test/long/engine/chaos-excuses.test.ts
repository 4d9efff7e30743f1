/** Chaos must not take a node's own corruption for damage that it has done itself. */
import { ClassicLevel } from 'classic-level'
import { expect, it, onTestFinished } from 'vitest'
import { contractPaths } from '../../../src/config/index.ts'
import { Faults } from '../../chaos/faults.ts'
import { drawManifest, type FaultKind } from '../../chaos/manifest.ts'
import { ChaosNetwork } from '../../chaos/network.ts'
import { Timeline } from '../../chaos/timeline.ts'
import { Watch } from '../../chaos/watch.ts'
import { NEEDS_LINUX } from '../../helpers/needs.ts'

const REFUSAL = /A damaged ledger store/

async function startNetwork() {
  const settings = { validators: 4, observers: 0, threshold: 67, quorum: 3, roundtimeMs: 300, smallDisks: [] }
  const network = await ChaosNetwork.create(drawManifest(7, settings))
  const timeline = new Timeline()
  const watch = new Watch(network, timeline)
  onTestFinished(async () => {
    await watch.stop()
    await network.destroy(false)
  })
  await Promise.all(network.nodes.map((node) => node.start()))
  watch.start()
  await watch.untilInStep(1)
  const faults = new Faults(network, watch, timeline, () => false)
  const node = network.node(0)
  return {
    watch,
    hurt: (kind: FaultKind) => faults.run({ node: 0, kind, afterMs: 0, holdMs: 0, seed: 1 }),
    countRefusals: () => timeline.lines.filter((line) => line.includes('refused to start')).length,
    /** Behind the back of `faults`, as a bug of the node would. */
    async corrupt() {
      watch.expectDown(0)
      await node.stop()
      const store = new ClassicLevel(contractPaths(node.dir).ledgers)
      await store.put('/layout', 'garbage')
      await store.close()
    }
  }
}

it('a damaged ledger store is excused until it is replaced', NEEDS_LINUX, async () => {
  const { watch, hurt, corrupt, countRefusals } = await startNetwork()
  await hurt('ledgers-damaged')
  // Most damage is repaired in place, and this stands for some that shows later.
  if (countRefusals() === 0) {
    await corrupt()
    await hurt('kill')
  }
  expect(countRefusals()).toBe(1)
  await watch.untilInStep(watch.newest + 1)

  await corrupt()
  await hurt('kill')
  expect(countRefusals()).toBe(1)
  await expect(watch.until('the finding', () => false, 120_000)).rejects.toThrow(REFUSAL)
})

it('damage to other files excuses no damaged ledger store', NEEDS_LINUX, async () => {
  const { hurt, corrupt } = await startNetwork()
  await corrupt()
  await expect(hurt('journal-deleted')).rejects.toThrow(REFUSAL)
})
