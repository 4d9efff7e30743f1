import { expect, it } from 'vitest'
import type { Ledger, VoteKind, VoteSet } from '../../../src/base/model/index.ts'
import { WIRE } from '../../../src/base/model/wire.ts'
import { closeLedger } from '../../../src/consensus/close-ledger.ts'
import type { ConsensusEffect, Lock } from '../../../src/consensus/events.ts'
import { InvariantError, Invariants, type InvariantsOptions } from '../../../src/consensus/invariants.ts'
import { hashOf, makeConfig, makeProposal, RESULT, TIP } from './helpers.ts'

const config = makeConfig(4)
const { unl } = config
const seq = TIP.seq + 1

function ledgerOf(validators: string[], tip = TIP): Ledger {
  const proposals = validators.map((validator) => makeProposal(validator))
  return closeLedger(tip, proposals, config)
}

const X = ledgerOf(unl.slice(1))
const Y = ledgerOf(unl.slice(0, 3))
const OF_ALL = ledgerOf(unl)
const ORPHAN = ledgerOf(unl.slice(1), { ...TIP, hash: hashOf('other parent') })

function votesFor({ hash }: Ledger, round: number, signers = unl.slice(1)): VoteSet {
  return { seq, round, hash, signatures: signers.map((validator) => ({ validator, signature: new Uint8Array(64) })) }
}

function lockOn(ledger: Ledger, round: number, prevotes: VoteSet | null = votesFor(ledger, round)): Lock {
  return { round, ledger, proposals: [], prevotes }
}

function vote(kind: VoteKind, round: number, ledger: Ledger | null, lock: Lock | null = null): ConsensusEffect {
  const proposals = ledger?.header.proposals ?? []
  return { type: 'vote', seq, round, kind, hash: ledger?.hash ?? null, proposals, lock, unl }
}

function candidate(round: number, prevotes: VoteSet | null): ConsensusEffect {
  return { type: 'candidate', seq, round, hash: X.hash, proposals: X.header.proposals, prevotes, unl }
}

function evidence(prevotes: VoteSet | null, dissenters = 0): Partial<InvariantsOptions> {
  return { releaseEvidence: () => ({ prevotes, dissenters: new Set(unl.slice(1, 1 + dissenters)) }) }
}

function makeInvariants(options: Partial<InvariantsOptions> = {}): Invariants {
  return new Invariants({
    self: unl[0]!,
    tip: TIP,
    config,
    wire: WIRE.newest,
    journaled: null,
    isAbstaining: () => false,
    releaseEvidence: () => ({ prevotes: null, dissenters: new Set() }),
    ...options
  })
}

const ATTEST = { type: 'attest' as const, seq, lcl: TIP.hash, result: RESULT }
const PROPOSE = { ...ATTEST, type: 'propose' as const, slow: [] }
const LOCK = vote('precommit', 2, X, lockOn(X, 2))
const PLEDGE = vote('prevote', 0, OF_ALL, lockOn(OF_ALL, 0, null))
const FOR_Y = vote('prevote', 4, Y)
const JOURNALED = { seq, proposal: null, votes: [{ round: 2, kind: 'precommit' as const, hash: X.hash }], lock: null }
const lockedWith = (signers: string[]) => vote('precommit', 1, X, lockOn(X, 1, votesFor(X, 1, signers)))

it.each<[string, string, ConsensusEffect[], Partial<InvariantsOptions>?]>([
  ['an observer', 'may not vote', [PROPOSE], { self: hashOf('observer') }],
  ['an abstaining validator', 'may not vote', [FOR_Y], { isAbstaining: () => true }],
  ['another seq', 'another ledger than', [{ ...ATTEST, seq: seq + 1 }]],
  ['another parent', 'does not build on', [{ ...PROPOSE, lcl: X.hash }]],
  ['two proposals', 'follows the proposal', [PROPOSE, PROPOSE]],
  ['two attestations', 'follows another', [ATTEST, ATTEST]],
  ['a changed result', 'another result', [ATTEST, { ...PROPOSE, result: { ...RESULT, status: 'failed' } }]],
  ['two prevotes', 'repeats or precedes', [vote('prevote', 4, null), FOR_Y]],
  ['a prevote after the precommit', 'repeats or precedes', [vote('precommit', 4, null), FOR_Y]],
  ['a vote against the journal', 'repeats or precedes', [vote('precommit', 2, null)], { journaled: JOURNALED }],
  ['an earlier round', 'has left', [FOR_Y, LOCK]],
  ['a ledger of too few proposals', 'not built here', [vote('prevote', 1, ledgerOf(unl.slice(2)))]],
  ['a broken lock', 'against the lock', [LOCK, FOR_Y]],
  ['a broken journaled lock', 'against the lock', [FOR_Y], { journaled: { ...JOURNALED, lock: lockOn(X, 2) } }],
  ['a release by older prevotes', 'against the lock', [LOCK, FOR_Y], evidence(votesFor(Y, 1))],
  ['a release by prevotes of this round', 'against the lock', [LOCK, FOR_Y], evidence(votesFor(Y, 4))],
  ['a release by prevotes for a third ledger', 'against the lock', [LOCK, FOR_Y], evidence(votesFor(OF_ALL, 3))],
  ['a release of a lock by dissenters', 'against the lock', [LOCK, FOR_Y], evidence(null, 3)],
  ['a release of a pledge by one dissenter', 'against the lock', [PLEDGE, FOR_Y], evidence(null, 1)],
  ['a missing pledge', 'without a pledge', [vote('prevote', 0, OF_ALL)]],
  ['a missing lock', 'without a lock', [vote('precommit', 1, X)]],
  ['a lock on another ledger', 'lock on another ledger', [vote('precommit', 1, X, lockOn(Y, 1))]],
  ['a lock on another parent', 'not on the next ledger', [vote('precommit', 1, ORPHAN, lockOn(ORPHAN, 1))]],
  ['too few prevotes', 'lacks a quorum', [lockedWith(unl.slice(2))]],
  ['a repeated prevote', 'lacks a quorum', [lockedWith([...unl.slice(2), unl[2]!])]],
  ['the prevote of a stranger', 'lacks a quorum', [lockedWith([...unl.slice(2), hashOf('stranger')])]],
  ['two candidates', 'follows another', [candidate(1, null), candidate(1, null)]],
  ['a nomination without prevotes', 'the coordinator', [candidate(2, null)]],
  ['a candidate with prevotes of its round', 'an earlier round', [candidate(2, votesFor(X, 2))]]
])('refuses %s', (_, broken, effects, options) => {
  const invariants = makeInvariants(options)
  for (const effect of effects.slice(0, -1)) invariants.check(effect)
  expect(() => invariants.check(effects.at(-1)!)).toThrow(broken)
})

it.each<[string, ConsensusEffect[], Partial<InvariantsOptions>]>([
  ['a lock that a quorum has released', [ATTEST, PROPOSE, LOCK, FOR_Y], evidence(votesFor(Y, 2))],
  ['a pledge that two dissenters have released', [PLEDGE, FOR_Y], evidence(null, 2)]
])('allows a prevote against %s', (_, effects, options) => {
  const invariants = makeInvariants(options)
  for (const effect of effects) expect(() => invariants.check(effect)).not.toThrow()
})

it('refuses to close a ledger without its certificate', () => {
  const closing = (ledger: Ledger, votes: VoteSet, isUnanimous?: true) => () =>
    makeInvariants().checkClosed({ ledger, certificate: { ...votes, isUnanimous } })
  expect(closing(X, votesFor(X, 1))).not.toThrow()
  expect(closing(OF_ALL, votesFor(OF_ALL, 0, unl), true)).not.toThrow()
  expect(closing(X, votesFor(X, 1, unl.slice(2)))).toThrow(InvariantError)
  expect(closing(ORPHAN, votesFor(ORPHAN, 1))).toThrow('does not follow')
  expect(closing(OF_ALL, votesFor(OF_ALL, 0), true)).toThrow('pledges of all')
  expect(closing(X, votesFor(X, 0, unl), true)).toThrow('pledges of all')
})
