import {
  type CandidatePayload,
  type ConsensusMessage,
  decodeAttestationPayload,
  decodeCandidatePayload,
  decodeConsensusMessage,
  decodeProposalPayload,
  decodeVotePayload,
  EMPTY_OUTPUTS_ROOT,
  encodeCandidatePayload,
  encodeConsensusMessage,
  encodeProposalMessage,
  genesisLedger,
  type ProposalMessage,
  SIGNING_DOMAINS,
  signPayload,
  type VotePayload,
  voteBytes
} from '../../../src/base/codec/index.ts'
import * as pb from '../../../src/base/codec/pb/sync.ts'
import { createKeyPair, Signer } from '../../../src/base/crypto/index.ts'
import type {
  ConfigApproval,
  ConsensusConfig,
  Hash,
  Ledger,
  ProposalUser,
  PublicKey
} from '../../../src/base/model/index.ts'
import { WIRE, wireOf } from '../../../src/base/model/wire.ts'
import { type LedgerTip, nextTip, tipOf } from '../../../src/consensus/close-ledger.ts'
import { DEFAULT_TIMEOUTS } from '../../../src/consensus/events.ts'
import { ConsensusDriver } from '../../../src/engine/replication/driver/consensus-driver.ts'
import { identifyInputs } from '../../../src/engine/replication/driver/forward-book.ts'
import { Journal, type JournalFile } from '../../../src/engine/replication/driver/journal.ts'
import type { ProposalContent } from '../../../src/engine/replication/driver/proposal-content.ts'
import { ProposalPool } from '../../../src/engine/replication/driver/proposal-pool.ts'
import { ProposalFetcher } from '../../../src/engine/replication/fetch/proposal-fetcher.ts'
import type { Network, RequestOptions } from '../../../src/network/index.ts'
import { MemoryFile } from '../../helpers/memory-file.ts'
import { TestUser } from '../../unit/engine/replication/forwarding/helpers.ts'
import { log, makeConfig } from '../../unit/storage/ledger/chain.ts'
import type { ClosedLedger } from '../messages.ts'
import { beginVirtualTime, runNextTimer } from './time.ts'

export const DELAY_MS = 10
const GOSSIP_BYTES = 2 ** 20
/** A node that hears of a later ledger waits this long for the votes before it fetches the ledger. */
const PATIENCE_MS = 300
const PAUSE_MS = 100

const SIGNERS: Signer[] = []

const never = new Promise<never>(() => {})
const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

/** The signed fields of a message, as far as it has them. */
export function describeMessage(bytes: Uint8Array) {
  const message = decodeConsensusMessage(bytes, GOSSIP_BYTES)
  switch (message.type) {
    case 'proposal':
      return {
        type: message.type,
        signed: message.proposal.signed,
        ...decodeProposalPayload(message.proposal.signed.payload)
      }
    case 'vote':
      return {
        type: message.type,
        signed: message.vote.signed,
        proposals: message.vote.proposals,
        ...decodeVotePayload(message.vote.signed.payload)
      }
    case 'candidate':
      return { type: message.type, ...decodeCandidatePayload(message.candidate.signed.payload) }
    case 'attestation':
      return { type: message.type, ...decodeAttestationPayload(message.signed.payload) }
    case 'approvals':
      return { type: message.type, signed: message.signed }
    case 'evidence':
      return { type: message.type }
  }
}
export type Described = ReturnType<typeof describeMessage>

/** A validator with the real driver, intake, pool, fetcher, journal and signatures. Its disk and contract are stand-ins. */
export class Member {
  readonly net: VirtualNet
  readonly signer: Signer
  readonly key: PublicKey
  readonly ledgers: ClosedLedger[] = []
  readonly file = new MemoryFile()
  driver: ConsensusDriver | null = null
  pool: ProposalPool
  executionMs = 0
  approvals: ConfigApproval[] = []
  /** Gives the number of bytes of a journal write that reach the disk before the power fails; null if it does not. */
  tear: (bytes: Uint8Array) => number | null = () => null
  openJournal = (): JournalFile => this.#tearableFile()
  /** How long it takes to store the next ledger. */
  storeMs = (): number => 0
  /** The users whom the next proposal names if no input waits. */
  listeners = (): ProposalUser[] => []
  /** Takes the messages instead of a driver. */
  script: ((message: Described, from: Member) => void) | null = null
  /** Answers a request for proposals. */
  serve = async (hashes: Hash[], _to: Member): Promise<ProposalMessage[]> =>
    hashes.flatMap((hash) => this.pool.whole(hash) ?? [])
  #knownUser: TestUser | undefined
  #waiting: { inputs: ProposalContent['inputs']; seq: number | null; answer: () => void } | null = null

  constructor(net: VirtualNet, signer: Signer) {
    this.net = net
    this.signer = signer
    this.key = signer.publicKey
    this.pool = this.#createPool()
  }

  /** A key takes longer to make than a short scene takes to play. */
  get #user(): TestUser {
    this.#knownUser ??= new TestUser(this.key, this.net.networkId)
    return this.#knownUser
  }

  get config(): ConsensusConfig {
    return this.ledgers.findLast(({ ledger }) => ledger.config !== null)?.ledger.config ?? this.net.config
  }

  async start(): Promise<void> {
    const { net, signer } = this
    const pool = this.#createPool()
    this.pool = pool
    const isAlive = (): boolean => this.pool === pool
    const { journal, records } = await Journal.open(this.openJournal(), net.networkId, this.key)
    const tip = this.ledgers.reduce((last, { ledger }) => nextTip(last, ledger), tipOf(net.genesis))
    const member = this
    const driver: ConsensusDriver = await ConsensusDriver.create(
      {
        ...{ networkId: net.networkId, signer, tip, journal, pool, log, wireOf },
        abstentionReasons: [],
        timeouts: net.timeouts,
        maxGossipBytes: GOSSIP_BYTES,
        peers: {
          relaysGossip: false,
          roundTripMs: (key) => (key === this.key ? null : net.roundTripMs),
          publish: (_topic, bytes) => isAlive() && net.send(this, bytes),
          repeatTo: (key, bytes) => isAlive() && net.send(this, bytes, [net.memberOf(key)])
        },
        approvals: {
          get own() {
            return member.approvals
          },
          hear: () => {}
        },
        chain: {
          get agreed() {
            return member.config
          },
          append: async (run) => {
            const storeMs = this.storeMs()
            if (storeMs > 0) await sleep(storeMs)
            if (!isAlive()) return never
            for (const { ledger, certificate } of run) this.#store(driver, { ledger, certificate })
          }
        },
        lifecycle: { fail: (error) => isAlive() && net.errors.push(error) }
      },
      records
    )
    driver.connect({
      source: { compose: (seq) => this.#compose(seq) },
      executor: { resultCertain: (seq) => this.#answer(seq) },
      catchUp: { hear: (_seq, key) => void this.#catchUp(driver, net.memberOf(key)), claimsMore: () => false }
    })
    this.driver = driver
    driver.start()
    this.#execute(driver, tip)
    for (const peer of net.members) {
      void peer.driver?.greet(this.key)
      void driver.greet(peer.key)
    }
  }

  kill(): void {
    void this.driver?.stop()
    this.driver = null
    this.pool = this.#createPool()
  }

  receive(bytes: Uint8Array, from: Member): void {
    if (this.script !== null) this.script(describeMessage(bytes), from)
    else if (this.driver?.onGossip(bytes, from.key) === 'reject') this.net.errors.push('a message was rejected')
  }

  /** Sends inputs one by one, with pauses. @returns how long each answer took, ms */
  async measure(count: number, bytes = 5): Promise<number[]> {
    const times: number[] = []
    while (times.length < count) {
      await this.net.run(PAUSE_MS)
      const startMs = performance.now()
      const before = times.length
      const input = { user: 0, ordinal: this.#user.next().ordinal, content: Buffer.alloc(bytes) }
      const batch = { users: [this.#user.entry], inputs: [input], untilSeq: 0 }
      const inputs = identifyInputs(this.net.networkId, this.key, batch).map((each) => ({ ...input, ...each }))
      this.#waiting = { inputs, seq: null, answer: () => times.push(performance.now() - startMs) }
      this.driver?.inputsWaiting()
      if (!(await this.net.run(60_000, () => times.length > before))) throw new Error('an input got no answer')
    }
    return times
  }

  sendVote(vote: Omit<VotePayload, 'networkId'>, to: Member[], hint: Hash[] = []): void {
    const signed = signPayload(SIGNING_DOMAINS.vote, voteBytes(this.net.networkId, vote), this.signer)
    this.send({ type: 'vote', vote: { signed, proposals: hint } }, to)
  }

  sendCandidate(candidate: Omit<CandidatePayload, 'networkId' | 'validRound'>, to: Member[]): void {
    const payload = encodeCandidatePayload({ networkId: this.net.networkId, validRound: null, ...candidate })
    const signed = signPayload(SIGNING_DOMAINS.candidate, payload, this.signer)
    this.send({ type: 'candidate', candidate: { signed, prevotes: null } }, to)
  }

  send(message: ConsensusMessage, to: Member[]): void {
    this.net.send(this, encodeConsensusMessage(message), to)
  }

  #createPool(): ProposalPool {
    const { net, signer } = this
    const network = {
      publicKey: this.key,
      report: (peer: PublicKey) => net.errors.push(`${peer} was blamed`),
      requestStream: (peer: PublicKey, _name: string, body: Uint8Array, options: RequestOptions) =>
        this.#request(net.memberOf(peer), body, options)
    }
    const fetcher = new ProposalFetcher(network as unknown as Network, net.networkId, log)
    const fetch = fetcher.fetch.bind(fetcher)
    return new ProposalPool({ networkId: net.networkId, signer, log, inputBytes: () => GOSSIP_BYTES, fetch })
  }

  async *#request(peer: Member, body: Uint8Array, { signal, timeouts }: RequestOptions): AsyncGenerator<Uint8Array> {
    const hashes = pb.ProposalsRequest.decode(body).hashes.map((hash) => Buffer.from(hash).toString('hex'))
    const answer = await new Promise<ProposalMessage[]>((resolve, reject) => {
      signal?.addEventListener('abort', () => reject(new Error('the request was given up')))
      setTimeout(() => reject(new Error('the request took too long')), timeouts?.totalMs)
      void sleep(this.net.fetchMs).then(async () => resolve(await peer.serve(hashes, this)))
    })
    yield* answer.map(encodeProposalMessage)
  }

  #tearableFile(): MemoryFile {
    const append = async (bytes: Uint8Array): Promise<void> => {
      const kept = this.tear(bytes)
      await this.file.append(bytes.subarray(0, kept ?? bytes.length))
      if (kept === null) return
      this.kill()
      return never
    }
    const replace = (bytes: Uint8Array): Promise<void> => this.file.replace(bytes)
    return Object.assign(new MemoryFile(this.file.bytes), { append, replace })
  }

  #compose(seq: number): ProposalContent {
    const users = this.#waiting === null ? this.listeners() : [this.#user.entry]
    if (this.#waiting === null || this.#waiting.seq !== null) return { users, inputs: [] }
    this.#waiting.seq = seq
    return { users, inputs: this.#waiting.inputs }
  }

  #store(driver: ConsensusDriver, closed: ClosedLedger): void {
    const { hash, header, inputs } = closed.ledger
    const others = this.net.members.flatMap(({ ledgers }) => ledgers[header.seq - 1]?.ledger.hash ?? [])
    if (others.some((other) => other !== hash)) this.net.errors.push(`ledger ${header.seq} has forked`)
    if (header.seq !== this.ledgers.length + 1) this.net.errors.push(`ledger ${header.seq} is stored out of order`)
    this.ledgers.push(closed)
    this.#answer(header.seq - 1)
    if (this.#waiting?.seq === header.seq && inputs.length === 0) {
      this.#waiting.seq = null
      driver.inputsWaiting()
    }
    this.#execute(driver, tipOf(closed.ledger))
  }

  /** Only a ledger with inputs takes time. */
  #execute(driver: ConsensusDriver, { seq, stateRoot, configHash, inputCount }: LedgerTip): void {
    const result = { status: 'ok', stateRoot, configHash, outputsRoot: EMPTY_OUTPUTS_ROOT } as const
    if (inputCount === 0 || this.executionMs === 0) driver.executed(seq, result)
    else setTimeout(() => driver.executed(seq, result), this.executionMs)
  }

  #answer(seq: number): void {
    if (this.#waiting?.seq !== seq) return
    this.#waiting.answer()
    this.#waiting = null
  }

  async #catchUp(driver: ConsensusDriver, source: Member): Promise<void> {
    const seq = driver.seq
    await sleep(driver.graceMs)
    if (!driver.awaitsVotes(seq)) await sleep(PATIENCE_MS - driver.graceMs)
    await sleep(2 * DELAY_MS)
    for (const { ledger, certificate } of source.ledgers.slice(driver.tip.seq))
      await driver.certified(ledger, certificate)
  }
}

/** Validators in virtual time, between which every message takes `DELAY_MS`. Members are in the order of the UNL. */
export class VirtualNet {
  readonly members: Member[]
  readonly config: ConsensusConfig
  readonly genesis: Ledger
  readonly networkId: string
  readonly errors: unknown[] = []
  timeouts = DEFAULT_TIMEOUTS
  /** How long a request for proposals takes. */
  fetchMs = 2 * DELAY_MS
  /** What pings measure. */
  roundTripMs = 2 * DELAY_MS
  /** Gives a message's further delay in ms, or null to lose it. */
  link: (from: Member, to: Member, message: Described) => number | null = () => 0

  constructor(validators: number, settings: Partial<ConsensusConfig> = {}) {
    beginVirtualTime()
    while (SIGNERS.length < validators) SIGNERS.push(new Signer(createKeyPair(Buffer.alloc(32, SIGNERS.length + 1))))
    const signers = SIGNERS.slice(0, validators)
    this.config = makeConfig(signers, { wireVersion: WIRE.newest, roundtimeMs: 3_600_000, ...settings })
    this.genesis = genesisLedger({ contractId: 'scene', config: this.config, stateRoot: '01'.repeat(32) })
    this.networkId = this.genesis.header.networkId
    this.members = this.config.unl.map((key) => new Member(this, signers.find(({ publicKey }) => publicKey === key)!))
  }

  memberOf(key: PublicKey): Member {
    return this.members.find((member) => member.key === key)!
  }

  async start(members = this.members): Promise<void> {
    for (const member of members) await member.start()
  }

  send(from: Member, bytes: Uint8Array, to = this.members): void {
    const message = describeMessage(bytes)
    for (const member of to) {
      const extraMs = member === from ? null : this.link(from, member, message)
      if (extraMs !== null) setTimeout(() => member.receive(bytes, from), DELAY_MS + extraMs)
    }
  }

  /** Lets time pass until `isDone`, but for `ms` at most. @returns whether it is done */
  async run(ms: number, isDone = (): boolean => false): Promise<boolean> {
    let isOver = false
    const timer = setTimeout(() => {
      isOver = true
    }, ms)
    while (!isOver && !isDone()) {
      await runNextTimer()
      if (this.errors.length > 0) throw new Error(String(this.errors[0]))
    }
    clearTimeout(timer)
    return isDone()
  }
}
