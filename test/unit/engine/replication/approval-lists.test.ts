import { describe, expect, test } from 'vitest'
import {
  CodecError,
  decodeApprovalList,
  decodeConsensusMessage,
  encodeApprovalList,
  encodeConsensusMessage,
  LIMITS,
  SIGNING_DOMAINS,
  type Signed,
  signPayload
} from '../../../../src/base/codec/index.ts'
import type { Signer } from '../../../../src/base/crypto/index.ts'
import type { ApprovalList, ConfigApproval } from '../../../../src/base/model/index.ts'
import { closeLedger, tipOf } from '../../../../src/consensus/close-ledger.ts'
import { Consensus } from '../../../../src/consensus/consensus.ts'
import { GossipIntake } from '../../../../src/engine/replication/driver/gossip-intake.ts'
import { openProposal } from '../../../../src/engine/replication/driver/proposal-parts.ts'
import { ProposalPool } from '../../../../src/engine/replication/driver/proposal-pool.ts'
import { GENESIS, log, SIGNERS, ZERO } from '../../storage/ledger/chain.ts'

const { config } = GENESIS
const { networkId } = ZERO.header
const TIP = { ...tipOf(ZERO), seq: 100, timeMs: 50_000 }
const [LIAR, ABSENT, A, B, STRANGER] = SIGNERS as [Signer, Signer, Signer, Signer, Signer]
const REMOVAL: ConfigApproval[] = [{ kind: 'remove-validator', key: LIAR.publicKey }]
const OTHER: ConfigApproval[] = [{ kind: 'set', name: 'listeners', value: 7 }]

function sign(signer: Signer, fields: Partial<ApprovalList> = {}, network = networkId): Signed {
  const list = { configHash: TIP.configHash, untilSeq: 101, untilMs: 0, approvals: REMOVAL, ...fields }
  return signPayload(SIGNING_DOMAINS.approvals, encodeApprovalList(network, list), signer)
}

const poolOf = (signer: Signer) =>
  new ProposalPool({ networkId, signer, log, inputBytes: () => 1024, fetch: async () => [] })

function propose(signer: Signer, approvals: ConfigApproval[], approvalLists: Signed[] = []) {
  const result = { ...ZERO.header.result, status: 'ok' } as const
  const selection = { users: [], inputs: [] }
  return poolOf(signer).create({ seq: 101, lcl: TIP.hash, timeMs: 1, result, selection, approvals, approvalLists })
}

const forge = (signed: Signed): Signed => ({ ...signed, signature: sign(STRANGER).signature })

describe('a ledger in which two proposals of three approve a removal', () => {
  const removes = (carried: Signed[], ofLiar: Signed[] = []): boolean => {
    const candidate = [propose(LIAR, [], ofLiar), propose(A, REMOVAL, carried), propose(B, REMOVAL)]
    const proposals = candidate.map(({ proposal }) => proposal)
    return closeLedger(TIP, proposals, config).config !== null
  }

  test('makes it with the list of the absent validator', () => {
    expect(removes([])).toBe(false)
    expect(removes([sign(ABSENT)])).toBe(true)
  })

  test.each<[string, Signed]>([
    ['of a validator whose proposal has the approval', sign(B)],
    ['of a validator whose proposal lacks the approval', sign(LIAR)]
  ])('does not count a list %s', (_, list) => {
    expect(removes([list])).toBe(false)
  })

  test('counts the newest list of a validator, whoever carries it', () => {
    const newer = (approvals: ConfigApproval[]) => [sign(ABSENT, { untilSeq: 102, approvals })]
    const older = (approvals: ConfigApproval[]) => [sign(ABSENT, { approvals })]
    expect([removes(newer(REMOVAL), older(OTHER)), removes(older(OTHER), newer(REMOVAL))]).toEqual([true, true])
    expect([removes(newer(OTHER), older(REMOVAL)), removes(older(REMOVAL), newer(OTHER))]).toEqual([false, false])
  })
})

describe('a proposal', () => {
  const take = ({ whole }: ReturnType<typeof propose>, pool = poolOf(B)) =>
    pool.take(whole, openProposal(whole, networkId), [])
  const carriedBy = (lists: Signed[], own = REMOVAL): string[] => {
    const { approvalBook } = poolOf(A)
    for (const list of lists) approvalBook.add(list)
    return approvalBook.toCarry(TIP, config, own).map(({ key }) => key)
  }

  test('carries all current lists with an approval that has a quorum, and no others', () => {
    const keysOf = (...signers: Signer[]) => signers.map(({ publicKey }) => publicKey).sort()
    expect(carriedBy([sign(ABSENT)])).toEqual([])
    expect(carriedBy([sign(ABSENT), sign(B, { untilSeq: 7 })])).toEqual([])
    expect(carriedBy([sign(ABSENT), sign(B), sign(LIAR, { approvals: OTHER })])).toEqual(keysOf(ABSENT, B))
    expect(carriedBy([sign(ABSENT), sign(B), sign(LIAR)])).toEqual(keysOf(ABSENT, B, LIAR))
  })

  test.each<[string, Signed, number, boolean]>([
    ['counts with a list in its last ledger', sign(ABSENT), 7, true],
    ['counts with a list in its last moment', sign(ABSENT, { untilSeq: 5, untilMs: TIP.timeMs }), 7, true],
    ['is refused with an expired list', sign(ABSENT, { untilSeq: TIP.seq, untilMs: TIP.timeMs - 1 }), 7, false],
    ['is refused with a list for another config', sign(ABSENT, { configHash: 'ab'.repeat(32) }), 7, false],
    ["is refused with a stranger's list", sign(STRANGER), 7, false],
    ['is refused with a list before its wire version', sign(ABSENT), 6, false]
  ])('%s', (_, list, wire, counts) => {
    const core = new Consensus({ self: B.publicKey, config, tip: TIP, wireOf: () => wire })
    const { proposal } = propose(A, [], [list])
    core.step({ type: 'proposal', proposal })
    expect(core.needsProposal(proposal.hash)).toBe(counts)
  })

  test('is left out for a forged list, or one of another network', async () => {
    const pool = poolOf(B)
    pool.approvalBook.add(sign(ABSENT))
    expect(await take(propose(A, [], [sign(ABSENT)]))).toMatchObject({ carried: [{ approvals: REMOVAL }] })
    const altered = { ...sign(ABSENT), payload: sign(ABSENT, { approvals: OTHER }).payload }
    for (const list of [forge(sign(ABSENT)), altered, sign(ABSENT, {}, 'ab'.repeat(32))]) {
      expect(await take(propose(STRANGER, [], [list]), pool)).toBeNull()
    }
  })

  test('is malformed with two lists of one validator', () => {
    expect(() => take(propose(A, [], [sign(ABSENT), sign(ABSENT)]))).toThrow(CodecError)
  })

  test('fits a gossip message with the longest lists of the most validators', () => {
    const keys = Array.from({ length: LIMITS.validators }, (_, index) => index.toString(16).padStart(64, '0'))
    const approvals = keys.slice(0, 64).map((key): ConfigApproval => ({ kind: 'add-validator', key }))
    const longest = sign(A, { approvals, untilSeq: 2 ** 52, untilMs: 2 ** 52 })
    expect(decodeApprovalList(longest).approvals).toEqual(approvals)
    const carried = keys.map((key) => ({ ...longest, key }))
    const { signed } = propose(A, approvals, carried).whole
    expect(openProposal({ signed, parts: [] }, networkId).approvalLists).toHaveLength(LIMITS.validators)
    const evidence = encodeConsensusMessage({ type: 'evidence', first: signed, second: signed })
    expect(decodeConsensusMessage(evidence, 2 ** 20).type).toBe('evidence')
  })
})

describe('gossip', () => {
  function makeIntake(wire: number) {
    const self = A.publicKey
    const pool = poolOf(A)
    const core = new Consensus({ self, config, tip: TIP, wireOf: () => wire })
    const idle = { push: () => {}, isFull: () => false, onBehind: () => {} }
    const intake = new GossipIntake({ networkId, self, maxGossipBytes: 2 ** 20, pool, log, core, ...idle })
    const receive = (signed: Signed) =>
      intake.receive(encodeConsensusMessage({ type: 'approvals', signed }), signed.key)
    return { intake, pool, receive }
  }

  test('passes on one list of a validator for each ledger, and keeps the newest', () => {
    const { pool, receive } = makeIntake(7)
    const newest = sign(B, { untilSeq: 103 })
    const lists = [sign(B), newest, sign(B, { untilSeq: 102 }), sign(ABSENT), sign(STRANGER), forge(sign(LIAR))]
    expect(lists.map(receive)).toEqual(['accept', 'ignore', 'ignore', 'accept', 'ignore', 'reject'])
    expect(pool.approvalBook.toCarry(TIP, config, REMOVAL).map(decodeApprovalList)).toContainEqual(
      decodeApprovalList(newest)
    )
  })

  test('passes on no list that older peers could not read', () => {
    const { intake, receive } = makeIntake(6)
    expect(receive(sign(B))).toBe('ignore')
    const proposal = propose(B, [], [sign(ABSENT)]).whole
    expect(intake.receive(encodeConsensusMessage({ type: 'proposal', proposal }), B.publicKey)).toBe('ignore')
  })
})
