/** What keeps a node from voting, as it tells its peers. Only bits travel, so no peer chooses words that an operator reads. */

/** The position in this list gives the bit, from the second lowest on. New entries go to the end. */
const TOLD = [
  'journal-lost',
  'ledgers-lost',
  'parent-replaced',
  'history-incomplete',
  'lock-unreadable',
  'no-state',
  'no-program',
  'backlog'
] as const

/** `other` stands for the bits of a later release. */
export type NonVotingReason = (typeof TOLD)[number] | 'other'

/** The lowest bit tells a node without handicaps from a release that knows none. */
const TELLS = 1
const bitOf = (index: number): number => 2 << index

export function encodeNonVotingReasons(handicaps: readonly NonVotingReason[] | undefined): number {
  if (handicaps === undefined) return 0
  return TOLD.reduce((bits, name, index) => (handicaps.includes(name) ? bits | bitOf(index) : bits), TELLS)
}

/** Returns the field for a hello or status, which is absent if the sender does not tell. */
export function decodeNonVotingReasons(bits: number): { handicaps?: NonVotingReason[] } {
  if ((bits & TELLS) === 0) return {}
  const handicaps: NonVotingReason[] = TOLD.filter((_, index) => (bits & bitOf(index)) !== 0)
  return { handicaps: bits >= bitOf(TOLD.length) ? [...handicaps, 'other'] : handicaps }
}
