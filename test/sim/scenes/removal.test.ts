import { expect, test } from 'vitest'
import type { Hash, Ledger } from '../../../src/base/model/index.ts'
import { WIRE } from '../../../src/base/model/wire.ts'
import { Liar } from './liar.ts'
import { type Member, VirtualNet } from './virtual-net.ts'

const UNKNOWN = 'ee'.repeat(32)

/**
 * The liar shows the victim another proposal than the rest, so that the victim dissents and is left out. It backs only
 * ledgers without the victim's proposal, spoils any other in round 0, and names its own when it coordinates.
 */
function keepOut(liar: Liar, victim: Member): void {
  const { member, honest } = liar
  const rest = honest.filter((each) => each !== victim)
  const ledgers = new Map<number, Ledger>()
  const begin = (seq: number): void => {
    const theirs = liar.proposalsOf(seq, rest)
    const own = liar.draft(theirs[0]!, { slow: [victim.key] })
    liar.propose(own, rest)
    liar.propose(liar.draft(theirs[0]!), [victim])
    ledgers.set(seq, liar.ledgerOf([own.proposal, ...theirs]))
  }
  const back = (seq: number, round: number, hash: Hash, hint: Hash[]): void => liar.vote(seq, round, hash, honest, hint)
  member.script = (message, from) => {
    if (message.type !== 'proposal' && message.type !== 'vote') return
    const { seq } = message
    if (liar.proposalsOf(seq, rest).length === rest.length && liar.isNew(seq)) begin(seq)
    const own = ledgers.get(seq)
    if (message.type !== 'vote' || own === undefined) return
    const { round, kind, hash, proposals } = message
    if (kind === 'prevote' && round === 0 && from === rest[0] && liar.isNew(seq, kind)) {
      if (hash !== null && (hash === own.hash || victim.approvals.length === 0)) back(seq, 0, hash, proposals)
      else member.sendVote({ seq, round, kind, hash: UNKNOWN }, honest)
    }
    const next = round + 1
    if (kind !== 'precommit' || hash !== null || liar.coordinatorOf(seq, next) !== member) return
    if (!liar.isNew(seq, next)) return
    member.sendCandidate({ seq, round: next, hash: own.hash, proposals: own.header.proposals }, honest)
    back(seq, next, own.hash, own.header.proposals)
  }
}

/** The liar's place makes it the first coordinator of every eighth ledger. */
async function approveRemoval(wireVersion: number, ledgersMax: number) {
  const net = new VirtualNet(4, { roundtimeMs: 1000, wireVersion })
  const liar = new Liar(net, 1)
  const [victim, watcher] = liar.honest as [Member, Member]
  keepOut(liar, victim)
  await net.start(liar.honest)
  expect(await net.run(60_000, () => watcher.ledgers.length === 11)).toBe(true)
  for (const each of liar.honest) each.approvals = [{ kind: 'remove-validator', key: liar.member.key }]
  await net.run(600_000, () => watcher.config.unl.length === 3 || watcher.ledgers.length === 11 + ledgersMax)
  expect(watcher.config.unl).toEqual(liar.honest.map(({ key }) => key))
  return watcher.ledgers.at(-1)!.ledger
}

test('a liar is removed although it keeps a validator out of every ledger', async () => {
  const { header } = await approveRemoval(WIRE.approvalLists, 2)
  expect(header.proposals).toHaveLength(3)
})

test('without approval lists, a liar is removed in a hearing that another validator coordinates', async () => {
  await approveRemoval(6, 20)
})

test('no approval list is sent or carried before its wire version', async () => {
  const net = new VirtualNet(4, { roundtimeMs: 1000, wireVersion: 6 })
  const types = new Set<string>()
  net.link = (_from, _to, { type }) => {
    types.add(type)
    return 0
  }
  net.members[0]!.approvals = [{ kind: 'set', name: 'listeners', value: 7 }]
  await net.start()
  await net.run(3500)
  expect([...types].sort()).toEqual(['proposal', 'vote'])
})
