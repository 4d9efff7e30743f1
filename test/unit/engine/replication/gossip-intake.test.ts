import { pino } from 'pino'
import { beforeEach, describe, expect, it, vi } from 'vitest'
import {
  EMPTY_OUTPUTS_ROOT,
  encodeAttestationPayload,
  encodeCandidatePayload,
  encodeConsensusMessage,
  SIGNING_DOMAINS,
  signingBytes,
  signPayload,
  voteBytes
} from '../../../../src/base/codec/index.ts'
import type { Signer } from '../../../../src/base/crypto/index.ts'
import type { Vote, VoteSet } from '../../../../src/base/model/index.ts'
import type { ConsensusEvent } from '../../../../src/consensus/events.ts'
import { GossipIntake, type GossipIntakeOptions } from '../../../../src/engine/replication/driver/gossip-intake.ts'
import { HeardMessages } from '../../../../src/engine/replication/driver/heard-messages.ts'
import { type ProposalDraft, ProposalPool } from '../../../../src/engine/replication/driver/proposal-pool.ts'
import { makeSigner } from './forwarding/helpers.ts'

const networkId = 'ab'.repeat(32)
const log = pino({ level: 'silent' })
/** The ledger that the core works on. */
const SEQ = 10
const VOTE = { seq: SEQ, round: 0, kind: 'prevote', hash: '01'.repeat(32) } as const

describe('what other nodes say', () => {
  const signers = [makeSigner(), makeSigner(), makeSigner(), makeSigner()]
  const [own, ann, bob] = signers as [Signer, Signer, Signer, Signer]
  const unl = signers.map(({ publicKey }) => publicKey).sort()
  let events: ConsensusEvent[]
  let behind: [number, string][]
  let isFull: boolean
  let relaysGossip: boolean
  let fetching: string[]
  let intake: GossipIntake
  let core: Record<string, unknown>

  beforeEach(() => {
    events = []
    behind = []
    isFull = false
    relaysGossip = false
    fetching = []
    intake = makeIntake(own)
  })

  function makeIntake(self: Signer): GossipIntake {
    const members = new Set(unl)
    core = { tip: { seq: SEQ - 1 }, seq: SEQ, round: 0, unl, members, quorum: 3, hasPrevoteQuorum: () => false }
    return new GossipIntake({
      networkId,
      self: self.publicKey,
      maxGossipBytes: 100_000,
      pool: new ProposalPool({ networkId, signer: own, log, inputBytes: () => 1000, fetch: async () => [] }),
      log,
      core: core as unknown as GossipIntakeOptions['core'],
      push: (event) => events.push(event),
      isFull: () => isFull,
      relaysGossip: () => relaysGossip,
      onBehind: (seq, from) => behind.push([seq, from]),
      isCatchingUpWith: (validator) => fetching.includes(validator)
    })
  }

  function voteOf(signer: Signer, vote: Partial<Pick<Vote, keyof typeof VOTE>> = {}, network = networkId): Uint8Array {
    const signed = signPayload(SIGNING_DOMAINS.vote, voteBytes(network, { ...VOTE, ...vote }), signer)
    return encodeConsensusMessage({ type: 'vote', vote: { signed, proposals: [] } })
  }

  it('reaches the core once, when it is a vote of a validator on this ledger or the next', () => {
    expect(intake.receive(voteOf(ann), ann.publicKey)).toBe('accept')
    expect(intake.receive(voteOf(ann), bob.publicKey)).toBe('ignore')
    expect(intake.receive(voteOf(ann, { hash: '02'.repeat(32) }), ann.publicKey)).toBe('ignore')
    expect(intake.receive(voteOf(bob, { seq: SEQ + 1 }), ann.publicKey)).toBe('uncharged')
    expect(events).toMatchObject([
      { type: 'vote', vote: { validator: ann.publicKey, seq: SEQ, hash: VOTE.hash } },
      { type: 'vote', vote: { validator: bob.publicKey, seq: SEQ + 1 } }
    ])
  })

  it('reaches the core once, when it is an attestation that a validator has signed for this network', () => {
    relaysGossip = true
    const result = { status: 'ok', stateRoot: VOTE.hash, outputsRoot: VOTE.hash, configHash: VOTE.hash } as const
    const hear = (signer: Signer, changes = {}, key = signer.publicKey) => {
      const payload = encodeAttestationPayload({ networkId, seq: SEQ, lcl: VOTE.hash, result, ...changes })
      const signed = { ...signPayload(SIGNING_DOMAINS.attestation, payload, signer), key }
      return intake.receive(encodeConsensusMessage({ type: 'attestation', signed }), signer.publicKey)
    }
    expect([hear(bob, {}, ann.publicKey), hear(ann, { networkId: VOTE.hash })]).toEqual(['reject', 'reject'])
    for (const seq of [SEQ - 1, SEQ + 2]) expect(hear(ann, { seq })).toBe('ignore')
    expect([hear(makeSigner()), hear(ann), hear(ann, { lcl: networkId })]).toEqual(['ignore', 'accept', 'ignore'])
    expect(events).toEqual([
      { type: 'attestation', attestation: { validator: ann.publicKey, seq: SEQ, lcl: VOTE.hash, result } }
    ])
  })

  it('counts an unchecked attestation only from its author, and never passes it on', () => {
    const result = { status: 'ok', stateRoot: VOTE.hash, outputsRoot: VOTE.hash, configHash: VOTE.hash } as const
    const payload = encodeAttestationPayload({ networkId, seq: SEQ, lcl: VOTE.hash, result })
    const signed = { payload, key: ann.publicKey, signature: new Uint8Array(64).fill(1) }
    const hear = (from: Signer) =>
      intake.receive(encodeConsensusMessage({ type: 'attestation', signed }), from.publicKey)
    expect(hear(bob)).toBe('reject')
    relaysGossip = true
    expect([hear(ann), events.length]).toEqual(['reject', 0])
    relaysGossip = false
    expect([hear(ann), events.length]).toEqual(['ignore', 1])
  })

  it('is relayed again at intervals while validators do not reach each other', () => {
    vi.useFakeTimers()
    try {
      const hear = (vote = {}) => intake.receive(voteOf(ann, vote), ann.publicKey)
      expect([hear(), hear()]).toEqual(['accept', 'ignore'])
      relaysGossip = true
      expect(hear()).toBe('ignore')
      vi.advanceTimersByTime(600)
      expect(hear({ hash: '02'.repeat(32) })).toBe('ignore')
      expect([hear(), hear()]).toEqual(['accept', 'ignore'])
      expect(events).toHaveLength(1)
    } finally {
      vi.useRealTimers()
    }
  })

  it('is refused when it belongs to another network, forged, or no message', () => {
    expect(intake.receive(voteOf(ann, {}, 'cd'.repeat(32)), ann.publicKey)).toBe('reject')
    const forged = signPayload(SIGNING_DOMAINS.vote, voteBytes(networkId, VOTE), bob)
    const vote = { signed: { ...forged, key: ann.publicKey }, proposals: [] }
    expect(intake.receive(encodeConsensusMessage({ type: 'vote', vote }), ann.publicKey)).toBe('reject')
    // Signed for another purpose.
    const signed = signPayload(SIGNING_DOMAINS.proposal, voteBytes(networkId, VOTE), ann)
    const crossed = encodeConsensusMessage({ type: 'vote', vote: { signed, proposals: [] } })
    expect(intake.receive(crossed, ann.publicKey)).toBe('reject')
    expect(intake.receive(Buffer.from('nothing'), ann.publicKey)).toBe('reject')
    expect(events).toEqual([])
  })

  it('is left alone when it is of nobody who votes, of this node itself, old, or when too much waits', () => {
    expect(intake.receive(voteOf(makeSigner()), ann.publicKey)).toBe('ignore')
    expect(intake.receive(voteOf(own), ann.publicKey)).toBe('ignore')
    expect(intake.receive(voteOf(ann, { seq: SEQ - 2 }), bob.publicKey)).toBe('ignore')
    isFull = true
    expect(intake.receive(voteOf(ann), ann.publicKey)).toBe('ignore')
    expect(events).toEqual([])
  })

  it('shows that its validator votes, though late, when it comes from it', () => {
    const late = voteOf(ann, { seq: SEQ - 5 })
    expect(intake.receive(late, bob.publicKey)).toBe('ignore')
    expect(intake.receive(late, ann.publicKey)).toBe('ignore')
    // Once a ledger, however many there are.
    intake.receive(voteOf(ann, { seq: SEQ - 1, round: 1 }), ann.publicKey)
    expect(events).toEqual([{ type: 'late-vote', validator: ann.publicKey }])
  })

  it('tells again that its validator waits at a later ledger, when nothing else is new in it', () => {
    const late = voteOf(ann, { seq: SEQ + 1 })
    intake.receive(late, ann.publicKey)
    expect(behind).toEqual([])
    expect(intake.receive(late, ann.publicKey)).toBe('ignore')
    expect(behind).toEqual([[SEQ + 1, ann.publicKey]])
    intake.receive(voteOf(bob), bob.publicKey)
    intake.receive(voteOf(bob), bob.publicKey)
    expect(behind).toHaveLength(1)
  })

  it('is not looked at while ledgers of its validator are being fetched, unless it is of this one or the next', () => {
    const later = voteOf(ann, { seq: SEQ + 2 })
    fetching = [ann.publicKey]
    intake.receive(later, ann.publicKey)
    expect(events).toEqual([])
    intake.receive(voteOf(ann, { seq: SEQ + 1 }), ann.publicKey)
    intake.receive(voteOf(bob, { seq: SEQ + 2 }), bob.publicKey)
    fetching = []
    intake.receive(later, ann.publicKey)
    expect(events.map((event) => event.type === 'vote' && [event.vote.validator, event.vote.seq])).toEqual([
      [ann.publicKey, SEQ + 1],
      [bob.publicKey, SEQ + 2],
      [ann.publicKey, SEQ + 2]
    ])
  })

  /** Of round 1 for ledger `seq`, with the prevotes of round 0, and a receiver of it. */
  function makeValidCandidate(seq: number) {
    const coordinator = signers.find(({ publicKey }) => publicKey === unl[(seq + 1) % unl.length]) as Signer
    const other = signers.find((signer) => signer !== coordinator && signer !== own) as Signer
    const self = signers.find((signer) => signer !== coordinator && signer !== other) as Signer
    const { hash } = VOTE
    const bytes = signingBytes(SIGNING_DOMAINS.vote, voteBytes(networkId, { ...VOTE, seq }))
    const signatures = signers
      .slice(1)
      .map((signer) => ({ validator: signer.publicKey, signature: signer.sign(bytes) }))
    const prevotes = { seq, round: 0, hash, signatures }
    const content = { networkId, seq, round: 1, hash, proposals: [], validRound: 0 }
    const signed = signPayload(SIGNING_DOMAINS.candidate, encodeCandidatePayload(content), coordinator)
    const encode = (votes: VoteSet | null) =>
      encodeConsensusMessage({ type: 'candidate', candidate: { signed, prevotes: votes } }, unl)
    return { coordinator, other, prevotes, encode, receiver: makeIntake(self) }
  }

  it('is not relayed again with what its validator has not signed: others would blame this node', async () => {
    vi.useFakeTimers({ toFake: ['performance'] })
    try {
      relaysGossip = true
      const relay = 'ef'.repeat(32)
      const { other, prevotes, encode, receiver } = makeValidCandidate(SEQ)
      const signed = signPayload(SIGNING_DOMAINS.vote, voteBytes(networkId, VOTE), other)
      const encodeVote = (payload: Uint8Array) =>
        encodeConsensusMessage({ type: 'vote', vote: { signed: { ...signed, payload }, proposals: [] } })
      const pool = new ProposalPool({ networkId, signer: other, log, inputBytes: () => 1000, fetch: async () => [] })
      const selection = { users: [], inputs: [] }
      const result = {
        status: 'ok',
        stateRoot: VOTE.hash,
        outputsRoot: EMPTY_OUTPUTS_ROOT,
        configHash: VOTE.hash
      } as const
      const draft: ProposalDraft = { seq: SEQ, lcl: VOTE.hash, timeMs: 1, result, selection, approvals: [] }
      const proposal = pool.create(draft).gossip
      const forged = { ...proposal, signed: { ...proposal.signed, signature: new Uint8Array(64) } }
      const pairs = [
        [encode(prevotes), encode(null)],
        [encodeVote(signed.payload), encodeVote(voteBytes(networkId, { ...VOTE, hash: null }))],
        [
          encodeConsensusMessage({ type: 'proposal', proposal }),
          encodeConsensusMessage({ type: 'proposal', proposal: forged })
        ]
      ] as const
      for (const [right] of pairs) expect(receiver.receive(right, relay)).toBe('uncharged')
      await vi.waitFor(() => expect(events.map(({ type }) => type)).toContain('proposal'))
      vi.advanceTimersByTime(1000)
      for (const [right, wrong] of pairs) {
        expect(receiver.receive(wrong, relay)).toBe('reject')
        expect(receiver.receive(right, relay)).toBe('uncharged')
      }
    } finally {
      vi.useRealTimers()
    }
  })

  it('is not taken without the prevotes that a coordinator sent with its candidate', () => {
    const { coordinator, other, prevotes, encode, receiver } = makeValidCandidate(SEQ)
    expect(receiver.receive(encode(null), other.publicKey)).toBe('reject')
    expect(receiver.receive(encode(prevotes), coordinator.publicKey)).toBe('accept')
    expect(events).toMatchObject([{ type: 'candidate', candidate: { hash: VOTE.hash, prevotes: { round: 0 } } }])
  })

  it('is checked as a nomination by the coordinator alone, and passed on only if checked', () => {
    const { coordinator, other, prevotes, receiver } = makeValidCandidate(SEQ)
    const content = { networkId, seq: SEQ, round: 1, hash: VOTE.hash, proposals: [], validRound: 0 }
    const signed = signPayload(SIGNING_DOMAINS.candidate, encodeCandidatePayload(content), other)
    const encode = (votes: VoteSet) =>
      encodeConsensusMessage({ type: 'candidate', candidate: { signed, prevotes: votes } }, unl)
    const forged = encode({ ...prevotes, hash: '02'.repeat(32) })
    expect(receiver.receive(forged, other.publicKey)).toBe('ignore')
    const checker = makeIntake(coordinator)
    expect([forged, encode(prevotes)].map((bytes) => checker.receive(bytes, other.publicKey))).toEqual([
      'reject',
      'accept'
    ])
    expect(events).toMatchObject([{ candidate: { prevotes: null } }, { candidate: { prevotes: { round: 0 } } }])
  })

  it('is not handed on with prevotes that others judge by another UNL', () => {
    const { coordinator, prevotes, encode, receiver } = makeValidCandidate(SEQ + 1)
    expect(receiver.receive(encode(prevotes), coordinator.publicKey)).toBe('ignore')
    core.seq = SEQ + 1
    core.quorum = 4
    expect(receiver.receive(encode(prevotes), coordinator.publicKey)).toBe('reject')
    core.quorum = 3
    expect(receiver.receive(encode(prevotes), coordinator.publicKey)).toBe('accept')
  })

  it('is taken of the coordinator by a new UNL, whatever that by the old one has sent before', () => {
    const coordinators = [2, 3].map((place) => signers.find(({ publicKey }) => publicKey === unl[place]) as Signer)
    const observer = makeIntake(makeSigner())
    const candidateOf = (signer: Signer) => {
      const content = { networkId, seq: SEQ + 1, round: 1, hash: VOTE.hash, proposals: [], validRound: null }
      const signed = signPayload(SIGNING_DOMAINS.candidate, encodeCandidatePayload(content), signer)
      return encodeConsensusMessage({ type: 'candidate', candidate: { signed, prevotes: null } })
    }
    const hear = (signer: Signer) => observer.receive(candidateOf(signer), signer.publicKey)
    // Ledger 11, round 1: the place is 12 modulo the number of validators.
    core.unl = [unl[2], unl[0], unl[1], unl[3]]
    expect(hear(coordinators[0] as Signer)).toBe('accept')
    core.seq = SEQ + 1
    core.unl = [unl[3], unl[0], unl[1]]
    expect(hear(coordinators[1] as Signer)).toBe('accept')
  })

  it.each([
    [5, ['ignore', 'ignore']],
    [6, ['uncharged', 'accept']]
  ])('is passed on only if all peers can read it: slow validators at wire version %i', (wire, verdicts) => {
    core.wire = wire
    const pool = new ProposalPool({ networkId, signer: ann, log, inputBytes: () => 1000, fetch: async () => [] })
    const result = {
      status: 'ok',
      stateRoot: VOTE.hash,
      outputsRoot: EMPTY_OUTPUTS_ROOT,
      configHash: VOTE.hash
    } as const
    const draft = { seq: SEQ, lcl: VOTE.hash, result, selection: { users: [], inputs: [] }, approvals: [] }
    const plain = pool.create({ ...draft, timeMs: 1 }).gossip
    const proposal = pool.create({ ...draft, timeMs: 2, slow: [bob.publicKey] }).gossip
    const messages = [
      encodeConsensusMessage({ type: 'proposal', proposal }),
      encodeConsensusMessage({ type: 'evidence', first: plain.signed, second: proposal.signed })
    ]
    expect(messages.map((bytes) => intake.receive(bytes, ann.publicKey))).toEqual(verdicts)
  })

  it('names a validator that has signed two proposals for one ledger', () => {
    const draft: ProposalDraft = {
      seq: SEQ,
      lcl: '03'.repeat(32),
      timeMs: 1000,
      result: {
        status: 'ok',
        stateRoot: '01'.repeat(32),
        outputsRoot: EMPTY_OUTPUTS_ROOT,
        configHash: '02'.repeat(32)
      },
      selection: { users: [], inputs: [] },
      approvals: []
    }
    const pool = new ProposalPool({ networkId, signer: ann, log, inputBytes: () => 1000, fetch: async () => [] })
    const make = (timeMs: number) => pool.create({ ...draft, timeMs }).whole.signed
    const [first, second] = [make(1), make(2)]
    const evidence = encodeConsensusMessage({ type: 'evidence', first, second })
    expect(intake.receive(encodeConsensusMessage({ type: 'evidence', first, second: first }), bob.publicKey)).toBe(
      'reject'
    )
    expect(intake.receive(evidence, bob.publicKey)).toBe('accept')
    expect(intake.receive(evidence, bob.publicKey)).toBe('ignore')
    expect(intake.evidence.list()).toMatchObject([{ validator: ann.publicKey, kind: 'proposal' }])
  })
})

it('messages that were heard are not all remembered while a ledger does not close', () => {
  const heard = new HeardMessages()
  for (let round = 0; round < 10_000; round++) heard.add(SEQ, `prevote ${round}`, null)
  expect(heard.has(SEQ, 'prevote 0')).toBe(false)
  // 128 validators, nine rounds, both kinds of votes, each with and without a hint.
  expect(heard.has(SEQ, `prevote ${10_000 - 128 * 9 * 2 * 2}`)).toBe(true)
})
