import { expect, it } from 'vitest'
import { type Contact, explainCutOff } from '../../../src/operator/diagnosis/cut-off.ts'

/** One of four validators, late in an idle round. */
const IDLE: Contact = {
  isForked: false,
  isFetching: false,
  isStandstill: false,
  isOnlyValidator: false,
  reachesQuorum: true,
  ledgerAgeMs: 44_000,
  roundtimeMs: 45_000
}

it.each<[string, Partial<Contact>]>([
  ['an idle network', {}],
  ['fetching the newest ledger', { isFetching: true }],
  ['the only validator, which cannot write', { isStandstill: true, isOnlyValidator: true }],
  ['a clock that is an hour ahead', { ledgerAgeMs: 3_600_000 }]
])('is not cut off: %s', (_, contact) => {
  expect(explainCutOff({ ...IDLE, ...contact })).toBeNull()
})

it.each<[string, Partial<Contact>, string]>([
  ['a lost quorum, within the round', { reachesQuorum: false }, 'fewer validators'],
  ['connections over which nothing comes', { isStandstill: true }, 'no ledger closes'],
  ['a return after an hour', { isFetching: true, ledgerAgeMs: 3_600_000 }, 'still fetching'],
  ['an abandoned branch', { isForked: true }, 'abandoned']
])('is cut off: %s', (_, contact, words) => {
  expect(explainCutOff({ ...IDLE, ...contact })).toContain(words)
})
