/**
 * Encodes the reasons why a node cannot vote, for hello and status messages. They serve
 * diagnosis, `forget-votes` and the guard on changes of the validators. They travel as a bit set, so that a peer cannot
 * choose the text that an operator reads.
 */

/** The position in this list gives the bit, from the second lowest on. New entries go to the end. */
const REASONS = [
  'journal-lost',
  'ledgers-lost',
  'parent-replaced',
  'history-incomplete',
  'lock-unreadable',
  'no-state',
  'no-program',
  'backlog',
  'unconfirmed',
  'awaits-observers',
  'observer-history',
  'cannot-execute'
] as const

/** `other` stands for the bits of a later release. */
export type NonVotingReason = (typeof REASONS)[number] | 'other'

/** The lowest bit distinguishes a node that has no such reason from one that does not report them. */
const IS_REPORTED = 1
const bitOf = (index: number): number => 2 << index

export function encodeNonVotingReasons(nonVotingReasons: readonly NonVotingReason[] | undefined): number {
  if (nonVotingReasons === undefined) return 0
  return REASONS.reduce(
    (bits, name, index) => (nonVotingReasons.includes(name) ? bits | bitOf(index) : bits),
    IS_REPORTED
  )
}

/** Returns the field for a hello or status, which is absent if the sender does not report it. */
export function decodeNonVotingReasons(bits: number): { nonVotingReasons?: NonVotingReason[] } {
  if ((bits & IS_REPORTED) === 0) return {}
  const nonVotingReasons: NonVotingReason[] = REASONS.filter((_, index) => (bits & bitOf(index)) !== 0)
  return { nonVotingReasons: bits >= bitOf(REASONS.length) ? [...nonVotingReasons, 'other'] : nonVotingReasons }
}
