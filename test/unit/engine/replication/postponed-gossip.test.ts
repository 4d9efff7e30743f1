import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { encodeConsensusMessage, SIGNING_DOMAINS, signPayload, voteBytes } from '../../../../src/base/codec/index.ts'
import { PostponedGossip } from '../../../../src/engine/replication/driver/postponed-gossip.ts'
import { SIGNERS } from '../../storage/ledger/chain.ts'

const HASH = '01'.repeat(32)

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

function voteOn(seq: number, kind: 'prevote' | 'precommit' = 'precommit'): Uint8Array {
  const signed = signPayload(SIGNING_DOMAINS.vote, voteBytes(HASH, { seq, round: 0, kind, hash: HASH }), SIGNERS[0]!)
  return encodeConsensusMessage({ type: 'vote', vote: { signed, proposals: [] } })
}

function open() {
  const node = {
    seq: 1,
    isReplaying: true,
    closedMs: performance.now(),
    received: [] as Uint8Array[],
    claims: [] as number[]
  }
  const gossip = new PostponedGossip({
    core: node,
    maxGossipBytes: 4096,
    isReplaying: () => node.isReplaying,
    closedMs: () => node.closedMs,
    receive: (bytes) => node.received.push(bytes),
    onClaim: (seq) => node.claims.push(seq)
  })
  return { node, take: (bytes: Uint8Array, from = 'honest') => gossip.take(bytes, from) }
}

it('follows by the claims in votes while ledgers close, and takes up those on the open ledger once the backlog is short', () => {
  const { node, take } = open()
  const votes = [voteOn(6), voteOn(7, 'prevote'), voteOn(7)]
  for (const vote of votes) {
    expect(take(vote)).toBe(true)
    vi.advanceTimersByTime(900)
    node.closedMs = performance.now()
  }
  expect(node).toMatchObject({ received: [], claims: [6, 6, 7] })
  node.seq = 7
  node.isReplaying = false
  expect(take(voteOn(8))).toBe(false)
  expect(node.received).toEqual(votes.slice(1))
  expect(vi.getTimerCount()).toBe(0)
})

it('lets a network that needs this node wait for a second at most, however much a validator sends', () => {
  const { node, take } = open()
  const needed = voteOn(1)
  take(needed)
  for (let count = 0; count < 99; count++) {
    take(voteOn(1000 + count), 'liar')
    vi.advanceTimersByTime(10)
  }
  expect(node.received).toEqual([])
  vi.advanceTimersByTime(10)
  expect(node.received).toHaveLength(1 + 8)
  expect(node.received[0]).toBe(needed)
  expect(take(voteOn(2))).toBe(false)
})

it('leaves a malformed message to the checks that charge its sender', () => {
  expect(open().take(Uint8Array.of(1, 2, 3))).toBe(false)
})
