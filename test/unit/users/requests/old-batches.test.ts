import { pino } from 'pino'
import { expect, it } from 'vitest'
import { REQUEST_BATCH } from '../../../../src/base/codec/index.ts'
import { OldBatches, type SearchedLedgers, searchLedgers } from '../../../../src/users/requests/service/old-batches.ts'

const { signal } = new AbortController()

/** Ledgers with halts between them, of which every third takes a batch. */
function makeChain(first: number) {
  let [timeMs, untilMs, hash] = [0, 0, '']
  const batches: { id: string; expiryMs: number; seq: number }[] = []
  const chain = Array.from({ length: 200 }, (_, seq) => {
    timeMs += seq % 37 === 0 ? 3_600_000 : 20_000
    const inputs =
      seq % 3 === 1
        ? [{ id: `b${seq}`, expiryMs: timeMs + [0, 45_000, REQUEST_BATCH.lifeMs][(seq % 5) % 3]!, seq }]
        : []
    for (const batch of inputs) [untilMs, hash] = [Math.max(untilMs, batch.expiryMs), batch.id]
    batches.push(...inputs)
    const header = { seq, timeMs, ...(hash !== '' && { taken: { hash, untilMs } }) }
    return { header, inputs: inputs.map(({ id }) => ({ kind: 'batch', id, batch: {} })) }
  })
  const at = (seq: number) => (seq < first ? undefined : chain[seq])
  const ledgers = {
    first: () => first,
    tip: () => ({ seq: chain.length - 1 }),
    header: async (seq: number) => at(seq)?.header ?? null,
    get: async (seq: number) => (at(seq) ? { ledger: at(seq) } : null)
  } as unknown as SearchedLedgers
  return { ledgers, lastMs: timeMs, batches: batches.filter(({ expiryMs }) => expiryMs <= timeMs) }
}

it('finds the ledger of every batch, and knows that others have expired', async () => {
  const { ledgers, batches, lastMs } = makeChain(0)
  for (const { id, expiryMs, seq } of batches) {
    expect(await searchLedgers(ledgers, id, expiryMs, signal)).toEqual({ status: 'taken', seq })
    expect(await searchLedgers(ledgers, 'other', expiryMs, signal)).toEqual({ status: 'expired' })
  }
  expect(await searchLedgers(ledgers, 'other', lastMs + 1, signal)).toEqual({ status: 'unknown' })
})

it('never calls a batch of a pruned ledger expired', async () => {
  for (const first of [1, 2, 75, 76, 111, 199]) {
    const { ledgers, batches } = makeChain(first)
    for (const { id, expiryMs, seq } of batches) {
      const expected = seq < first ? { status: 'unknown' } : { status: 'taken', seq }
      expect(await searchLedgers(ledgers, id, expiryMs, signal)).toEqual(expected)
    }
  }
})

it('searches for one origin at a time, and takes an unreadable ledger for no answer', async () => {
  const { ledgers, batches } = makeChain(0)
  const { id, expiryMs } = batches[5]!
  const broken = { ...ledgers, older: { awaited: null } as never, get: () => Promise.reject(new Error('damaged')) }
  const old = new OldBatches({ ledgers: broken, signal, log: pino({ level: 'silent' }) })
  const statuses = ['10.0.0.1', '10.0.0.1', '10.0.0.2', '10.0.0.3'].map((origin) => old.find(id, expiryMs, origin))
  expect(await Promise.all(statuses)).toEqual([{ status: 'unknown' }, 'busy', { status: 'unknown' }, 'busy'])
})

it('says so if a ledger that it needs is still to be fetched', async () => {
  const { ledgers, batches } = makeChain(0)
  const { id, expiryMs } = batches[5]!
  const recent = { ...ledgers, older: { awaited: { first: 1, last: 9 } } as never, get: async () => null }
  const old = new OldBatches({ ledgers: recent, signal, log: pino({ level: 'silent' }) })
  expect(await old.find(id, expiryMs, '10.0.0.1')).toBe('awaited')
})
