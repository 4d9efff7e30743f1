import { pino } from 'pino'
import { expect, it, onTestFinished, vi } from 'vitest'
import { encodeLedgerRecord } from '../../../../src/base/codec/index.ts'
import { CatchUp } from '../../../../src/engine/replication/history/catch-up.ts'
import { SlowSources, type Source } from '../../../helpers/slow-sources.ts'
import { GENESIS, makeChain, ZERO } from '../../storage/ledger/chain.ts'

const RECORDS = makeChain(1).map(({ ledger, certificate }) =>
  encodeLedgerRecord(ledger, certificate, GENESIS.config.unl)
)
const RUBBISH = new Uint8Array(4_000_000)
/** Its answer is never complete before the request times out. */
const ENDLESS: Source = { answers: () => [RUBBISH], bytesPerSecond: 10_000 }

function setUp(sources: Record<string, Source>, peersAt: string[]) {
  const { network } = new SlowSources(sources, () => RECORDS)
  const node = { tip: 0, gaps: [] as string[] }
  const catchUp = new CatchUp({
    onFailure: (error) => expect.unreachable(String(error)),
    log: pino({ level: 'silent' }),
    tip: () => node.tip,
    link: async () => ({ link: ZERO, config: GENESIS.config }),
    peersAt: () => peersAt,
    fetch: (peer, request, options) => network.requestStream(peer, 'ledgers', request, options),
    adopt: async ({ header }) => {
      node.tip = header.seq
    },
    onBadLedger: () => {},
    onGap: async (peers) => void node.gaps.push(...peers),
    gapPatienceMs: 0
  })
  onTestFinished(() => catchUp.stop())
  return { node, catchUp }
}

it('fetches a missed ledger immediately, while a stranger sends an endless answer to an older request', async () => {
  const { node, catchUp } = setUp({ stranger: ENDLESS, honest: {} }, [])
  catchUp.hear(900, 'stranger')
  await vi.advanceTimersByTimeAsync(100_000)
  catchUp.hear(1, 'honest')
  await vi.advanceTimersByTimeAsync(300)
  expect(node.tip).toBe(1)
})

it('finds that nobody keeps the next ledger, while two strangers take turns with endless answers', async () => {
  const sources = { pruned: { answers: () => [] }, first: ENDLESS, second: ENDLESS }
  const { node, catchUp } = setUp(sources, Object.keys(sources))
  for (let seconds = 0; seconds < 190 && node.gaps.length === 0; seconds++) {
    for (const peer of Object.keys(sources)) catchUp.hear(900, peer)
    await vi.advanceTimersByTimeAsync(1000)
  }
  expect(node.gaps).toEqual(['pruned'])
})
