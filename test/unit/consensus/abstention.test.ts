import { expect, it } from 'vitest'
import { Abstention, describeAbstention } from '../../../src/consensus/abstention.ts'
import { Validator } from './helpers.ts'

const CLOCK_MS = 100_000
const UNTIL_MS = 60_000
const AHEAD_MS = 1_000_000
const MEMBERS = new Set(['a', 'b', 'c', 'd'])

function abstentionAt(timeMs: number): Abstention {
  return new Abstention([{ cause: 'journal-lost', untilMs: UNTIL_MS }], CLOCK_MS, { seq: 4, timeMs })
}

it('there is none for who knows what it has said', () => {
  expect(new Abstention([], CLOCK_MS, { seq: 4, timeMs: 0 }).endedBy).toBe(0)
})

it('ends with a ledger of a later time, but not with one whose time is ahead of the clocks', () => {
  expect(abstentionAt(UNTIL_MS).endedBy).toBeNull()
  expect(abstentionAt(UNTIL_MS + 1).endedBy).toBe(4)
  const abstention = abstentionAt(AHEAD_MS)
  abstention.ledgerClosed({ seq: 5, timeMs: AHEAD_MS + 1 }, MEMBERS, 3)
  expect(abstention.endedBy).toBeNull()
  abstention.noteClock(AHEAD_MS + 2)
  abstention.ledgerClosed({ seq: 6, timeMs: AHEAD_MS + 2 }, MEMBERS, 3)
  expect(abstention.endedBy).toBe(6)
  // The clocks are set back: what it says now is known all the same.
  abstention.noteClock(CLOCK_MS)
  abstention.ledgerClosed({ seq: 7, timeMs: AHEAD_MS + 3 }, MEMBERS, 3)
  expect(abstention.endedBy).toBe(6)
})

it('ends with a ledger on which a quorum of the others had not voted yet, asked after the loss', () => {
  const close = (abstention: Abstention, seq: number): number | null => {
    abstention.ledgerClosed({ seq, timeMs: AHEAD_MS + seq }, MEMBERS, 3)
    return abstention.endedBy
  }
  const abstention = abstentionAt(AHEAD_MS)
  for (const validator of ['b', 'c']) abstention.noteVotedUntil(validator, 6)
  abstention.noteVotedUntil('stranger', 0)
  expect(close(abstention, 7)).toBeNull()
  abstention.noteVotedUntil('d', 8)
  expect(close(abstention, 8)).toBeNull()
  // It has gone on since, which says less.
  abstention.noteVotedUntil('d', 20)
  expect(close(abstention, 9)).toBe(9)
})

it('a validator votes on the ledger after that; its own word counts for nothing', () => {
  /** @param asked indices of those who say that they have not voted on the next ledger yet */
  const closeAfter = (...asked: number[]): (boolean | number | null)[] => {
    const validator = new Validator(4, { abstention: { cause: 'journal-lost', untilMs: AHEAD_MS } })
    const { core, unl } = validator
    const { seq } = core.tip
    for (const index of asked) validator.apply({ type: 'voted-until', validator: unl[index] as string, seq })
    expect(core.abstention).not.toBeNull()
    const ledger = validator.ledgerOf(1, 2, 3)
    const certificate = { seq: seq + 1, round: 0, hash: ledger.hash, signatures: [] }
    validator.apply({ type: 'certified', ledger, certificate })
    return [core.tip.seq, core.abstention !== null, core.abstentionEndedBy]
  }
  expect(closeAfter(0, 1, 2)).toEqual([7, true, null])
  expect(closeAfter(1, 2, 3)).toEqual([7, false, 7])
})

it.each([
  ['ledgers-lost', [true, false, true], /older than its journal/],
  ['parent-replaced', [true, false, false], /lost and replaced/],
  ['history-incomplete', [true, false, false], /missing or damaged/],
  ['lock-unreadable', [true, true, true], /cannot rebuild/]
] as const)('%s silences one of four, of three and of one validators: %j', (cause, expected, words) => {
  const reason = { cause, mayVoteFrom: 9 }
  const abstention = new Abstention([reason], CLOCK_MS, { seq: 4, timeMs: 0 })
  const silentAt = (seq: number) => [4, 3, 1].map((n) => abstention.reasonAt(seq, n, Math.min(n, 3)) === reason)
  expect(silentAt(8)).toEqual(expected)
  expect(silentAt(9)).toEqual([false, false, false])
  expect(describeAbstention(reason, 4, false)).toMatch(words)
  expect(describeAbstention(reason, 4, false)).toContain('before ledger 9')
})
