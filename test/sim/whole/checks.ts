import {
  decodeAttestationPayload,
  decodeConsensusMessage,
  decodeProposalPayload,
  decodeVotePayload,
  outputsRootOf,
  splitOutput
} from '../../../src/base/codec/index.ts'
import type { ConsensusConfig, Hash, Ledger, PublicKey, UserOutput } from '../../../src/base/model/index.ts'
import { recordAnswers } from '../../../src/engine/run/ledger-requests.ts'
import { executionOf } from '../../../src/engine/run/run.ts'
import { decodeSeq, KEYS } from '../../../src/storage/ledger/keys.ts'
import type { UserNotice } from '../../../src/users/index.ts'
import { BatchHistory } from '../batch-history.ts'
import { mayDropOutputs } from '../own-outputs.ts'
import { expectedQuorum } from '../profile.ts'
import { SignedHistory } from '../signed-history.ts'
import { ModelFiles, runContract, seqOfAnswer } from './contract.ts'
import { isMarked } from './load-profile.ts'
import { runMarkedContract } from './marked-contract.ts'
import type { WholeMark } from './marks.ts'
import type { WholeProfile } from './profile.ts'
import { RetryChecks } from './retry-checks.ts'
import type { CrashKind, WholeNode } from './whole-node.ts'
import { JOURNAL_PATH, LEDGERS_PATH } from './whole-node.ts'

export type WholeViolationKind =
  | 'fork'
  | 'chain'
  | 'not-durable'
  | 'said-twice'
  | 'input-twice'
  | 'input-foreign'
  | 'signed-input'
  | 'batch'
  | 'retry'
  | 'honest-failure'
  | 'backlog'
  | 'stays-behind'
  | 'hidden-lag'
  | 'discarded'
  | 'throughput'
  | 'config'
  | 'program'
  | 'wire'
  | 'false-result'
  | 'false-output'
  | 'output-twice'
  | 'false-notice'
  | 'state'
  | 'stale-memory'
  | 'certificate'
  | 'blamed'
  | 'fatal'
  | 'no-progress'
  | 'limit'
  | 'outputs'

export interface WholeViolation {
  kind: WholeViolationKind
  message: string
}

const GOSSIP_BYTES = 16 * 1024 * 1024

const STATUS_OF_NOTICE: Record<string, string> = {
  ledger_void: 'void',
  execution_failed: 'failed',
  outputs_dropped: 'state-only'
}

interface Executed {
  files: ReadonlyMap<string, Buffer>
  outputs: UserOutput[]
  failed: boolean
}

/** What must hold whatever happens; the first break is kept. */
export class WholeChecks {
  violation: WholeViolation | null = null
  /** The agreed chain, from ledger 1 on. */
  readonly chain = new Map<number, Ledger>()
  /** The configs that the contract has asked for, by the ledger executed. */
  readonly requested = new Map<number, ConsensusConfig>()
  /** Whether the nodes may answer a ledger in their own words. Its first execution decides. */
  readonly ownOutputs = new Map<number, boolean>()
  readonly retries: RetryChecks
  readonly #isMarked: boolean
  readonly #signed = new SignedHistory()
  readonly #batches = new BatchHistory()
  readonly #early = new Map<number, { node: WholeNode; ledger: Ledger }>()
  readonly #executed = new Map<number, Executed>()
  readonly #sent = new Map<Hash, PublicKey>()
  readonly #taken = new Map<Hash, number>()
  /** What each key has published: a vote's or proposal's name -> what it says. */
  readonly #said = new Map<string, string>()
  /** What each node has delivered since its machine last lost power. */
  readonly #delivered = new Map<string, Set<string>>()
  /** Outputs given before the ledger that agrees on them was closed, by the seq of the ledger executed. */
  readonly #given = new Map<number, { node: WholeNode; user: PublicKey; content: Uint8Array }[]>()
  /** Nodes that may not know what they have said. */
  readonly #forgetful = new Set<PublicKey>()
  /** Ledgers whose execution a node was killed in again and again. */
  readonly #givenUp = new Set<number>()
  /** Users on the side of Byzantine nodes: their inputs may be anybody's, and are executed as often as these like. */
  readonly #lying = new Set<PublicKey>()
  /** In force from a ledger on, the newest last. */
  readonly #configs: { from: number; config: ConsensusConfig }[]
  newest = 0
  voids = 0
  fails = 0

  constructor(config: ConsensusConfig, profile: WholeProfile, marks: Set<WholeMark>) {
    const { byzantine, n, quorum } = profile
    this.#isMarked = isMarked(profile)
    this.retries = new RetryChecks((...broken) => this.fail(...broken), marks, byzantine <= n - quorum)
    this.#configs = [{ from: 1, config }]
  }

  /** In force for the ledger `seq`. */
  configAt(seq: number): ConsensusConfig {
    return (this.#configs.findLast(({ from }) => from <= seq) ?? this.#configs[0]!).config
  }

  /** In force for the ledger that is being decided. */
  get config(): ConsensusConfig {
    return this.configAt(this.newest + 1)
  }

  liesBy(user: PublicKey): void {
    this.#lying.add(user)
  }

  /** It may be agreed that this execution has failed, whatever the contract would have come to. */
  givenUp(seq: number): void {
    this.#givenUp.add(seq)
  }

  fail(kind: WholeViolationKind, message: string): void {
    this.violation ??= { kind, message }
  }

  /** What this node has said is not on its disk any more, or it lacks the ledgers that it was about. */
  forgets({ publicKey }: WholeNode): void {
    this.#forgetful.add(publicKey)
  }

  /** @param queue names the inputs that must be taken in the order of their sending */
  inputSent(id: Hash, user: PublicKey, queue?: string): void {
    if (this.#isMarked && queue !== undefined) this.retries.sent(id, queue)
    this.#sent.set(id, user)
  }

  inputAccepted(node: WholeNode, id: Hash, { seq, hash }: { seq: number; hash: Hash }): void {
    const isDurable = node.machine.level(LEDGERS_PATH).durable(KEYS.hash(hash).toString()) !== undefined
    // The first node to close a ledger tells its users before these checks hear of it.
    const isTrue = this.chain.has(seq) ? this.#taken.get(id) === seq : isDurable
    if (!isTrue) this.fail('false-notice', `${node.name} says that ledger ${seq} has taken input ${id}`)
  }

  /** @param seq the ledger that the node names; null if it says that the batch will never run */
  fateTold(node: WholeNode, id: Hash, seq: number | null): void {
    const problem = this.#batches.tell(id, seq)
    if (problem !== null) this.fail('batch', `${node.name}: ${problem}`)
  }

  wasTaken(id: Hash): boolean {
    return this.#taken.has(id)
  }

  /** A node has this ledger in its store, and goes on from it. */
  ledgerStored(node: WholeNode, ledger: Ledger): void {
    const { seq } = ledger.header
    if (node.machine.level(LEDGERS_PATH).durable(KEYS.hash(ledger.hash).toString()) === undefined) {
      this.fail('not-durable', `${node.name} goes on from ledger ${seq}, which is not on its disk`)
    }
    const known = this.chain.get(seq)
    if (known !== undefined) {
      if (known.hash !== ledger.hash) this.fail('fork', `${node.name} has another ledger ${seq}`)
      return
    }
    const before = this.chain.get(seq - 1)
    if (seq > 1 && before === undefined) {
      // Its node was killed when that ledger was on the disk and before it could say so; it is read back.
      this.#early.set(seq, { node, ledger })
      return
    }
    if (seq > 1 && before?.hash !== ledger.header.prevHash) {
      this.fail('chain', `ledger ${seq} of ${node.name} does not follow ledger ${seq - 1}`)
    }
    this.chain.set(seq, ledger)
    this.newest = Math.max(this.newest, seq)
    if (ledger.config !== null) this.#configs.push({ from: seq + 1, config: ledger.config })
    for (const { id, user } of ledger.inputs) {
      if (this.#lying.has(user)) continue
      if (this.#taken.has(id)) this.fail('input-twice', `ledgers ${this.#taken.get(id)} and ${seq} have one input`)
      if (this.#sent.get(id) !== user) this.fail('input-foreign', `ledger ${seq} has an input that nobody sent`)
      this.#taken.set(id, seq)
    }
    const problem = this.#signed.add(ledger)
    if (problem !== null) this.fail('signed-input', problem)
    const batchProblem = this.#batches.add(ledger)
    if (batchProblem !== null) this.fail('batch', batchProblem)
    if (seq > 1) this.#checkResult(seq - 1, ledger)
    if (this.#isMarked) this.retries.add(ledger)
    const next = this.#early.get(seq + 1)
    this.#early.delete(seq + 1)
    if (next !== undefined) this.ledgerStored(next.node, next.ledger)
  }

  /** The result that `next` agrees on for the ledger before it is the true one, void, or the true state alone. */
  #checkResult(seq: number, next: Ledger): void {
    const ledger = this.chain.get(seq) as Ledger
    const before = this.#executed.get(seq - 1)?.files ?? new Map<string, Buffer>()
    const files = new ModelFiles(before)
    const config = this.configAt(seq + 1)
    const steps = (this.#isMarked ? runMarkedContract : runContract)(files, executionOf(ledger, config))
    let step = steps.next()
    while (step.done !== true) step = steps.next()
    const result = step.value
    const agreed = next.header.result
    const failed = result.status === 'failed'
    const isStateOnly = agreed.status === 'state-only'
    const outputs = failed || isStateOnly ? [] : recordAnswers(ledger, config, result.outputs)
    const mayDrop = !failed && mayDropOutputs(config) && this.ownOutputs.get(seq) === true
    if (agreed.status === 'void') this.voids++
    if (agreed.status === 'failed') this.fails++
    const isTrue =
      agreed.status === 'void' ||
      (agreed.status === 'failed' && this.#givenUp.has(seq)) ||
      ((isStateOnly ? mayDrop : agreed.status === result.status) && agreed.outputsRoot === outputsRootOf(outputs))
    if (!isTrue) this.fail('false-result', `ledger ${seq + 1} says that the execution of ${seq} was ${agreed.status}`)
    const counts = agreed.status === 'ok' || isStateOnly
    const [due, made] = [(counts && this.requested.get(seq)) || config, next.config ?? config]
    if (config.interface === 'hotpocket' && (made.patch !== due.patch || made.unl.join() !== due.unl.join())) {
      this.fail('config', `ledger ${seq + 1} has another config than the contract has left`)
    }
    this.#executed.set(seq, { files: counts ? files.all : before, outputs: counts ? outputs : [], failed: !counts })
    for (const { node, user, content } of this.#given.get(seq) ?? []) this.#checkOutput(node, user, content)
    this.#given.delete(seq)
    // Only what the next one is built on is needed.
    this.#executed.delete(seq - 200)
  }

  /** What a node sends is on its disk by then, stands on a ledger that is there, and contradicts nothing it ever sent. */
  published(node: WholeNode, bytes: Uint8Array): void {
    const message = decodeConsensusMessage(bytes, GOSSIP_BYTES)
    if (message.type === 'candidate' || message.type === 'evidence' || message.type === 'approvals') return
    const { signed } = message.type === 'vote' ? message.vote : message.type === 'proposal' ? message.proposal : message
    let seq: number
    if (message.type === 'vote') {
      const { round, kind, hash, seq: of } = decodeVotePayload(signed.payload)
      seq = of
      this.#note(node, seq, `${kind} ${seq}/${round}`, hash ?? 'nil')
    } else {
      const payload = (message.type === 'proposal' ? decodeProposalPayload : decodeAttestationPayload)(signed.payload)
      seq = payload.seq
      this.#note(node, seq, `result ${seq}`, JSON.stringify(payload.result))
      this.#note(node, seq, `${message.type} ${seq}`, Buffer.from(signed.payload).toString('hex'))
    }
    const { files } = node.machine
    if ((files.durableBytes(JOURNAL_PATH)?.lastIndexOf(signed.payload) ?? -1) < 0) {
      this.fail('not-durable', `${node.name} sends a ${message.type} for ledger ${seq} that is not in its journal`)
    }
    const tip = decodeSeq(node.machine.level(LEDGERS_PATH).durable(KEYS.tip.toString()) ?? null)
    if (seq !== (tip?.seq ?? 0) + 1) {
      this.fail('not-durable', `${node.name} sends a ${message.type} for ledger ${seq} on top of ledger ${tip?.seq}`)
    }
  }

  #note(node: WholeNode, seq: number, name: string, what: string): void {
    const key = `${node.publicKey} ${name}`
    const before = this.#said.get(key)
    if (before !== undefined && before !== what && !this.#mayContradict(node, seq))
      this.fail('said-twice', `${node.name} says twice: ${name}`)
    this.#said.set(key, what)
  }

  /** Who does not know what it has said speaks all the same on a ledger that all must vote on, where that makes no fork. */
  #mayContradict({ publicKey }: WholeNode, seq: number): boolean {
    const { unl, threshold } = this.configAt(seq)
    return this.#forgetful.has(publicKey) && expectedQuorum(unl.length, threshold) === unl.length
  }

  crashed(node: WholeNode, kind: CrashKind): void {
    // What is delivered is noted without a sync.
    if (kind === 'power') this.forgetDelivered(node)
  }

  /** The note of what a node has delivered may be gone, or an old one. */
  forgetDelivered(node: WholeNode): void {
    this.#delivered.delete(node.publicKey)
  }

  outputDelivered(node: WholeNode, user: PublicKey, content: Uint8Array): void {
    const seq = seqOfAnswer(content)
    const text = Buffer.from(content).toString()
    if (this.#executed.has(seq)) this.#checkOutput(node, user, content)
    else this.#given.set(seq, [...(this.#given.get(seq) ?? []), { node, user, content }])
    const delivered = this.#delivered.get(node.publicKey) ?? new Set()
    this.#delivered.set(node.publicKey, delivered)
    if (delivered.has(`${user} ${seq}`)) {
      this.fail('output-twice', `${node.name} gives a user the output of ledger ${seq} twice: ${text}`)
    }
    delivered.add(`${user} ${seq}`)
  }

  #checkOutput(node: WholeNode, user: PublicKey, content: Uint8Array): void {
    const seq = seqOfAnswer(content)
    const right = this.#executed.get(seq)?.outputs.find((output) => output.user === user)
    if (right !== undefined && Buffer.concat(splitOutput(right.content, this.config)).equals(content)) return
    const text = Buffer.from(content).toString()
    this.fail('false-output', `${node.name} gives a user an output of ledger ${seq} that was not agreed: ${text}`)
  }

  noticeGiven(node: WholeNode, { notice, seq, status, ids }: UserNotice): void {
    const next = this.chain.get(Number(seq) + 1)?.header
    const agreed = next?.retry?.repeats ? 'repeated' : next?.result.status
    if (this.#isMarked && notice === 'inputs_settled')
      for (const id of ids as Hash[]) this.retries.told(node.name, id, Number(seq), String(status))
    if (notice === 'inputs_settled' && agreed === 'state-only' && status !== 'ok')
      this.fail('false-notice', `${node.name} tells a user that the inputs of ledger ${seq} had no effect`)
    if (!(notice in STATUS_OF_NOTICE) || agreed === STATUS_OF_NOTICE[notice]) return
    this.fail('false-notice', `${node.name} tells a user that ledger ${seq} is ${notice}, it is ${agreed}`)
  }

  /** The agreed outputs of ledger `seq`; undefined when they are not known. */
  outputsAfter(seq: number): UserOutput[] | undefined {
    return this.#executed.get(seq)?.outputs
  }

  /** Files after the execution of ledger `seq`, as they are agreed; undefined when it is not known. */
  filesAfter(seq: number): ReadonlyMap<string, Buffer> | undefined {
    return seq === 0 ? new Map() : this.#executed.get(seq)?.files
  }
}
