/**
 * The last check before this validator signs anything.
 *
 * A signature cannot be taken back, and a validator that breaks the voting rules through a bug counts as Byzantine.
 * `Invariants` therefore sees every proposal, attestation, vote and candidate before it leaves the core, and every
 * ledger that the core closes by its own count. It keeps its own record of what was signed and counts
 * signatures itself, so a fault in the state of `Decision` does not deceive it too. A broken rule throws, and
 * the node stops.
 *
 * Each rule concerns only what this validator does with the evidence that it holds. None assumes that other validators
 * are honest or that quorums agree, so no message can break one, however many validators lie. The journal is taken as
 * the starting point and is not judged, so no torn or salvaged journal can break one either.
 *
 * For example, after a precommit for X in round 2, a prevote for Y in round 4 passes only with a quorum of prevotes
 * for Y from round 2 or 3. protocols/consensus.md, "Invariants", lists the rules.
 */

import type { ConsensusConfig, ExecutionResult, Hash, PublicKey, VoteKind, VoteSet } from '../base/model/index.ts'
import { type LedgerTip, resultKeyOf } from './close-ledger.ts'
import type { Closed } from './closing.ts'
import type { ConsensusEffect, Journaled, Lock } from './events.ts'
import { quorumOf, safeFaults } from './quorum.ts'
import { mayCloseUnanimously } from './unanimity.ts'

type Effect<Type> = Extract<ConsensusEffect, { type: Type }>

const REMEDY =
  'The message was not signed or acted on. The cause is a fault in hp-p2p or in this machine, and not a peer. Keep the log and a copy of hist/journal, and report them to the maintainers of hp-p2p. Then start the node again. Do not delete the journal, because it keeps this validator from contradicting its votes'

/** The core was about to break a rule on which safety rests. The node must stop. */
export class InvariantError extends Error {
  override readonly name = 'InvariantError'
  readonly seq: number
  readonly round: number

  constructor(broken: string, seq: number, round: number) {
    super(`an invariant of consensus is broken in ledger ${seq}, round ${round}: ${broken}. ${REMEDY}`)
    this.seq = seq
    this.round = round
  }
}

export interface InvariantsOptions {
  self: PublicKey
  tip: Pick<LedgerTip, 'seq' | 'hash'>
  config: ConsensusConfig
  wire: number
  /** This validator's messages for the ledger after `tip`, from before a restart. */
  journaled: Journaled | null
  isAbstaining: () => boolean
  /** What the core holds that may release a lock or a pledge in this round. */
  releaseEvidence: (round: number) => ReleaseEvidence
}

export interface ReleaseEvidence {
  /** The prevotes in the candidate of the round's coordinator. */
  prevotes: VoteSet | null
  /** The validators that have prevoted against the pledge in earlier rounds, or have made two proposals. */
  dissenters: ReadonlySet<PublicKey>
}

/** Orders the votes of one ledger: by round, and the prevote before the precommit. */
function positionOf({ round, kind }: { round: number; kind: VoteKind }): number {
  return 2 * round + (kind === 'precommit' ? 1 : 0)
}

/** Checks the messages for one ledger. A check costs at most one pass over the signatures of a quorum. */
export class Invariants {
  readonly #options: InvariantsOptions
  readonly #seq: number
  readonly #members: ReadonlySet<PublicKey>
  readonly #quorum: number
  /** Once true, no proposal and no attestation follows. */
  #hasProposed: boolean
  /** Once set, no attestation follows, and the proposal carries this result. */
  #attested: ExecutionResult | null
  /** The highest round of any vote or candidate. It never falls. */
  #round = 0
  /** The position of the last vote. It rises with every vote, so no round has two votes of one kind. */
  #lastVote = -1
  /** The round of the last candidate. It rises with every candidate. Candidates are not journaled. */
  #lastCandidate = 0
  /** The last lock or pledge that was journaled. A released pledge stays here, so each release is checked. */
  #lock: Lock | null

  constructor(options: InvariantsOptions) {
    const { tip, config, journaled } = options
    this.#options = options
    this.#seq = tip.seq + 1
    this.#members = new Set(config.unl)
    this.#quorum = quorumOf(config.unl.length, config.threshold)
    this.#hasProposed = journaled !== null && journaled.proposal !== null
    this.#attested = journaled?.attested ?? null
    this.#lock = journaled?.lock ?? null
    for (const vote of journaled?.votes ?? []) {
      this.#round = Math.max(this.#round, vote.round)
      this.#lastVote = Math.max(this.#lastVote, positionOf(vote))
    }
  }

  /** Checks an effect that makes the driver sign, and records it. Other effects pass. @throws InvariantError */
  check(effect: ConsensusEffect): void {
    if (effect.type === 'propose' || effect.type === 'attest') this.#checkResult(effect)
    else if (effect.type === 'vote') this.#checkVote(effect)
    else if (effect.type === 'candidate') this.#checkCandidate(effect)
  }

  /** Checks a ledger that the votes counted here have closed. @throws InvariantError */
  checkClosed({ ledger, certificate }: Closed): void {
    const { tip, config, wire } = this.#options
    const { round, isUnanimous, signatures } = certificate
    const isNext = ledger.header.seq === this.#seq && ledger.header.prevHash === tip.hash
    this.#assert(isNext, round, 'a closed ledger does not follow the last ledger')
    this.#assert(this.#isQuorum(certificate, ledger.hash), round, 'a ledger was closed without a quorum')
    if (!isUnanimous) return
    const arePledges = round === 0 && mayCloseUnanimously(ledger.header, config, wire)
    const areAll = signatures.length === this.#members.size
    this.#assert(arePledges && areAll, round, 'a ledger was closed by prevotes that are not the pledges of all')
  }

  #checkSigner(seq: number, round: number): void {
    const { self, isAbstaining } = this.#options
    this.#assert(seq === this.#seq, round, 'a message is for another ledger than the one being decided')
    this.#assert(this.#members.has(self) && !isAbstaining(), round, 'this node was about to sign, and may not vote')
    this.#assert(round >= this.#round, round, 'a message is for a round that this validator has left')
    this.#round = round
  }

  #checkResult({ type, seq, lcl, result }: Effect<'propose' | 'attest'>): void {
    const round = this.#round
    this.#checkSigner(seq, round)
    this.#assert(lcl === this.#options.tip.hash, round, 'a proposal or attestation does not build on the last ledger')
    this.#assert(!this.#hasProposed, round, 'a proposal or attestation follows the proposal for this ledger')
    if (type === 'attest') {
      this.#assert(this.#attested === null, round, 'an attestation follows another for this ledger')
      this.#attested = result
      return
    }
    const keepsResult = this.#attested === null || resultKeyOf(this.#attested) === resultKeyOf(result)
    this.#assert(keepsResult, round, 'the proposal has another result than the attestation')
    this.#hasProposed = true
  }

  #checkVote(vote: Effect<'vote'>): void {
    const { seq, round, kind, hash, lock } = vote
    this.#checkSigner(seq, round)
    this.#assert(positionOf(vote) > this.#lastVote, round, 'a vote repeats or precedes an earlier vote of its round')
    const isOwnLock = lock === null || (lock.ledger.hash === hash && lock.round === round)
    this.#assert(isOwnLock, round, 'a vote comes with a lock on another ledger or of another round')
    if (hash !== null && kind === 'prevote') this.#checkPrevote(vote, hash)
    if (hash !== null && kind === 'precommit') this.#checkPrecommit(vote, hash)
    this.#lastVote = positionOf(vote)
    this.#lock = lock ?? this.#lock
  }

  #checkPrevote({ round, proposals, lock }: Effect<'vote'>, hash: Hash): void {
    const { config, wire } = this.#options
    const isBuilt = proposals.length >= this.#quorum
    this.#assert(isBuilt, round, 'a prevote is for a ledger that was not built here from a quorum of proposals')
    this.#assert(this.#respectsLock(round, hash), round, 'a prevote goes against the lock or the pledge')
    const isPledge = round === 0 && mayCloseUnanimously({ proposals }, config, wire)
    this.#assert(!isPledge || lock !== null, round, 'a prevote that may close its ledger comes without a pledge')
  }

  #respectsLock(round: number, hash: Hash): boolean {
    const lock = this.#lock
    if (lock === null || lock.ledger.hash === hash) return true
    const { config, releaseEvidence } = this.#options
    const { prevotes, dissenters } = releaseEvidence(round)
    const isPledge = lock.prevotes === null
    if (isPledge && dissenters.size > safeFaults(config.unl.length, this.#quorum)) return true
    if (prevotes === null || prevotes.round < lock.round || prevotes.round >= round) return false
    return this.#isQuorum(prevotes, hash)
  }

  #checkPrecommit({ round, lock }: Effect<'vote'>, hash: Hash): void {
    this.#assert(lock !== null, round, 'a precommit for a ledger comes without a lock')
    this.#assert(lock.ledger.header.prevHash === this.#options.tip.hash, round, 'a lock is not on the next ledger')
    const hasQuorum = lock.prevotes?.round === round && this.#isQuorum(lock.prevotes, hash)
    this.#assert(hasQuorum, round, 'a precommit lacks a quorum of prevotes from its round')
  }

  #checkCandidate({ seq, round, hash, prevotes, unl }: Effect<'candidate'>): void {
    this.#checkSigner(seq, round)
    this.#assert(round > this.#lastCandidate, round, 'a candidate is for round 0, or follows another of its round')
    if (prevotes === null) {
      const isCoordinator = unl[(seq + round) % unl.length] === this.#options.self
      this.#assert(isCoordinator, round, 'a candidate without prevotes does not come from the coordinator')
    } else {
      const isValid = prevotes.round < round && this.#isQuorum(prevotes, hash)
      this.#assert(isValid, round, 'the prevotes of a candidate are not a quorum from an earlier round')
    }
    this.#lastCandidate = round
  }

  /** True if a quorum of distinct validators has voted for `hash` as the ledger being decided. */
  #isQuorum(votes: VoteSet, hash: Hash): boolean {
    if (votes.seq !== this.#seq || votes.hash !== hash) return false
    const signers = new Set<PublicKey>()
    for (const { validator } of votes.signatures) {
      if (!this.#members.has(validator) || signers.has(validator)) return false
      signers.add(validator)
    }
    return signers.size >= this.#quorum
  }

  #assert(holds: boolean, round: number, broken: string): asserts holds {
    if (!holds) throw new InvariantError(broken, this.#seq, round)
  }
}
