import { quorumOf, safeFaults } from '../../../src/consensus/quorum.ts'

/** A set of ledgers, one bit each. */
export type Ledgers = number

/** A lock or a pledge. */
export interface Bond {
  ledger: number
  isPledge: boolean
  /** The other ledgers that can show a quorum of prevotes from the bond's round or a later one. */
  newer: Ledgers
}

/** The rules that safety rests on. Timeouts, coordinators and valid values only choose among the votes that these allow. */
export interface Rules {
  n: number
  quorum: number
  byzantine: number
  /** Prevotes of round 0 that close a ledger. */
  unanimity: number
  /** Prevotes that allow a precommit. */
  prevotesToLock: number
  /** Whether a prevote in round 0 is a pledge. */
  pledges(isComplete: boolean): boolean
  /** Whether unanimous prevotes close a ledger. */
  closesAtOnce(isComplete: boolean, isFirstRound: boolean): boolean
  mayPrevote(bond: Bond | null, ledger: number): boolean
  /** Whether a quorum of prevotes from before a lock counts as newer than it. */
  countsOldQuorums: boolean
  /** Whether a prevote for `ledger`, or for nil, counts against a pledge. */
  dissents(ledger: number | null, pledged: number): boolean
  /** Whether a pledge or lock may be released. The Byzantine validators dissent, equivocate, or both. */
  isReleased(isPledge: boolean, honestDissenters: number): boolean
  /** What a restart makes of the bond in the journal. */
  restore(journaled: Bond | null): Bond | null
  /** Whether a validator knows after a restart that it has voted. */
  remembersVotes: boolean
}

export function has(ledgers: Ledgers, ledger: number): boolean {
  return ((ledgers >> ledger) & 1) === 1
}

/** The rules of protocols/consensus.md, with as many Byzantine validators as they claim to be safe against. */
export function rulesFor(n: number, threshold = 67): Rules {
  const quorum = quorumOf(n, threshold)
  const byzantine = safeFaults(n, quorum)
  return {
    n,
    quorum,
    byzantine,
    unanimity: n,
    prevotesToLock: quorum,
    pledges: (isComplete) => isComplete,
    closesAtOnce: (isComplete, isFirstRound) => isComplete && isFirstRound,
    mayPrevote: (bond, ledger) => bond === null || bond.ledger === ledger || has(bond.newer, ledger),
    countsOldQuorums: false,
    dissents: (ledger, pledged) => ledger !== null && ledger !== pledged,
    isReleased: (isPledge, honestDissenters) => isPledge && honestDissenters + byzantine > byzantine,
    restore: (journaled) => journaled,
    remembersVotes: true
  }
}

/** Each of these changes allows a fork, which the model must find. */
export const BROKEN: Record<string, (rules: Rules) => Partial<Rules>> = {
  'one more Byzantine validator': ({ byzantine }) => ({ byzantine: byzantine + 1 }),
  'a smaller quorum': ({ quorum }) => ({ quorum: quorum - 1 }),
  'a lock on too few prevotes': ({ quorum }) => ({ prevotesToLock: quorum - 1 }),
  'locks ignored': ({ mayPrevote }) => ({
    mayPrevote: (bond, ledger) => bond?.isPledge === false || mayPrevote(bond, ledger)
  }),
  'a lock given up for an older quorum': () => ({ countsOldQuorums: true }),
  'a lock released like a pledge': ({ isReleased }) => ({
    isReleased: (_, dissenters) => isReleased(true, dissenters)
  }),
  'a lock forgotten at a restart': () => ({ restore: (bond) => (bond?.isPledge ? bond : null) }),
  'a lock restored as a pledge': () => ({ restore: (bond) => bond && { ...bond, isPledge: true } }),
  'a pledge forgotten at a restart': () => ({ restore: (bond) => (bond?.isPledge ? null : bond) }),
  'votes forgotten at a restart': () => ({ remembersVotes: false }),
  'no pledges': () => ({ pledges: () => false }),
  'a pledge released by prevotes for nil': () => ({ dissents: (ledger, pledged) => ledger !== pledged }),
  'a pledge released by f dissenters': ({ byzantine }) => ({
    isReleased: (isPledge, honest) => isPledge && honest + byzantine >= byzantine
  }),
  'an equivocator that dissents counted twice': ({ byzantine }) => ({
    isReleased: (isPledge, honest) => isPledge && honest + 2 * byzantine > byzantine
  }),
  'closed by the prevotes of all but one': ({ n }) => ({ unanimity: n - 1 }),
  'closed by prevotes that are no pledges': () => ({ closesAtOnce: (_, isFirstRound) => isFirstRound }),
  'closed by the prevotes of all in a later round': () => ({ closesAtOnce: (isComplete) => isComplete })
}
