import { expect, test } from 'vitest'
import type { ProposalMessage } from '../../../src/base/codec/index.ts'
import type { Hash } from '../../../src/base/model/index.ts'
import type { OwnProposal } from '../../../src/engine/replication/driver/proposal-pool.ts'
import { Liar } from './liar.ts'
import { type Member, VirtualNet } from './virtual-net.ts'

const hashOf = ({ proposal }: OwnProposal): Hash => proposal.hash
const hasClosed = ({ honest }: Liar): boolean => honest.some(({ ledgers }) => ledgers.length > 0)

/**
 * Each honest validator gets another proposal of the liar, so every candidate needs a fetch from its coordinator. The
 * liar has given an earlier hint for that ledger, which names a stale proposal before the true one. If the false hint
 * is followed to the coordinator, it occupies the only source and discards the answer.
 */
function spoilFetches(liar: Liar): void {
  const { member, honest } = liar
  const [shown, stale] = [new Map<Member, OwnProposal>(), new Map<Member, OwnProposal>()]
  const othersThan = (one: Member): Member[] => honest.filter((other) => other !== one)
  const begin = (): void => {
    const theirs = liar.proposalsOf(1)
    for (const each of honest) {
      shown.set(each, liar.draft(theirs[0]!))
      stale.set(each, liar.draft(theirs[0]!, { seq: 0 }))
    }
    for (const victim of honest) {
      for (const [index, source] of othersThan(victim).entries()) {
        const { hash } = liar.ledgerOf([...theirs, shown.get(source)!.proposal])
        const hint = [hashOf(stale.get(victim)!), hashOf(shown.get(source)!), theirs[0]!.hash]
        member.sendVote({ seq: 1, round: index + 1, kind: 'prevote', hash }, [victim], hint)
        liar.propose(stale.get(source)!, [victim])
      }
      liar.proposeOnly(shown.get(victim)!, [victim])
    }
  }
  // A request that the liar leaves open is not repeated, so later searches for these proposals begin at another peer.
  const stalled: ((answer: ProposalMessage[]) => void)[] = []
  member.serve = () => new Promise((answer) => stalled.push(answer))
  const renewStalls = (round: number): void => {
    for (const victim of honest) {
      const proposals = [stale.get(victim)!, ...othersThan(victim).map((source) => shown.get(source)!)].map(hashOf)
      member.sendCandidate({ seq: 1, round, hash: round.toString(16).padStart(64, '0'), proposals }, [victim])
    }
  }
  member.script = (message) => {
    if (message.type === 'proposal' && liar.proposalsOf(1).length === honest.length && liar.isNew('begin')) begin()
    if (message.type !== 'vote' || message.kind !== 'precommit') return
    const next = message.round + 1
    if (liar.coordinatorOf(1, next) !== member || !liar.isNew(next)) return
    for (const answer of stalled.splice(0)) answer([])
    setTimeout(renewStalls, 10, next)
  }
}

test.each([2, 6])('false hints keep no ledger from closing, at wire version %i', async (wireVersion) => {
  const net = new VirtualNet(4, { roundtimeMs: 1000, wireVersion })
  const liar = new Liar(net, 2)
  spoilFetches(liar)
  await net.start(liar.honest)
  expect(await net.run(60_000, () => hasClosed(liar))).toBe(true)
})

/**
 * While nobody hears the victim, the liar puts a new proposal to the vote in each of its `turns`, and one honest validator
 * names it. In the turn after them it locks the two others on a proposal that the victim lacks, and falls silent.
 *
 * @returns a function that tells whether that has happened
 */
function nameEverNewProposals(liar: Liar, victim: Member, turns: number): () => boolean {
  const { member, honest } = liar
  const heard = honest.filter((each) => each !== victim)
  const offers = new Set<string>()
  member.serve = async (hashes, to) =>
    hashes.flatMap((hash) => (offers.has(to.key + hash) && member.pool.whole(hash)) || [])
  let turn = 0
  const coordinate = (round: number): void => {
    const theirs = liar.proposalsOf(1, heard)
    const [own, decoy] = [liar.draft(theirs[0]!), liar.draft(theirs[0]!)]
    const { hash, header } = liar.ledgerOf([own.proposal, ...theirs])
    const isLast = turn === turns
    const namers = isLast ? heard : [heard[turn % 2]!]
    turn++
    for (const { key } of namers) offers.add(key + hashOf(own))
    offers.add(victim.key + hashOf(decoy))
    member.sendCandidate({ seq: 1, round, hash, proposals: header.proposals }, namers)
    member.sendCandidate({ seq: 1, round, hash, proposals: [hashOf(decoy), ...theirs.map((its) => its.hash)] }, [
      victim
    ])
    if (isLast) member.sendVote({ seq: 1, round, kind: 'prevote', hash }, heard)
    else liar.vote(1, round, null)
  }
  member.script = (message) => {
    if (turn > turns) return
    if (message.type === 'proposal' && liar.proposalsOf(1, heard).length === 2 && liar.isNew('begin')) {
      liar.propose(liar.draft(liar.proposalsOf(1)[0]!), honest)
      liar.vote(1, 0, null)
    }
    if (message.type !== 'vote' || message.kind !== 'precommit' || !liar.isNew(message.round)) return
    const next = message.round + 1
    if (liar.coordinatorOf(1, next) === member) coordinate(next)
    else liar.vote(1, next, null)
  }
  return () => turn > turns
}

test('a validator gets the proposal of a lock, however many were named before, and holds only a few', async () => {
  const net = new VirtualNet(4, { roundtimeMs: 1000 })
  const liar = new Liar(net, 2)
  const victim = net.members[3]!
  const isLocked = nameEverNewProposals(liar, victim, 20)
  let mostHeld = 0
  // The victim does not get the last votes either, so it needs the proposal after the liar has gone.
  net.link = (from, to) => {
    mostHeld = Math.max(mostHeld, ...liar.honest.map(({ pool }) => pool.held().length))
    return from === victim || (to === victim && isLocked()) ? null : 0
  }
  await net.start(liar.honest)
  expect(await net.run(3_600_000, isLocked)).toBe(true)
  await net.run(500)
  expect(hasClosed(liar)).toBe(false)
  net.link = () => 0
  expect(await net.run(120_000, () => hasClosed(liar))).toBe(true)
  expect(mostHeld).toBeLessThanOrEqual(6)
})
