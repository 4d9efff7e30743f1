/**
 * Connects a ledger's signed requests to the contract, which only reads and writes one byte stream per user.
 *
 * Before the execution, `usersOf` numbers the requests and wraps each in a frame with an id (src/base/codec/request-frames.ts).
 * Afterwards, `recordAnswers` finds the frame that answers each id, and adds an answers record to the outputs. The
 * record has one row per request, with a Merkle leaf and the position of the answer. It is agreed and stored with the
 * other outputs, so any node can later read answers from it (`RecordedAnswers`) and build receipts.
 *
 * A raw request has no frame. Its answer is its user's whole output, less the frames that answer other requests.
 *
 * All nodes must compute the same bytes here, in every release. protocols/receipts.md specifies them.
 */

import { isUtf8 } from 'node:buffer'
import { UINT32_MAX } from '../../base/codec/canonical.ts'
import { hasPrivateEvents } from '../../base/codec/events/list.ts'
import { inputMessageOf, splitOutput } from '../../base/codec/index.ts'
import { formOf, NO_PAYLOAD, RAW_MARK } from '../../base/codec/receipts/answer-hashes.ts'
import { AnswersRecord, answerHashes } from '../../base/codec/receipts/answers-record.ts'
import { decodeRequestBatch } from '../../base/codec/request-batch.ts'
import { type AnswerFrame, RequestFrames, readAnswer } from '../../base/codec/request-frames.ts'
import { taggedHash } from '../../base/crypto/index.ts'
import type { ConsensusConfig, Hash, Ledger, PublicKey, RequestAnswer, UserOutput } from '../../base/model/index.ts'
import { isBatch } from '../../base/model/inputs/index.ts'
import { ANSWERS_KEY, EVENTS_KEY } from '../../base/model/reserved-keys.ts'
import { runningGroupOf, STOP_REASONS, saysBehindJobs, saysNotRun, workOf } from '../../base/model/retry.ts'
import { WIRE, wireOf } from '../../base/model/wire.ts'
import { loggedIdOf } from '../../consensus/dedup-log.ts'
import type { ExecutionUser, StoppedRequests } from '../../contract/index.ts'

type Interface = Pick<ConsensusConfig, 'interface'>
type Rules = Pick<ConsensusConfig, 'interface' | 'wireVersion'>

const SALT_DOMAIN = 'hp-p2p/answers-salt/1'
const NO_FRAME = { start: 0, end: 0 }

/** A batch, and the numbers of its requests within the ledger. */
export interface BatchPlace {
  user: PublicKey
  first: number
  count: number
  /** Set for an idempotent batch. It distinguishes the batch from others with the same deduplication key. */
  idempotent?: { id: Hash; nonce: string }
}

interface OpenedBatch extends BatchPlace {
  content: Uint8Array
  messages: Uint8Array[]
  /** A `hotpocket` contract knows no frames, so all its requests are raw. */
  isRaw: boolean
}

/** The messages that the program must refuse in this ledger. */
export function stoppedIn(ledger: Ledger): StoppedRequests[] | undefined {
  const { inputs: [first] = [], stops = [] } = runningGroupOf(ledger) ?? {}
  if (first === undefined || stops.length === 0) return undefined
  return stops.map(({ index, cause }) => ({
    user: first.user,
    first: index,
    last: cause === 'full' ? UINT32_MAX : index,
    reason: STOP_REASONS[cause]
  }))
}

export const hasBatches = (ledger: Ledger): boolean => workOf(ledger).some(isBatch)

/** Caches the decoded batches, which are needed both before and after the execution. */
const opened = new WeakMap<Ledger, Map<Hash, OpenedBatch>>()

function openBatches(ledger: Ledger, config: Interface): Map<Hash, OpenedBatch> {
  const batches = opened.get(ledger) ?? new Map<Hash, OpenedBatch>()
  if (batches.size > 0) return batches
  let first = 0
  for (const { id, user, content } of workOf(ledger).filter(isBatch)) {
    const { messages, isRaw } = decodeRequestBatch(content)
    const count = messages.length
    batches.set(id, { user, first, count, content, messages, isRaw: isRaw || config.interface === 'hotpocket' })
    first += count
  }
  if (batches.size > 0) opened.set(ledger, batches)
  return batches
}

/** Every user of a ledger, with the inputs as the contract gets them, in the ledger's order. */
export function usersOf(ledger: Ledger, config: Interface): ExecutionUser[] {
  const users = new Map<PublicKey, { key: PublicKey; inputs: Uint8Array[] }>()
  for (const key of ledger.users) users.set(key, { key, inputs: [] })
  const batches = openBatches(ledger, config)
  const frames = new RequestFrames(ledger.hash)
  for (const input of workOf(ledger)) {
    const inputs = users.get(input.user)?.inputs
    const batch = batches.get(input.id)
    if (batch === undefined) inputs?.push(inputMessageOf(input))
    else if (batch.isRaw) inputs?.push(...batch.messages)
    else inputs?.push(frames.encode(batch.messages, batch.first))
  }
  return [...users.values()]
}

/**
 * Returns the order in which the contract should serve the senders, as indexes into the ledger's users. These are
 * sorted by key, so without this order the lowest key would come first in every ledger.
 */
export function orderOf(ledger: Ledger, config: ConsensusConfig): number[] | undefined {
  if (wireOf(config) < WIRE.unforeseenOrder) return undefined
  const senders = new Set(workOf(ledger).map(({ user }) => user))
  if (senders.size < 2) return undefined
  const places = new Map(ledger.users.map((key, place) => [key, place]))
  return [...senders].map((user) => places.get(user)).filter((place) => place !== undefined)
}

/**
 * Adds the record of the answers to the outputs of a successful execution. Outputs get a record even without signed
 * requests, for the sake of its salt: users can see a ledger's outputs root in receipts and proofs.
 */
export function recordAnswers(ledger: Ledger, config: Rules, outputs: UserOutput[]): UserOutput[] {
  const batches = [...openBatches(ledger, config).values()]
  const needsSalt = ({ user, content }: UserOutput): boolean =>
    wireOf(config) >= WIRE.saltedOutputs ? content.length > 0 : user === EVENTS_KEY && hasPrivateEvents(content)
  if (batches.length === 0 && !outputs.some(needsSalt)) return outputs
  const { seq, timeMs, result, proposals } = ledger.header
  const size = batches.reduce((sum, { count }) => sum + count, 0)
  // Users never see the proposal hashes. With this salt, the hash of the output list cannot confirm a guess of what
  // others were sent.
  const salt = taggedHash(SALT_DOMAIN, Buffer.from(proposals.join(''), 'hex'))
  const record = AnswersRecord.create(size, { seq, timeMs, configHash: Buffer.from(result.configHash, 'hex') }, salt)
  const frames = new RequestFrames(ledger.hash)
  const contents = contentsByUser(outputs)
  for (const [user, own] of groupByUser(batches)) {
    const output = contents.get(user) ?? NO_PAYLOAD
    recordUser(record, own, output, frames.findAnswers(output), config)
  }
  return [{ user: ANSWERS_KEY, content: record.bytes }, ...outputs]
}

function recordUser(
  record: AnswersRecord,
  batches: OpenedBatch[],
  output: Uint8Array,
  found: Map<number, AnswerFrame>,
  config: Interface
): void {
  const user = Buffer.from((batches[0] as OpenedBatch).user, 'hex')
  const framed: AnswerFrame[] = []
  let raw: { form: number; hash: Uint8Array } | undefined
  // The raw batches come last, because their answer is what the others leave.
  const ordered = batches.length === 1 ? batches : batches.toSorted((a, b) => Number(a.isRaw) - Number(b.isRaw))
  for (const { content, messages, first, isRaw } of ordered) {
    const secret = answerHashes.secret(user, content)
    if (isRaw && raw === undefined) {
      const answer = rawAnswerOf(withoutFrames(output, framed), config)
      raw = { form: formOf(answer, true), hash: answerHashes.rawAnswer(answer?.payload ?? NO_PAYLOAD) }
    }
    for (const [index, message] of messages.entries()) {
      const frame = isRaw ? null : (found.get(first + index) ?? null)
      if (frame !== null) framed.push(frame)
      const form = raw?.form ?? formOf(frame, false)
      const answer = raw?.hash ?? frame?.payload ?? NO_PAYLOAD
      const { start, end } = frame ?? NO_FRAME
      const leaf = answerHashes.leaf(answerHashes.id(secret, index), user, form, message, answer)
      record.setRow(first + index, leaf, { form, start, end })
    }
  }
}

function contentsByUser(outputs: readonly UserOutput[]): Map<PublicKey, Uint8Array> {
  const contents = new Map<PublicKey, Uint8Array>()
  for (const { user, content } of outputs) contents.set(user, content)
  return contents
}

export function groupByUser<Item extends { user: PublicKey }>(items: Iterable<Item>): Map<PublicKey, Item[]> {
  const groups = new Map<PublicKey, Item[]>()
  for (const item of items) {
    const own = groups.get(item.user)
    if (own === undefined) groups.set(item.user, [item])
    else own.push(item)
  }
  return groups
}

function withoutFrames(output: Uint8Array, frames: { start: number; end: number }[]): Uint8Array {
  if (frames[0]?.start === 0 && frames[0].end === output.length) return NO_PAYLOAD
  const parts: Uint8Array[] = []
  let taken = 0
  for (const { start, end } of frames.filter(({ end }) => end > 0).sort((a, b) => a.start - b.start)) {
    if (start > taken) parts.push(output.subarray(taken, start))
    taken = end
  }
  return taken === 0 ? output : Buffer.concat([...parts, output.subarray(taken)])
}

function rawAnswerOf(output: Uint8Array, config: Interface): RequestAnswer | null {
  const payload = config.interface === 'hotpocket' ? Buffer.concat(splitOutput(output, config)) : output
  return payload.length === 0 ? null : { kind: isUtf8(payload) ? 'text' : 'bytes', payload }
}

/** The answers to a ledger's signed requests, read from its outputs. It does not hold the ledger's inputs. */
export class RecordedAnswers {
  readonly record: AnswersRecord
  readonly outputs: readonly UserOutput[]
  /** The batches by their id in the deduplication log. */
  readonly batches = new Map<Hash, BatchPlace>()
  readonly #config: Interface
  readonly #byUser: Map<PublicKey, BatchPlace[]>
  readonly #contents: Map<PublicKey, Uint8Array>
  /** The users who sent other inputs too. */
  readonly #mixed = new Set<PublicKey>()
  /** The user whose last requests were stopped for lack of time. */
  readonly #cutShort: PublicKey | undefined
  readonly #rawAnswers = new Map<PublicKey, RequestAnswer | null>()

  /** Returns null for outputs without a record. */
  static open(ledger: Ledger, config: Interface, outputs: readonly UserOutput[]): RecordedAnswers | null {
    const entry = hasBatches(ledger) ? outputs.find(({ user }) => user === ANSWERS_KEY) : undefined
    const record = entry && AnswersRecord.open(entry.content)
    return record ? new RecordedAnswers(ledger, config, outputs, record) : null
  }

  private constructor(ledger: Ledger, config: Interface, outputs: readonly UserOutput[], record: AnswersRecord) {
    let first = 0
    for (const input of workOf(ledger)) {
      if (!isBatch(input)) this.#mixed.add(input.user)
      else {
        const { id, user, batch } = input
        const place: BatchPlace = { user, first, count: batch.requests }
        if (batch.claim !== undefined) place.idempotent = { id, nonce: batch.nonce }
        this.batches.set(loggedIdOf(input), place)
        first += batch.requests
      }
    }
    const group = runningGroupOf(ledger)
    this.#cutShort = group?.stops.some(({ cause }) => cause === 'full') ? group.inputs[0]?.user : undefined
    this.record = record
    this.outputs = outputs
    this.#config = config
    this.#byUser = groupByUser(this.batches.values())
    this.#contents = contentsByUser(outputs)
  }

  answersOf({ user, first, count }: BatchPlace): (RequestAnswer | null)[] {
    const output = this.#contents.get(user) ?? NO_PAYLOAD
    const answers: (RequestAnswer | null)[] = []
    for (let index = first; index < first + count; index++) {
      const { form, start, end } = this.record.row(index)
      const answer = form >= RAW_MARK ? this.#rawAnswerOf(user) : end === 0 ? null : readAnswer(output, start, end)
      answers.push(answer && { kind: answer.kind, payload: answer.payload })
    }
    return answers
  }

  /** The index from which the batch's requests were not run for lack of time, if there is one. */
  notRunFrom(place: BatchPlace, answers = this.answersOf(place)): number | undefined {
    if (answers.every(saysBehindJobs)) return 0
    const index = place.user === this.#cutShort ? answers.findIndex(saysNotRun) : -1
    return index < 0 ? undefined : index
  }

  /** The part of a user's output that answers no signed request. Only this goes to the user's connections. */
  restOf({ user, content }: UserOutput): Uint8Array {
    const batches = this.#byUser.get(user)
    if (batches === undefined) return content
    const hasRaw = batches.some(({ first }) => this.record.row(first).form >= RAW_MARK)
    // The answer of a raw request cannot be told from that of an unsigned input, which must not get lost.
    return hasRaw && !this.#mixed.has(user) ? NO_PAYLOAD : this.#withoutFrames(user)
  }

  #rawAnswerOf(user: PublicKey): RequestAnswer | null {
    if (!this.#rawAnswers.has(user)) this.#rawAnswers.set(user, rawAnswerOf(this.#withoutFrames(user), this.#config))
    return this.#rawAnswers.get(user) ?? null
  }

  #withoutFrames(user: PublicKey): Uint8Array {
    const frames = []
    for (const { first, count } of this.#byUser.get(user) ?? []) {
      for (let index = first; index < first + count; index++) frames.push(this.record.row(index))
    }
    return withoutFrames(this.#contents.get(user) ?? NO_PAYLOAD, frames)
  }
}
