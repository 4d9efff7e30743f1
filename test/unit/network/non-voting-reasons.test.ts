import { expect, it } from 'vitest'
import { Status } from '../../../src/base/codec/pb/network.ts'
import { encodeNonVotingReasons } from '../../../src/network/non-voting-reasons.ts'
import { decodeStatus } from '../../../src/network/protocols/status-exchange.ts'

const decoded = (nonVotingReasons: number) =>
  decodeStatus(Status.encode({ lcl: new Uint8Array(32), nonVotingReasons })).nonVotingReasons

it('distinguishes a node that can vote from a release that reports no reasons', () => {
  expect(decoded(encodeNonVotingReasons([]))).toEqual([])
  expect(decoded(encodeNonVotingReasons(undefined))).toBeUndefined()
})

it('keeps the bits of protocols/network.md', () => {
  expect(encodeNonVotingReasons(['journal-lost', 'lock-unreadable', 'backlog'])).toBe(1 + 2 + 32 + 256)
  expect(decoded(1 + 4 + 8 + 16)).toEqual(['ledgers-lost', 'parent-replaced', 'history-incomplete'])
  expect(decoded(1 + 64 + 128)).toEqual(['no-state', 'no-program'])
  expect(decoded(1 + 512 + 1024 + 2048)).toEqual(['unconfirmed', 'awaits-observers', 'observer-history'])
  expect(decoded(1 + 4096)).toEqual(['cannot-execute'])
})

it('treats any unknown bit as a reason for not voting', () => {
  expect(decoded(1 + 8192)).toEqual(['other'])
  expect(decoded(1 + 2 ** 31)).toEqual(['other'])
})
