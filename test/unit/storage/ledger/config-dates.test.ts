import { expect, it } from 'vitest'
import { ConfigDates } from '../../../../src/storage/ledger/config-dates.js'
import { hashOf, makeConfig } from '../../consensus/helpers.js'

const at = (wireVersion: number) => ({ ...makeConfig(4), wireVersion })
const taken = { hash: hashOf('record'), untilMs: 0 }

it('has idempotent batches only for expiries that no ledger of an older wire version could take', () => {
  const dates = new ConfigDates(at(6))
  expect(dates.idempotentAfterMs).toBe(Number.POSITIVE_INFINITY)
  dates.note({ seq: 5, timeMs: 1000, taken }, at(7))
  dates.note({ seq: 9, timeMs: 9000, taken }, { ...at(7), roundtimeMs: 77 })
  expect(dates.idempotentAfterMs).toBe(301_000)
})

it('has them immediately in a network that has never taken a batch', () => {
  const dates = new ConfigDates(at(2))
  dates.note({ seq: 1, timeMs: 1000 }, at(7))
  expect([dates.idempotentAfterMs, new ConfigDates(at(7)).idempotentAfterMs]).toEqual([0, 0])
})
