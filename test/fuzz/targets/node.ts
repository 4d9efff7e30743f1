import {
  CodecError,
  type ConsensusMessage,
  configHashOf,
  decodeConsensusMessage,
  encodeCandidatePayload,
  encodeConsensusMessage,
  encodeLedgerRecord,
  encodeProposalMessage,
  encodeSigned,
  genesisLedger,
  networkIdOf,
  type ParsedMessage,
  parseLedgerRecord,
  proposalHashOf,
  SIGNING_DOMAINS,
  type Signed,
  type SigningDomain,
  signPayload,
  voteBytes
} from '../../../src/base/codec/index.ts'
import * as pb from '../../../src/base/codec/pb/consensus.ts'
import { Invitation } from '../../../src/base/codec/pb/join.ts'
import { JournalRecord } from '../../../src/base/codec/pb/journal.ts'
import { NplMessage } from '../../../src/base/codec/pb/npl.ts'
import * as sync from '../../../src/base/codec/pb/sync.ts'
import { blake3 } from '../../../src/base/crypto/index.ts'
import { NodeError } from '../../../src/base/util/node-error.ts'
import { dedupLogAt } from '../../../src/consensus/dedup-log.ts'
import type { ConsensusEvent } from '../../../src/consensus/events.ts'
import { GossipIntake } from '../../../src/engine/replication/driver/gossip-intake.ts'
import { Journal, JournalError } from '../../../src/engine/replication/driver/journal.ts'
import { addProposal, restoreJournaled } from '../../../src/engine/replication/driver/journaled.ts'
import { ProposalPool } from '../../../src/engine/replication/driver/proposal-pool.ts'
import { NplBridge } from '../../../src/engine/replication/execution/npl-bridge.ts'
import { serve } from '../../../src/engine/replication/fetch/services.ts'
import { invitationOf } from '../../../src/governance/join/join-services.ts'
import { readInvitation } from '../../../src/governance/join/prepare.ts'
import type { Network, RequestHandler } from '../../../src/network/index.ts'
import { RequestError } from '../../../src/network/index.ts'
import { checkClosedLedger } from '../../../src/storage/ledger/index.ts'
import { MemoryFile } from '../../helpers/memory-file.ts'
import type { Random } from '../../sim/random.ts'
import { GENESIS as CHAIN_GENESIS, type certify, makeChain, ZERO } from '../../unit/storage/ledger/chain.ts'
import { mutateProtobuf } from '../engine/mutate/protobuf.ts'
import { claim, target } from '../engine/target.ts'
import { GENESIS, NETWORK_ID, PROPOSAL_MESSAGE } from './codec.ts'
import { hashHex, mustWork, SIGNERS, silent, UNL, utf8 } from './shared.ts'

const MAX_GOSSIP = 1024 * 1024
const SELF = UNL[3]!
const [FIRST, SECOND] = SIGNERS as [(typeof SIGNERS)[0], (typeof SIGNERS)[0]]
const SEQ = 8

function signed(domain: SigningDomain, payload: Uint8Array, signer = FIRST): Signed {
  return signPayload(domain, payload, signer)
}

const votePayload = (round: number, kind: 'prevote' | 'precommit', hash: string | null): Uint8Array =>
  voteBytes(NETWORK_ID, { seq: SEQ, round, kind, hash })

const LEDGER = hashHex('a ledger')
const PREVOTES = {
  seq: SEQ,
  round: 0,
  hash: LEDGER,
  signatures: SIGNERS.slice(0, 3).map((signer) => ({
    validator: signer.publicKey,
    signature: signed(SIGNING_DOMAINS.vote, votePayload(0, 'prevote', LEDGER), signer).signature
  }))
}
/** The coordinator of round 1. */
const COORDINATOR = SIGNERS[(SEQ + 1) % SIGNERS.length]!
const [CANDIDATE, VALID_CANDIDATE] = [null, 0].map((validRound) =>
  signed(
    SIGNING_DOMAINS.candidate,
    encodeCandidatePayload({
      networkId: NETWORK_ID,
      seq: SEQ,
      round: 1,
      hash: LEDGER,
      proposals: [hashHex('p1'), hashHex('p2'), hashHex('p3')],
      validRound
    }),
    COORDINATOR
  )
) as [Signed, Signed]

const MESSAGES: ConsensusMessage[] = [
  { type: 'proposal', proposal: PROPOSAL_MESSAGE },
  { type: 'proposal', proposal: { ...PROPOSAL_MESSAGE, parts: [] } },
  {
    type: 'vote',
    vote: { signed: signed(SIGNING_DOMAINS.vote, votePayload(0, 'prevote', LEDGER)), proposals: [hashHex('p1')] }
  },
  { type: 'vote', vote: { signed: signed(SIGNING_DOMAINS.vote, votePayload(2, 'precommit', null)), proposals: [] } },
  { type: 'candidate', candidate: { signed: VALID_CANDIDATE, prevotes: PREVOTES } },
  { type: 'candidate', candidate: { signed: CANDIDATE, prevotes: null } },
  {
    type: 'attestation',
    signed: signed(
      SIGNING_DOMAINS.attestation,
      pb.Attestation.encode(pb.Proposal.decode(PROPOSAL_MESSAGE.signed.payload))
    )
  },
  {
    type: 'evidence',
    first: PROPOSAL_MESSAGE.signed,
    second: signed(SIGNING_DOMAINS.proposal, changedTime(PROPOSAL_MESSAGE.signed.payload))
  }
]
const ENCODED = MESSAGES.map((message) => encodeConsensusMessage(message, UNL))

function changedTime(payload: Uint8Array): Uint8Array {
  const proposal = pb.Proposal.decode(payload)
  return pb.Proposal.encode({ ...proposal, timeMs: proposal.timeMs + 1 })
}

function toMessage(parsed: ParsedMessage): ConsensusMessage {
  if (parsed.type !== 'candidate') return parsed
  const { signed: from, prevotes } = parsed.candidate
  return { type: 'candidate', candidate: { signed: from, prevotes: prevotes === null ? null : prevotes(UNL) } }
}

/** Mutates what is signed and signs it anew: what a hostile validator can send. */
function mutateSigned(part: pb.Signed | undefined, domain: SigningDomain, random: Random): pb.Signed | undefined {
  if (part === undefined) return undefined
  const payload = mutateProtobuf(part.payload, part.payload, random)
  const fresh = signed(domain, payload, random.pick(SIGNERS))
  return {
    payload: new Uint8Array(fresh.payload),
    key: new Uint8Array(Buffer.from(fresh.key, 'hex')),
    signature: new Uint8Array(fresh.signature)
  }
}

function mutateGossip(input: Uint8Array, random: Random): Uint8Array {
  let message: pb.ConsensusMessage
  try {
    message = pb.ConsensusMessage.decode(input)
  } catch {
    return mutateProtobuf(input, random.pick(ENCODED), random)
  }
  const { proposal, vote, candidate, evidence } = message
  const { proposal: forProposal, vote: forVote, candidate: forCandidate } = SIGNING_DOMAINS
  if (proposal !== undefined) proposal.signed = mutateSigned(proposal.signed, forProposal, random)
  if (vote !== undefined) vote.signed = mutateSigned(vote.signed, forVote, random)
  if (candidate !== undefined) candidate.signed = mutateSigned(candidate.signed, forCandidate, random)
  message.attestation = mutateSigned(message.attestation, SIGNING_DOMAINS.attestation, random)
  if (evidence !== undefined) evidence.second = mutateSigned(evidence.second, forProposal, random)
  return pb.ConsensusMessage.encode(message)
}

function makePool(networkId = NETWORK_ID): ProposalPool {
  return new ProposalPool({
    networkId,
    signer: SIGNERS[3]!,
    log: silent,
    inputBytes: () => 8 * 1024 * 1024,
    fetch: async () => []
  })
}

function makeIntake(push: (event: ConsensusEvent) => void): GossipIntake {
  return new GossipIntake({
    networkId: NETWORK_ID,
    self: SELF,
    maxGossipBytes: MAX_GOSSIP,
    pool: makePool(),
    log: silent,
    core: {
      tip: { ...genesisLedger(GENESIS).header, seq: SEQ - 1 } as never,
      seq: SEQ,
      round: 1,
      unl: [...UNL],
      members: new Set(UNL),
      quorum: 3,
      wire: 5,
      hasPrevoteQuorum: () => false
    },
    push,
    isFull: () => false,
    onBehind: (seq) => claim(seq > SEQ, 'an old ledger counts as one ahead')
  })
}

const JOURNAL_HEAD = 16
const encodeRecord = (record: Partial<JournalRecord>): Uint8Array => JournalRecord.encode(record)

async function makeJournal(): Promise<Uint8Array> {
  const file = new MemoryFile(new Uint8Array(0))
  const { journal } = await Journal.open(file, NETWORK_ID, FIRST.publicKey)
  const vote = signed(SIGNING_DOMAINS.vote, votePayload(0, 'prevote', LEDGER))
  const whole = new Uint8Array(encodeProposalMessage(PROPOSAL_MESSAGE))
  journal.add({ proposal: whole })
  journal.add({
    vote: {
      payload: new Uint8Array(vote.payload),
      signature: new Uint8Array(vote.signature),
      proposals: [new Uint8Array(Buffer.from(hashHex('p1'), 'hex'))]
    }
  })
  // The parts of this one stand apart from it; those of the first are with it, as in older journals.
  const { header, hash } = genesisLedger(GENESIS)
  const draft = { seq: SEQ, lcl: hash, timeMs: SEQ, result: { ...header.result, status: 'ok' as const }, approvals: [] }
  addProposal(journal, 'content', makePool().create({ ...draft, selection: { users: [], inputs: [] } }).whole)
  journal.add({
    lock: {
      seq: SEQ,
      round: 0,
      hash: new Uint8Array(Buffer.from(LEDGER, 'hex')),
      proposals: [new Uint8Array(Buffer.from(proposalHashOf(PROPOSAL_MESSAGE.signed), 'hex'))],
      prevotes: new Uint8Array(8)
    }
  })
  await journal.flush()
  return file.bytes
}

/** The payloads of the records, as far as they are whole. */
function splitJournal(bytes: Uint8Array): Uint8Array[] {
  const buffer = Buffer.from(bytes)
  const payloads: Uint8Array[] = []
  for (let at = 0; at + JOURNAL_HEAD <= buffer.length;) {
    const length = buffer.readUInt32BE(at + 4)
    payloads.push(buffer.subarray(at + JOURNAL_HEAD, at + JOURNAL_HEAD + length))
    at += JOURNAL_HEAD + length
  }
  return payloads
}

/** Writes records as the journal does, checksums included. */
function joinJournal(payloads: readonly Uint8Array[]): Uint8Array {
  let salt: Uint8Array = new Uint8Array(0)
  let mark: Uint8Array = Buffer.from('hpj1')
  const frames = payloads.map((payload) => {
    const length = Buffer.alloc(4)
    length.writeUInt32BE(payload.length)
    const sum = blake3(Buffer.concat([salt, length, payload])).subarray(0, 8)
    const frame = Buffer.concat([mark, length, sum, payload])
    try {
      salt = JournalRecord.decode(payload).owner?.salt ?? salt
      if (salt.length > 0) mark = salt.subarray(0, 4)
    } catch {
      // It is no record any more.
    }
    return frame
  })
  return Buffer.concat(frames)
}

function mutateJournal(input: Uint8Array, random: Random): Uint8Array {
  const payloads = splitJournal(input)
  if (payloads.length === 0) return input
  const at = random.between(0, payloads.length - 1)
  const payload = payloads[at] as Uint8Array
  const record = random.chance(0.2)
    ? encodeRecord({ content: new Uint8Array(mutateProtobuf(payload, payload, random)) })
    : mutateProtobuf(payload, random.pick(payloads), random)
  return joinJournal(random.chance(0.1) ? payloads.toSpliced(at, 1) : payloads.with(at, record))
}

const CHAIN = makeChain(3)

export const nodeTargets = [
  target('invitation', 'what a node tells strangers of its network is refused in words, or canonical', () => ({
    shape: 'protobuf',
    errors: [NodeError],
    seeds: [invitationOf(GENESIS, 12), invitationOf(GENESIS, 0), invitationOf(CHAIN_GENESIS, 2 ** 40)],
    run: (input) => {
      const genesis = readInvitation(input, 'the peer')
      const { seq } = Invitation.decode(input)
      claim(Buffer.compare(invitationOf(genesis, seq), input) === 0, 'what was read encodes to other bytes')
      claim(/^[0-9a-f]{64}$/.test(networkIdOf(genesis)), 'the network has no id')
    }
  })),
  target('consensus-message', 'a gossip message is refused or canonical', () => ({
    shape: 'protobuf',
    errors: [CodecError],
    seeds: ENCODED,
    run: (input) => {
      const message = toMessage(decodeConsensusMessage(input, MAX_GOSSIP))
      const again = mustWork('encoding it again', () => encodeConsensusMessage(message, UNL))
      claim(Buffer.compare(again, input) === 0, 'what was decoded encodes to other bytes')
      return message.type
    }
  })),
  target(
    'gossip',
    'what a hostile validator signs is accepted, ignored or rejected; events are of members and near',
    () => ({
      shape: 'protobuf',
      errors: [],
      seeds: ENCODED,
      mutate: mutateGossip,
      run: async (input) => {
        const events: ConsensusEvent[] = []
        const intake = makeIntake((event) => events.push(event))
        const verdict = intake.receive(input, FIRST.publicKey)
        // Proposals are completed later.
        await new Promise((resolve) => setImmediate(resolve))
        for (const event of events) {
          if (event.type === 'vote') claim(UNL.includes(event.vote.validator), 'a vote of nobody')
          if (event.type === 'attestation') claim(UNL.includes(event.attestation.validator), 'an attestation of nobody')
          if (event.type === 'candidate') claim(event.candidate.seq <= SEQ + 1, 'a candidate from far ahead')
        }
        return `${verdict} ${events.map(({ type }) => type).join()}`
      }
    }),
    0.2
  ),
  target(
    'npl-wire',
    'party line messages of a hostile validator are delivered as they are, or rejected',
    () => {
      let delivered = 0
      let isBareEnd = false
      const bridge = new NplBridge({
        networkId: NETWORK_ID,
        signer: SIGNERS[3]!,
        log: silent,
        tipSeq: () => 7,
        isValidator: (key) => UNL.includes(key),
        publish: () => {},
        observers: () => [],
        repeatTo: () => {},
        deliver: (message) => {
          claim(Number.isSafeInteger(message.seq) && Number.isSafeInteger(message.ordinal), 'a number that is none')
          delivered += 1
          isBareEnd = message.end === true && message.ordinal === 0 && message.sender === SECOND.publicKey
        }
      })
      const lcl = new Uint8Array(Buffer.from(LEDGER, 'hex'))
      const networkId = new Uint8Array(Buffer.from(NETWORK_ID, 'hex'))
      const messages = [
        { networkId, seq: 7, lcl, ordinal: 0, data: new Uint8Array(utf8('hello')), end: false },
        { networkId, seq: 7, lcl, ordinal: 1, data: new Uint8Array(0), end: true }
      ]
      return {
        shape: 'protobuf',
        errors: [],
        seeds: messages.map((message) => encodeSigned(signed(SIGNING_DOMAINS.npl, NplMessage.encode(message)))),
        mutate: (input, random) => {
          try {
            return pb.Signed.encode(mutateSigned(pb.Signed.decode(input), SIGNING_DOMAINS.npl, random) ?? {})
          } catch {
            return mutateProtobuf(input, input, random)
          }
        },
        run: (input) => {
          const before = delivered
          const verdict = bridge.receive(input, SECOND.publicKey)
          // The end of a contract that has sent nothing is not relayed by its author's peers.
          if (delivered === before + 1 && isBareEnd) {
            claim(verdict === 'ignore', `${verdict} for an end without messages`)
            return verdict
          }
          claim(
            (verdict === 'accept' || verdict === 'uncharged') === (delivered === before + 1),
            `${verdict}, and ${delivered - before} delivered`
          )
          return verdict
        },
        close: () => bridge.stop()
      }
    },
    0.3
  ),
  target(
    'peer-requests',
    'requests of peers for proposals, ledgers and outputs are answered or refused in words',
    async () => {
      const handlers = new Map<string, RequestHandler>()
      const network = {
        handle: async (name: string, _version: number, _options: unknown, handler: RequestHandler) => {
          handlers.set(name, handler)
          return async () => {}
        }
      } as unknown as Network
      const asked: [number, number][] = []
      const ledgers = {
        first: () => 3,
        tip: () => ({ seq: 9, hash: LEDGER }),
        nextAppend: async () => {},
        records: async function* (from: number, to: number) {
          asked.push([from, to])
          yield ENCODED[0] as Uint8Array
        },
        rangeOf: async () => ({
          first: () => 3,
          linkRecord: async () => null,
          scan: () => [],
          getOutputs: async (seq: number) => (seq === 7 ? [] : null)
        })
      }
      await serve(network, makePool(), ledgers as never)
      const names = [...handlers.keys()].sort()
      const request = (name: string, body: Uint8Array): Uint8Array =>
        Buffer.concat([Uint8Array.of(names.indexOf(name)), body])
      return {
        shape: 'bytes',
        errors: [RequestError],
        seeds: [
          request('ledgers', sync.LedgersRequest.encode({ from: 5, count: 300 })),
          request('ledgers', sync.LedgersRequest.encode({ from: 1, count: 1 })),
          request('outputs', sync.OutputsRequest.encode({ seq: 7 })),
          request('outputs', sync.OutputsRequest.encode({ seq: 6 })),
          request(
            'proposals',
            sync.ProposalsRequest.encode({ hashes: [new Uint8Array(32), new Uint8Array(32).fill(1)] })
          )
        ],
        mutate: (input, random) =>
          Buffer.concat([input.subarray(0, 1), mutateProtobuf(input.subarray(1), input, random)]),
        run: async (input) => {
          const name = names[(input[0] ?? 0) % names.length] as string
          const handler = handlers.get(name) as RequestHandler
          asked.length = 0
          const answer = handler(input.subarray(1), FIRST.publicKey, new AbortController().signal)
          if (Symbol.asyncIterator in answer) for await (const part of answer) claim(part.length > 0, 'an empty part')
          else await answer
          for (const [from, to] of asked) {
            claim(Number.isSafeInteger(from) && to - from < 256, `ledgers ${from} to ${to} are looked up`)
          }
          return name
        }
      }
    },
    0.3
  ),
  target(
    'peer-ledger',
    'a ledger that a peer sends is the next one, or why not is said in words',
    () => {
      const [one, two] = CHAIN as [(typeof CHAIN)[0], (typeof CHAIN)[0]]
      return {
        shape: 'protobuf',
        errors: [CodecError],
        seeds: [one, two].map(({ ledger, certificate }) => encodeRecordOf(ledger, certificate)),
        run: (input) => {
          const { ledger, certificate } = parseLedgerRecord(input)
          const problem = checkClosedLedger(ledger, certificate(CHAIN_GENESIS.config.unl), ZERO, CHAIN_GENESIS.config)
          claim(problem !== null || ledger.hash === one.ledger.hash, 'a ledger that nobody signed is taken')
          return problem?.replace(/[0-9a-f]{64}|\d+/g, '')
        }
      }
    },
    0.3
  ),
  target(
    'consensus-journal',
    'the journal is read back, begun anew, or refused in words; what it says is restored or refused in words',
    async () => {
      const genesis = genesisLedger(GENESIS)
      return {
        shape: 'bytes',
        errors: [JournalError],
        seeds: [await makeJournal(), new Uint8Array(0)],
        mutate: mutateJournal,
        maxBytes: 16_384,
        run: async (input) => {
          const file = new MemoryFile(input)
          const { records, isNew, journal } = await Journal.open(file, NETWORK_ID, FIRST.publicKey)
          const again = await Journal.open(new MemoryFile(file.bytes), NETWORK_ID, FIRST.publicKey)
          claim(again.records.length === records.length, 'opened again it has other records')
          const { networkId, timeMs, result } = genesis.header
          const { stateRoot, configHash } = result
          const before = { networkId, seq: SEQ - 1, hash: genesis.hash, timeMs, stateRoot, configHash, inputCount: 0 }
          const tip = {
            ...before,
            forwarded: new Map<string, number>(),
            nonces: new Map(),
            hasSignedInputs: false,
            taken: dedupLogAt(undefined)
          }
          const restored = await restoreJournaled(records, tip, makePool(), GENESIS.config, FIRST.publicKey)
          await journal.close()
          return `${isNew} ${Math.min(records.length, 4)} ${restored === null}`
        }
      }
    },
    0.2
  )
]

function encodeRecordOf(ledger: (typeof CHAIN)[0]['ledger'], certificate: ReturnType<typeof certify>): Uint8Array {
  claim(configHashOf(CHAIN_GENESIS.config) === ledger.header.result.configHash, 'the chain has another config')
  return encodeLedgerRecord(ledger, certificate, CHAIN_GENESIS.config.unl)
}
