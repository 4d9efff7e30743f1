import type { BigIntStats } from 'node:fs'
import { expect, it } from 'vitest'
import { withLedgerValidators, withReadValidators } from '../../../src/adapters/http/validators.ts'

const NS = 1_800_000_000_123_456_789n
const DATE = 'Fri, 15 Jan 2027 08:00:00 GMT'
const OF_TIME = [
  `"${(NS / 10n ** 9n).toString(16)}-2a"`,
  `W/"2a-${(NS / 10n ** 6n).toString(16)}"`,
  `"${NS.toString(16)}2a"`,
  `"${NS.toString(36)}16"`,
  '"1800000000.12-42"',
  '"1800000000-42-77"'
]
const OF_CONTENT = [`"${'ab'.repeat(32)}"`, '"7"', 'W/"9e107d9d372bb6826bd81d3542a419d6"']
const ALL = ['last-modified', 'expires', 'etag']

/** Returns the headers that stay in a read, and those that stay in a ledger. */
function keptOf(etag: string, { areAgreed = true, date = DATE, links = new Map() } = {}): string[][] {
  const headers = Object.entries({ 'last-modified': date, expires: 'soon', etag })
  const response = { status: 200, headers, body: Buffer.alloc(0) }
  const entries = new Map([['file', { ino: 77n, mtimeMs: NS / 10n ** 6n } as BigIntStats]])
  const copy = { times: { areAgreed }, watch: { entries }, agreed: entries, links }
  const both = [withReadValidators(response, copy), withLedgerValidators(response, areAgreed)]
  return both.map((kept) => kept.headers.map(([name]) => name))
}

it('a response keeps its date and its tag where files have agreed times', () => {
  for (const tag of [...OF_TIME, ...OF_CONTENT]) expect(keptOf(tag), tag).toEqual([ALL, ALL])
})

it('a tag with an inode number goes', () => {
  for (const tag of ['"77-1800000000-42"', '"4d-2a-6651728988000"']) expect(keptOf(tag)[0]).toEqual(ALL.slice(0, 2))
  expect(keptOf(`"${2 ** 40 + 4096}-1800000000-42"`)[1]).toEqual(ALL.slice(0, 2))
})

it('a read drops the date of mirrored code, and of a file that the copy only links to', () => {
  expect(keptOf('"7"', { date: 'Sat, 01 Jan 2000 00:00:00 GMT' })[0]).toEqual([])
  expect(keptOf('"1800000000.12-42"', { links: new Map([['file', 1]]) })[0]).toEqual([])
})

it('without agreed times, only a tag stays that is not made of a time', () => {
  for (const tag of OF_CONTENT) expect(keptOf(tag, { areAgreed: false }), tag).toEqual([['etag'], []])
  for (const tag of OF_TIME) expect(keptOf(tag, { areAgreed: false }), tag).toEqual([[], []])
  expect(keptOf('"d41d8cd98f00b204"', { areAgreed: false })).toEqual([['etag'], ['etag']])
})
