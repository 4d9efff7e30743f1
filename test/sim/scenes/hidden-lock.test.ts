import { expect, test } from 'vitest'
import { quorumOf } from '../../../src/consensus/quorum.ts'
import { type Described, type Member, VirtualNet } from './virtual-net.ts'

/**
 * The liar completes each quorum of prevotes for one group of validators alone. Two groups then lock on different
 * ledgers in turn, and each refuses the other's candidate.
 */
function hideLocks(net: VirtualNet, liar: Member, groups: [Member[], Member[]]): void {
  const honest = net.members.filter((member) => member !== liar)
  const [first, second] = groups
  const outside = (group: Member[]): Member[] => honest.filter((member) => !group.includes(member))
  const done = new Set<string>()
  const isNew = (step: string): boolean => !done.has(step) && done.add(step).has(step)
  const prevoteFor = (group: Member[], round: number, hash: string | null): void => {
    liar.sendVote({ seq: 1, round, kind: 'prevote', hash }, group)
    liar.sendVote({ seq: 1, round, kind: 'prevote', hash: round === 0 ? 'ee'.repeat(32) : null }, outside(group))
  }
  const equivocate = ({ lcl, result }: Extract<Described, { type: 'proposal' }>): void => {
    for (const [timeMs, to] of [first, outside(first)].entries()) {
      const selection = { users: [], inputs: [] }
      const { gossip } = liar.pool.create({ seq: 1, lcl, timeMs, result, selection, approvals: [] })
      liar.send({ type: 'proposal', proposal: gossip }, to)
    }
  }
  liar.script = (message, from) => {
    if (message.type === 'proposal' && isNew('proposal')) equivocate(message)
    else if (message.type === 'vote' && message.round === 0 && second.includes(from) && isNew('0')) {
      prevoteFor(second, 0, message.hash)
    } else if (message.type === 'candidate' && from === net.members[(1 + message.round) % net.members.length]) {
      const group = groups.find((members) => members.includes(from)) ?? []
      if (isNew(`${message.round}`)) prevoteFor(group, message.round, message.hash)
    }
  }
}

test.each([
  [4, 0, 6],
  [4, 1, 6],
  [4, 2, 6],
  [4, 3, 6],
  [4, 0, 5],
  [4, 0, 2],
  [5, 0, 6],
  [5, 0, 5],
  [7, 0, 6],
  [10, 0, 6]
])('%i validators close a ledger although number %i hides locks, at wire version %i', async (n, place, wire) => {
  const net = new VirtualNet(n, { roundtimeMs: 1000, ...{ wireVersion: wire } })
  const liar = net.members[place]!
  // In the order in which they coordinate.
  const honest = net.members.map((_, index) => net.members[(2 + index) % n]!).filter((member) => member !== liar)
  const taking = honest.slice(0, 2 * (n - quorumOf(n, 67)))
  hideLocks(net, liar, [taking.filter((_, index) => index % 2 === 0), taking.filter((_, index) => index % 2 === 1)])
  await net.start(honest)
  expect(await net.run(60_000, () => honest.some(({ ledgers }) => ledgers.length > 0))).toBe(true)
})
