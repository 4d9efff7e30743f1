/** The rows in which an invited node becomes the second validator. Their clocks start with `join`. */

import type { NodeStatus } from '../../../dist/operator/admin-api/index.js'
import { waitUntil } from '../../../test/helpers/wait.ts'
import { startCpuClock } from '../processes.ts'
import { startChildrenClock } from './meter.ts'
import { PATIENCE_MS, type Row, type Scene, whenSynced } from './scene.ts'

const NAME = 'invited'
/** The warm-up keeps the first period from paying for the compiler. */
const LOAD = { inFlight: 50, seconds: 15, warmUpShare: 1 / 3 }

/** The returned function tells the cost so far. */
function startClocks(scene: Scene): () => string {
  const startMs = performance.now()
  const readAllS = startChildrenClock()
  const readOldMs = startCpuClock([scene.node.pid])
  return () => {
    const wallS = (performance.now() - startMs) / 1000
    const oldS = readOldMs() / 1000
    return `${wallS.toFixed(1)} s (CPU: new ${(readAllS() - oldS).toFixed(1)} s, old ${oldS.toFixed(1)} s)`
  }
}

function until(scene: Scene, what: string, holds: (status: NodeStatus) => boolean): Promise<unknown> {
  return waitUntil(what, async () => holds(await whenSynced(scene.second)), { timeoutMs: PATIENCE_MS, everyMs: 500 })
}

const untilComplete = (scene: Scene) => until(scene, 'the history', ({ outputsAwaited }) => outputsAwaited === 0)

/** Runs `goOn` after the first vote. */
const invitedRow = (goOn: (scene: Scene, cost: () => string, seconds?: number) => Promise<string>): Row => {
  let invitation = ''
  return {
    leaves: NAME,
    async prepare(scene) {
      await scene.leaveGeneratedState()
      await scene.remove(NAME)
      invitation = await scene.invite()
    },
    async run(scene, seconds) {
      const cost = startClocks(scene)
      await scene.hp('join', NAME, invitation, '--no-start')
      await scene.startSecond(NAME)
      await until(scene, 'the admission', ({ role }) => role === 'validator')
      // With two validators, an answer needs the votes of both.
      await scene.request()
      return `votes after ${cost()}, ${await goOn(scene, cost, seconds)}`
    },
    async finish(scene) {
      const { publicKey } = await whenSynced(scene.second)
      await scene.hp('unl', 'remove', 'node', NAME, publicKey, '--force', '--wait', '600')
      await scene.second.stop()
    }
  }
}

const countAwaited = async (scene: Scene) => (await whenSynced(scene.second)).outputsAwaited

/** Returns the answers per second. */
async function sendFor(scene: Scene, seconds: number): Promise<number> {
  const startMs = performance.now()
  let count = 0
  const send = async (): Promise<void> => {
    do {
      await scene.request()
      count++
    } while (performance.now() < startMs + 1000 * seconds)
  }
  await Promise.all(Array.from({ length: LOAD.inFlight }, send))
  return (1000 * count) / (performance.now() - startMs)
}

async function measureThroughput(scene: Scene, seconds: number) {
  await sendFor(scene, LOAD.warmUpShare * seconds)
  const before = await countAwaited(scene)
  const startMs = performance.now()
  const readCpuS = startChildrenClock()
  const rate = await sendFor(scene, seconds)
  const cpuMs = (1e6 * readCpuS()) / (rate * (performance.now() - startMs))
  const left = await countAwaited(scene)
  return {
    rate,
    left,
    fetched: before - left,
    text: `${rate.toFixed(0)} requests/s at ${cpuMs.toFixed(2)} CPU ms each`
  }
}

export const INVITED_ROWS = {
  'first-vote': invitedRow(async (scene) => `awaits ${await countAwaited(scene)} ledgers`),
  invited: invitedRow(async (scene, cost) => {
    await untilComplete(scene)
    const note = `has its history after ${cost()}`
    // A pruned node may offer only a part of its ledgers.
    if (scene.facts.first === 1) await scene.hp('ledger', 'show', NAME, '1')
    return note
  }),
  'invited-busy': invitedRow(async (scene, _, seconds = LOAD.seconds) => {
    const during = await measureThroughput(scene, seconds)
    await untilComplete(scene)
    const after = await measureThroughput(scene, seconds)
    const ratio = during.left > 0 ? (during.rate / after.rate).toFixed(2) : 'none, as the backfill ended too early'
    return `${during.text} while ${during.fetched} ledgers arrive, ${after.text} afterwards, ratio ${ratio}`
  })
}
