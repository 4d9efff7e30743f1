/** What operators are told about a validator that ledgers leave out is a prediction. These scenes check it. */
import { expect, test } from 'vitest'
import { Lateness } from '../../../src/operator/diagnosis/lateness.ts'
import { findSlow } from '../../../src/operator/diagnosis/slow-validators.ts'
import type { NodeView } from '../../../src/operator/node-view.ts'
import { useCachedVerification } from '../../helpers/cached-verification.ts'
import { Random } from '../random.ts'
import { DELAY_MS, VirtualNet } from './virtual-net.ts'

useCachedVerification()

const SEEDS = [0, 1].map((offset) => Number(process.env.HP_SEED ?? 1) + offset)
/** These take more than the time to settle and the longest probation. */
const ANSWERS = 55

/** Four validators with a new project's round. The last one can be moved away, or stalled. */
async function startScene(seed: number) {
  const random = new Random(seed)
  const net = new VirtualNet(4, { roundtimeMs: 45_000 })
  const [others, last] = [net.members.slice(0, 3), net.members[3]!]
  const handicap = { distanceMs: 0, stalledUntilMs: 0 }
  net.link = (from, to) =>
    from === last || to === last ? Math.max(handicap.distanceMs, handicap.stalledUntilMs - performance.now()) : 0
  await net.start()
  const views = net.members.map(({ key, driver }) => {
    const peer = (other: string) => {
      const latencyMs = 2 * (DELAY_MS + ([key, other].includes(last.key) ? handicap.distanceMs : 0))
      return { connectedSince: 0, latencyMs, minLatencyMs: latencyMs }
    }
    const parts = { chain: { agreed: net.config }, network: { peer }, lateness: new Lateness() }
    return {
      ...parts,
      engine: { status: driver },
      publicKey: key,
      startedAtMs: Date.now() - 60_000
    } as unknown as NodeView
  })
  const verdicts = () =>
    views.map((view) =>
      findSlow(view, [])
        .map(({ explanation = 'warning' }) => explanation)
        .join()
    )
  const seen = new Set<string>()
  const ask = async (count: number, pauseMs = 1500): Promise<number[]> => {
    const times: number[] = []
    while (times.length < count) {
      await net.run(pauseMs)
      times.push(...(await others[times.length % others.length]!.measure(1)))
      for (const view of views) view.lateness.poll(view)
      for (const verdict of verdicts()) seen.add(verdict)
    }
    return times
  }
  const expectTakenBack = async (): Promise<void> => {
    // An answer takes two ledgers, and the longest probation has 64. Each validator has its own opinion.
    for (let left = 12; left > 0; left--) if (Math.max(...(await ask(3))) === 4 * DELAY_MS) break
    expect(await ask(3)).toEqual(Array(3).fill(4 * DELAY_MS))
    expect(verdicts()).toEqual(['', '', '', ''])
    expect(last.ledgers.at(-1)?.ledger.header.proposals).toHaveLength(4)
  }
  return { random, last, handicap, ask, verdicts, seen, expectTakenBack }
}

test.each(SEEDS)('a validator that has stalled gets no warning, and is taken back unaided (seed %i)', async (seed) => {
  const { random, handicap, ask, seen, expectTakenBack } = await startScene(seed)
  // Each relapse doubles the probation, up to the longest.
  for (let stalls = 0; stalls < 5; stalls++) {
    handicap.stalledUntilMs = performance.now() + random.between(500, 2000)
    await ask(4, 0)
    await expectTakenBack()
    await ask(1, 20_000)
  }
  expect([...seen].sort()).toEqual(['', 'recent'])
})

test.each(SEEDS)('a distant validator gets no warning, and is taken back when it is near (seed %i)', async (seed) => {
  const { random, handicap, ask, verdicts, seen, expectTakenBack } = await startScene(seed)
  handicap.distanceMs = random.between(20, 150)
  await ask(ANSWERS)
  expect(verdicts()).toEqual(Array(4).fill('distant'))
  expect(seen).not.toContain('warning')
  handicap.distanceMs = 0
  await expectTakenBack()
})

test.each(SEEDS)('the others warn of a validator that lacks CPU time, until it has more (seed %i)', async (seed) => {
  const { random, last, ask, verdicts, expectTakenBack } = await startScene(seed)
  last.executionMs = random.between(150, 450)
  await ask(ANSWERS)
  expect(verdicts().slice(0, 3)).toEqual(Array(3).fill('warning'))
  last.executionMs = 0
  await expectTakenBack()
})

test('the answer that meets a stalled validator takes fifteen message delays, and the next one seven', async () => {
  const { handicap, ask } = await startScene(1)
  await ask(2, 0)
  handicap.stalledUntilMs = performance.now() + 2000
  expect(await ask(2, 0)).toEqual([15 * DELAY_MS, 7 * DELAY_MS])
})
