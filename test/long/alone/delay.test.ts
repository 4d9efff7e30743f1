/** Compares latencies with and without a delay, so the load on the machine must not change in between. */
import { expect, it } from 'vitest'
import {
  formatFigures,
  measureDirectness,
  measureLedgers,
  type Spread,
  spreadOf
} from '../../../scripts/nat-lab/figures.ts'
import type { LabNetwork } from '../../../scripts/nat-lab/network.ts'
import { talkAtAll } from '../../../scripts/nat-lab/talk.ts'
import { checkOneChain } from '../../helpers/chain.ts'
import { createNetwork, describeLab } from '../../netns/setup.ts'

const NAMES = ['one', 'two', 'three', 'four']
const DELAY_MS = 150
/** Proposals and prevotes. */
const DELAYS_OF_A_LEDGER = 2
/** The first proposal to those who have no input, a ledger, and the attestations, all of the same outputs. */
const DELAYS_OF_AN_ANSWER = 1 + DELAYS_OF_A_LEDGER + 1
const SLACK = 1.5
const ANSWERS = 10
const LEDGERS = 20

async function measure(network: LabNetwork): Promise<{ ledgers: Spread; answers: Spread }> {
  // One user alone, who waits until the network is idle again.
  const user = await network.connect('two')
  const answersMs: number[] = []
  await user.ask('add 1\n')
  while (answersMs.length < ANSWERS) {
    const startMs = performance.now()
    await user.ask('add 1\n')
    answersMs.push(performance.now() - startMs)
    await network.waitForSeq((await network.newestSeq()) + 1)
  }
  // Users at all nodes: one ledger after another.
  const { fromSeq } = await talkAtAll(network, NAMES, LEDGERS)
  return { ledgers: await measureLedgers(network, fromSeq + 1, fromSeq + LEDGERS), answers: spreadOf(answersMs) }
}

describeLab('a wide network', () => {
  it(`closes ledgers within ${SLACK} times the message delays that consensus needs`, async () => {
    const network = await createNetwork({
      contract: 'counter',
      nodes: NAMES.map((name) => ({ name })),
      config: { roundtime: 2000 }
    })
    await network.internet.setDelay(DELAY_MS)
    await network.start()
    const firstLedgerMs = await network.waitForFirstLedger()
    await network.waitUntilReady()
    const { ledgers, answers } = await measure(network)
    const directness = await measureDirectness(network)
    // What the machine itself takes, which other programs may slow down, is not the network's.
    await network.internet.setDelay(0)
    const without = await measure(network)
    console.log(formatFigures(`${DELAY_MS} ms each way`, { firstLedgerMs, directness, ledgers, answers }))
    console.log(formatFigures('no delay', without))
    // The users wait for the attestations before they send the inputs of the next ledger.
    expect(ledgers.p50 - without.ledgers.p50).toBeLessThanOrEqual(SLACK * (DELAYS_OF_A_LEDGER + 1) * DELAY_MS)
    expect(answers.p50 - without.answers.p50).toBeLessThanOrEqual(SLACK * DELAYS_OF_AN_ANSWER * DELAY_MS)
    // Nothing is faster than the delay, else it was not there.
    expect(ledgers.p50).toBeGreaterThanOrEqual(DELAYS_OF_A_LEDGER * DELAY_MS - 5)
    await network.waitUntilSettled()
    await network.stop()
    await checkOneChain(network.processes)
  })
})
