import { expect, it } from 'vitest'
import { formatFigures, measureDirectness, measureLedgers } from '../../../scripts/nat-lab/figures.ts'
import { talkAtAll } from '../../../scripts/nat-lab/talk.ts'
import type { NodeStatus } from '../../../src/operator/admin-api/index.ts'
import { checkOneChain } from '../../helpers/chain.ts'
import { warningsOf } from '../../helpers/warnings.ts'
import { createNetwork, describeLab } from '../../netns/setup.ts'

const NAMES = ['one', 'two', 'three', 'four']

const standsStill = ({ sync }: NodeStatus): boolean => sync === 'waiting-for-quorum' || sync === 'stalled'

describeLab('a partition', () => {
  it('of one of four stops nobody else, of two of four all, and either heals', async () => {
    const network = await createNetwork({
      contract: 'counter',
      nodes: NAMES.map((name) => ({ name }))
    })
    await network.start()
    const firstLedgerMs = await network.waitForFirstLedger()
    await network.waitUntilReady()

    // One alone: three go on, it learns what it missed.
    await network.internet.partition(['four'], ['one', 'two', 'three'])
    const { fromSeq: cutSeq } = await talkAtAll(network, ['one'], 10)
    const lonely = await network.node('four').process.waitFor('no quorum', standsStill)
    expect(lonely.seq).toBeLessThanOrEqual(cutSeq + 2)
    const healedOneMs = performance.now()
    await network.internet.heal()
    await network.waitForSeq(await network.newestSeq())
    const backAfterMs = performance.now() - healedOneMs
    await network.waitUntilReady()

    // Two and two: nobody closes a ledger, and a user's input waits.
    await network.internet.partition(['one', 'two'], ['three', 'four'])
    const user = await network.connect('one')
    user.send('add 1000\n')
    const splitSeq = await network.newestSeq()
    for (const node of network.processes) {
      // A standstill is reported only after many round times.
      const { seq } = await node.waitFor(
        'a standstill',
        (status) => standsStill(status) && /no ledger has closed/.test(warningsOf(status).join())
      )
      expect(seq).toBeLessThanOrEqual(splitSeq + 1)
    }
    expect(user.outputs).toEqual([])
    const healedTwoMs = performance.now()
    await network.internet.heal()
    await network.waitUntil('the answer', () => user.outputs.length > 0)
    const answeredAfterMs = performance.now() - healedTwoMs
    await network.waitUntilReady()
    const { fromSeq } = await talkAtAll(network, ['four'], 30)

    const figures = {
      firstLedgerMs,
      directness: await measureDirectness(network),
      ledgers: await measureLedgers(network, fromSeq, await network.newestSeq())
    }
    console.log(formatFigures('partitions', figures))
    console.log(
      `healed: one of four back after ${Math.round(backAfterMs)} ms, two of four close a ledger after ${Math.round(answeredAfterMs)} ms`
    )
    await network.waitUntilSettled()
    await network.stop()
    await checkOneChain(network.processes)
  })
})
