import { expect, it } from 'vitest'
import { Status } from '../../../src/codec/pb/network.js'
import { encodeNonVotingReasons } from '../../../src/network/non-voting-reasons.js'
import { decodeStatus } from '../../../src/network/protocols/status-exchange.js'

const told = (handicaps: number) => decodeStatus(Status.encode({ lcl: new Uint8Array(32), handicaps })).handicaps

it('tells a node without handicaps from a release that knows none', () => {
  expect(told(encodeNonVotingReasons([]))).toEqual([])
  expect(told(encodeNonVotingReasons(undefined))).toBeUndefined()
})

it('keeps the bits of protocols/network.md', () => {
  expect(encodeNonVotingReasons(['journal-lost', 'lock-unreadable', 'backlog'])).toBe(1 + 2 + 32 + 256)
  expect(told(1 + 4 + 8 + 16)).toEqual(['ledgers-lost', 'parent-replaced', 'history-incomplete'])
  expect(told(1 + 64 + 128)).toEqual(['no-state', 'no-program'])
})

it('takes any unknown bit for a handicap', () => {
  expect(told(1 + 512)).toEqual(['other'])
  expect(told(1 + 2 ** 31)).toEqual(['other'])
})
