import { setImmediate } from 'node:timers/promises'
import { expect, it, onTestFinished, vi } from 'vitest'
import type { Settlement } from '../../../../src/engine/api/data.ts'
import { FastForward, type FastForwardOptions } from '../../../../src/engine/replication/execution/fast-forward.ts'
import { LedgerStoreError } from '../../../../src/storage/ledger/index.ts'
import { log } from '../../storage/ledger/chain.ts'
import { openStore, outputsOf, resultOf } from './execution-rig.ts'

const DAMAGE = new LedgerStoreError('damaged', 'a bit of it flipped')

/** Ledgers, each of which agrees on outputs that are not stored. */
async function setUp(
  fetchOutputs: FastForwardOptions['peers']['fetchOutputs'] = async () => outputsOf('answer'),
  length = 6
) {
  const { ledgers, close } = await openStore()
  for (let count = 0; count < length; count++) await close(resultOf('answer'))
  const told: number[] = []
  const backlog = { yieldToReturn: async () => {} }
  const answers = { hasUsers: true, give: async ({ ledger }: Settlement) => void told.push(ledger.header.seq) }
  const stopping = new AbortController()
  const fastForward = new FastForward({
    ledgers,
    peers: { fetchOutputs },
    answers,
    backlog,
    lifecycle: { signal: stopping.signal, fail: (error) => expect.fail(String(error)) },
    log
  })
  onTestFinished(async () => {
    stopping.abort()
    await fastForward.stop()
  })
  const untilTold = (seqs: number[]) => vi.waitFor(() => expect(told.toSorted()).toEqual(seqs), 30_000)
  return { ledgers, fastForward, answers, backlog, told, untilTold }
}

it('answers the ledgers around a damaged one', async () => {
  const { ledgers, fastForward, untilTold } = await setUp()
  const get = ledgers.get.bind(ledgers)
  ledgers.get = (seq) => (seq === 3 ? Promise.reject(DAMAGE) : get(seq))
  await fastForward.settle(1, 6)
  await untilTold([1, 2, 4, 5])
})

it('fetches and keeps after a restart what was missed around a damaged header', async () => {
  const { ledgers, fastForward, untilTold } = await setUp()
  const header = ledgers.header.bind(ledgers)
  ledgers.header = (seq) => (seq === 3 ? Promise.reject(DAMAGE) : header(seq))
  fastForward.resume(6)
  // The damaged header agrees on the outputs of ledger 2, and names the UNL of ledger 4.
  await untilTold([1, 3, 5])
  expect(await ledgers.hasOutputs(5)).toBe(true)
})

it('gives late answers immediately, while a peer keeps another ledger waiting', async () => {
  const { fastForward, untilTold } = await setUp(async (seq, _, signal) =>
    seq === 2 ? new Promise((resolve) => signal.addEventListener('abort', () => resolve(null))) : outputsOf('answer')
  )
  fastForward.resume(4)
  await untilTold([1, 3])
  expect(fastForward.isFetching).toBe(true)
  const later = vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 3000)
  onTestFinished(() => later.mockRestore())
  expect(fastForward.isFetching).toBe(false)
})

it('asks for every ledger before it gives up those that no peer has', async () => {
  const { fastForward, untilTold } = await setUp(async (seq) => (seq < 148 ? null : outputsOf('answer')), 150)
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })
  onTestFinished(() => void vi.useRealTimers())
  fastForward.resume(150)
  while (fastForward.waiting === 0) await setImmediate()
  while (fastForward.waiting > 0) {
    await setImmediate()
    vi.advanceTimersByTime(1000)
  }
  await untilTold([148, 149])
})

it('answers from the record, without a peer, a ledger that was executed just before a kill', async () => {
  const { ledgers, fastForward, untilTold } = await setUp(async () => null)
  for (const seq of [1, 2])
    await ledgers.executions.finish((await ledgers.link(seq))!, resultOf('answer'), outputsOf('answer'))
  await ledgers.executions.answerOnce((await ledgers.link(1))!, () => [])
  fastForward.resume(3)
  await untilTold([2])
})

it('reads no old ledger after a restart until a node without users has caught up', async () => {
  const { ledgers, fastForward, answers, backlog, untilTold } = await setUp()
  const header = vi.spyOn(ledgers, 'header')
  let endReturn = (): void => {}
  const returned = new Promise<void>((resolve) => {
    endReturn = resolve
  })
  answers.hasUsers = false
  backlog.yieldToReturn = () => returned
  onTestFinished(endReturn)
  fastForward.resume(4)
  await setImmediate()
  expect(header).not.toHaveBeenCalled()
  endReturn()
  await untilTold([1, 2, 3])
})
