import { expect, it } from 'vitest'
import { type Contact, explainCutOff } from '../../../src/operator/cut-off.js'

/** One of four validators, late in an idle round. */
const IDLE: Contact = {
  isForked: false,
  isFetching: false,
  isStandstill: false,
  present: 4,
  needed: 3,
  lastClose: { present: 4, agoMs: 44_000 },
  ledgerAgeMs: 44_000,
  roundtimeMs: 45_000
}
const BY_ONE = { present: 1, lastClose: { present: 1, agoMs: 44_000 } }

it.each<[string, Partial<Contact>]>([
  ['an idle network', {}],
  ['the loss of one validator', { present: 3 }],
  ['an observer that gets its ledgers through one validator', BY_ONE],
  ['lost connections, just after a ledger', { present: 1, lastClose: { present: 4, agoMs: 100 } }],
  ['fetching the newest ledger', { isFetching: true }],
  ['a clock that is an hour ahead', { ledgerAgeMs: 3_600_000 }]
])('is not cut off: %s', (_, contact) => {
  expect(explainCutOff({ ...IDLE, ...contact })).toBeNull()
})

it.each<[string, Partial<Contact>, string]>([
  ['a lost quorum, within the round', { present: 2 }, '2 of the 3 validators'],
  ['a start without peers', { present: 1, lastClose: null }, '1 of the 3 validators'],
  ['an observer that loses its only validator', { ...BY_ONE, present: 0 }, '0 of the 3 validators'],
  ['an observer whose validator is cut off', { ...BY_ONE, isStandstill: true }, '1 of the 3 validators'],
  ['connections over which nothing comes', { isStandstill: true }, 'no ledger closes'],
  ['a return after an hour', { isFetching: true, ledgerAgeMs: 3_600_000 }, 'still fetching'],
  ['an abandoned branch', { isForked: true }, 'abandoned']
])('is cut off: %s', (_, contact, words) => {
  expect(explainCutOff({ ...IDLE, ...contact })).toContain(words)
})
