/**
 * A batch is a list of requests under one signature, with a network id, a nonce and an expiry. Ledgers deduplicate
 * batches, so the same bytes run at most once, however many nodes receive them.
 *
 * `BatchMaker` builds and signs batches, or restores one from a ticket. `SignedBatch` submits a batch to a node and
 * interprets the reply. If the client knows the network's id, it believes an answer only with a valid receipt, and "no
 * effect" only with a valid no-effect proof, except from a node in `trust`. See protocols/requests.md.
 */
import { hexToBytes, randomBytes } from '@noble/hashes/utils.js'
import { buildReceipts } from '../../base/codec/receipts/receipt.ts'
import { encodeRequestBatch, REQUEST_BATCH } from '../../base/codec/request-batch.ts'
import type { Receipt, RequestAnswer } from '../../base/model/index.ts'
import { BEHIND_JOBS } from '../../base/model/jobs.ts'
import { bareIdOf } from '../../base/model/network-id.ts'
import { STOP_REASONS, saysBehindJobs, saysNotRun } from '../../base/model/stop.ts'
import { messageOf } from '../../base/util/thrown.ts'
import type { Calls } from '../calls/calls.ts'
import { HotPocketClientError, isUncertain, withTicket } from '../errors.ts'
import type { KeyPair } from '../keys.ts'
import type { Settings } from '../options.ts'
import { checkNoEffectProof } from '../receipts/no-effect-proof.ts'
import { checkReceipt, type VerifyOptions } from '../receipts/verify.ts'
import { describeBadProof } from '../verified/confirmer.ts'
import { type ProofSettings, proofOptionsOf } from '../verified/proof-options.ts'
import { type Answers, asHearsay, decodeAnswers, type NoAnswers, type Reply, readRefusal } from './outcome.ts'
import { ProvenClock } from './proven-clock.ts'
import { Terms } from './terms.ts'
import { decodeTicket, encodeTicket } from './ticket.ts'

const REQUEST_CALL = 1
/** The flags and the signature precede the batch in a call. */
const BATCH_AT = 65
/** With this flag, the user's key follows the batch. */
const NAMES_USER = 2
/** With this flag, the answer says `fits` and `notRunFrom`. */
const WANTS_ADVICE = 4

/** What the network made of one request. */
export interface Executed {
  answer: RequestAnswer | null
  /** The ledger. An unsigned request does not learn it. */
  seq?: number
  receipt?: Receipt | undefined
  /** The ledger had no time left for the request. The answer is then not the program's own. */
  isNotRun?: boolean
}

export interface BatchParts {
  /** The network that the node claims. It is used only if the client's options name none. */
  network: string
  /** The time of the node that will get the batch. */
  nodeMs: number
  lifeMs: number
  isRaw: boolean
  wantsReceipts: boolean
  messages: Uint8Array[]
}

export const batchBytesOf = (message: Uint8Array): number =>
  REQUEST_BATCH.headBytes + REQUEST_BATCH.lengthBytes + message.length

/** Makes the batches of one client. Their nonces rise, so a ledger runs them in the order in which they were made. */
export class BatchMaker {
  private readonly keyPair: KeyPair
  private readonly settings: Settings
  readonly clock: ProvenClock
  readonly #nonce = randomBytes(REQUEST_BATCH.nonceBytes).fill(0, 8)
  #count = 0n

  constructor(keyPair: KeyPair, settings: Settings) {
    this.keyPair = keyPair
    this.settings = settings
    this.clock = new ProvenClock(settings)
  }

  /** For which network, and until when, this client signs anything. `lagMs` is how far its clock is behind the node's. */
  scopeOf({ network, nodeMs }: Pick<BatchParts, 'network' | 'nodeMs'>, lifeMs: number) {
    const { settings } = this
    // A node may name one network when the client connects, and then another.
    const networkId = bareIdOf(settings.network ?? network)
    // A client that believes its node's answers believes its clock too, and so works with a wrong local one.
    const ownMs = settings.sign === true ? this.clock.nowMs(networkId) : nodeMs
    // The earlier clock counts: a node cannot lengthen the life, and a machine whose clock is ahead still works.
    const expiryMs = Math.min(ownMs, nodeMs) + lifeMs
    return { networkId, expiryMs, lagMs: nodeMs - ownMs }
  }

  make(parts: BatchParts): SignedBatch {
    const { lifeMs, isRaw, wantsReceipts, messages } = parts
    const { settings } = this
    new DataView(this.#nonce.buffer).setBigUint64(8, this.#count++)
    const { networkId, expiryMs, lagMs } = this.scopeOf(parts, lifeMs)
    const content = encodeRequestBatch({ networkId, expiryMs, nonce: this.#nonce, isRaw, messages })
    const facts = {
      networkId,
      count: messages.length,
      isRaw,
      wantsReceipts,
      lifeMs,
      lagMs,
      isResumed: false,
      isForeign: false
    }
    return new SignedBatch(this.keyPair.publicKey, content, facts, settings)
  }

  async sign(batch: SignedBatch, onTicket?: (ticket: string) => unknown): Promise<void> {
    batch.setSignature(await this.settings.keyTools.sign(batch.content, this.keyPair))
    if (onTicket !== undefined) await onTicket(batch.ticketOf(0))
  }

  /** @throws TypeError for what is no ticket */
  resume(ticket: string, wantsReceipt: boolean): { batch: SignedBatch; index: number } {
    const { user, signature, index, content, batch: fields } = decodeTicket(ticket)
    const { networkId, isRaw, messages } = fields
    const { network } = this.settings
    if (network !== undefined && bareIdOf(network) !== networkId)
      throw new HotPocketClientError('wrong_network', `the ticket is of another network, ${networkId}`)
    const facts = { networkId, count: messages.length, isRaw, wantsReceipts: wantsReceipt }
    const origin = { lifeMs: 0, lagMs: 0, isResumed: true, isForeign: user !== this.keyPair.publicKey }
    const batch = new SignedBatch(user, content, { ...facts, ...origin }, this.settings)
    batch.setSignature(signature)
    batch.isSigned = true
    return { batch, index }
  }
}

interface BatchFacts {
  networkId: string
  count: number
  isRaw: boolean
  wantsReceipts: boolean
  lifeMs: number
  /** How far this machine's clock was behind the node's. */
  lagMs: number
  /** It comes from a ticket, so any node may have had it before. */
  isResumed: boolean
  /** Its user is not the user of the connection. */
  isForeign: boolean
}

/** The bytes of a batch never change, so it runs once however many nodes get it. It is never signed again. */
export class SignedBatch {
  private readonly user: string
  private readonly facts: BatchFacts
  private readonly settings: Pick<Settings, 'network' | 'trust'> & ProofSettings
  readonly content: Uint8Array
  readonly #call: Uint8Array
  /** On the monotonic clock. */
  readonly #madeMs = performance.now()
  #submissions = 0
  /** Whether the last node that got the batch must prove its reply, and whether any had to. */
  #needsProof = false
  #hasNeededProof = false
  /** Set once a node has refused the batch because of an overload. */
  #retryAfterMs: number | undefined
  /** True once the batch may be sent. */
  isSigned = false

  constructor(
    user: string,
    content: Uint8Array,
    facts: BatchFacts,
    settings: Pick<Settings, 'network' | 'trust'> & ProofSettings
  ) {
    this.user = user
    this.facts = facts
    this.settings = settings
    const key = facts.isForeign ? hexToBytes(user) : []
    this.#call = new Uint8Array(BATCH_AT + content.length + key.length)
    this.#call.set(content, BATCH_AT)
    this.#call.set(key, BATCH_AT + content.length)
    this.content = this.#call.subarray(BATCH_AT, BATCH_AT + content.length)
  }

  /** What counts against a node's `batchBytes`. */
  get bytes(): number {
    return this.#call.length - BATCH_AT
  }

  get isRaw(): boolean {
    return this.facts.isRaw
  }

  get isResumed(): boolean {
    return this.facts.isResumed
  }

  get wantsReceipts(): boolean {
    return this.facts.wantsReceipts
  }

  get lifeLeftMs(): number {
    return this.#madeMs + this.facts.lifeMs - performance.now()
  }

  /**
   * True if a refusal does not prove that the batch had no effect: an untrusted node can refuse a batch and still
   * submit it.
   */
  get distrustsRefusals(): boolean {
    return this.isResumed || this.#hasNeededProof
  }

  /** True if only an untrusted node has failed to tell the outcome, and it could still submit the batch. */
  mayBeWithheld(error: HotPocketClientError): boolean {
    return isUncertain(error) && this.settings.trust?.includes(error.url ?? '') === false && this.lifeLeftMs > 0
  }

  get #isAtUntrustedNode(): boolean {
    return this.#needsProof && this.settings.trust !== undefined
  }

  get #proofOptions(): VerifyOptions {
    return proofOptionsOf(this.settings, this.settings.network ?? this.facts.networkId, this.#isAtUntrustedNode)
  }

  #describe(error: unknown): string {
    return this.settings.trust === undefined ? messageOf(error) : describeBadProof(error)
  }

  /** From the next submission on, a reply counts only with valid receipts. */
  demandReceipts(): void {
    this.facts.wantsReceipts = true
  }

  setSignature(signature: Uint8Array): void {
    this.#call.set(signature, 1)
  }

  ticketOf(index: number): string {
    return encodeTicket({ user: this.user, signature: this.#call.subarray(1, BATCH_AT), index, content: this.content })
  }

  withTicket(error: HotPocketClientError, index: number): HotPocketClientError {
    return withTicket(error, () => this.ticketOf(index))
  }

  /** Submits the batch to a node. Returns a function that cancels the call. */
  submit(calls: Calls, take: (reply: Reply) => void, loss: (error: HotPocketClientError) => void): () => void {
    this.#submissions++
    const terms = Terms.of(calls)
    const { isForeign, count } = this.facts
    this.#needsProof = this.settings.trust === undefined ? this.settings.network !== undefined : calls.isUntrusted
    this.#hasNeededProof ||= this.#needsProof
    const wantsReceipts = this.facts.wantsReceipts || this.#needsProof
    this.#call[0] = Number(wantsReceipts) + (isForeign ? NAMES_USER : 0) + WANTS_ADVICE
    return calls.open(REQUEST_CALL, this.#call, {
      answer: (body) => {
        const reply = decodeAnswers(body, count)
        if (reply.status === 'answered') terms?.hearFits(reply.fits)
        take(calls.isUntrusted && reply.status === 'answered' ? { ...reply, noProof: null } : reply)
      },
      refusal: (refusal) => {
        terms?.hearTime(refusal.timeMs)
        const reply = calls.isUntrusted ? asHearsay(readRefusal(refusal)) : readRefusal(refusal)
        if (!calls.isUntrusted) this.#retryAfterMs = reply.retryAfterMs ?? this.#retryAfterMs
        take(
          this.#verifyNoEffect(this.#cameTooLate(reply) ? { ...reply, status: 'not_executed', code: 'expired' } : reply)
        )
      },
      loss
    })
  }

  /** A client that knows its network believes "no effect" only from the validators. */
  #verifyNoEffect(reply: NoAnswers): NoAnswers {
    if (this.settings.network === undefined || !this.#needsProof || reply.status !== 'not_executed') return reply
    const flaw = this.#findFlawOfNoEffect(reply)
    if (flaw === null) return reply
    const reason = `it says that the request had no effect (${reply.reason}), but does not prove that: ${flaw}`
    return { status: 'unknown', code: 'unproven', reason, seq: null }
  }

  isProvenWithoutEffect(reply: NoAnswers): boolean {
    return this.#findFlawOfNoEffect(reply) === null
  }

  #findFlawOfNoEffect({ verdict }: NoAnswers): string | null {
    try {
      if (verdict === undefined) throw new Error('it has no signatures of validators, who may be away or not updated')
      checkNoEffectProof(verdict, { user: this.user, content: this.content }, this.#proofOptions)
      return null
    } catch (error) {
      return this.#describe(error)
    }
  }

  /**
   * A batch from a very slow clock may expire before the oldest ledger that the node remembers, and is then reported as
   * `forgotten`. That is equivalent to `expired`, but only on the batch's first submission.
   */
  #cameTooLate({ code, seq }: NoAnswers): boolean {
    return code === 'forgotten' && seq === null && this.#submissions === 1 && this.facts.lagMs > this.facts.lifeMs
  }

  /** Returns each request's result, with its verified receipt if receipts are wanted, or why the reply does not count. */
  check(reply: Answers): Executed[] | NoAnswers {
    const results = this.#verify(reply)
    if (!Array.isArray(results) || typeof reply.notRunFrom !== 'number') return results
    // A receipt covers the answer and not `notRunFrom`, so the answer must say so too.
    for (const result of results.slice(reply.notRunFrom)) result.isNotRun = saysNotRun(result.answer)
    return results
  }

  #verify({ seq, answers, proof, noProof }: Answers): Executed[] | NoAnswers {
    if (!this.facts.wantsReceipts && !this.#needsProof) return answers.map((answer) => ({ answer, seq }))
    const isHearsay = this.#isAtUntrustedNode
    if (proof === null)
      return { status: 'unknown', code: 'no_receipt', reason: noProof ?? 'it sent no receipt', seq, isHearsay }
    const { user, content } = this
    const { recoveries } = this.settings
    try {
      return buildReceipts({ user, content, answers, proof }).map((receipt, index) => {
        const { recovery } = checkReceipt(receipt, { ...this.#proofOptions, expect: { user, content, index } })
        // The client knew its recoveries before it signed, so only a branch that they gave up can do without them.
        if (recovery === null && recoveries?.length) throw new Error('its ledger was abandoned by a recovery')
        return { answer: answers[index] ?? null, seq: receipt.ledger.seq, receipt }
      })
    } catch (error) {
      return {
        status: 'unknown',
        code: 'bad_answer',
        reason: `its receipt is invalid: ${this.#describe(error)}`,
        seq: null
      }
    }
  }

  /** The error for a reply that ends the batch without answers. */
  explain({ code, reason, ...reply }: NoAnswers, url: string): HotPocketClientError {
    const seq = reply.isHearsay ? null : reply.seq
    const status = reply.status === 'refused' && this.distrustsRefusals ? 'unknown' : reply.status
    const fail = (own: HotPocketClientError['code'], message: string) =>
      new HotPocketClientError(own, message, { url, seq: seq ?? undefined, retryAfterMs: this.#retryAfterMs })
    const isLagging = this.facts.lagMs > this.facts.lifeMs / 2
    const lag = `this machine's clock is ${Math.round(this.facts.lagMs / 1000)} s behind that of ${url}`
    if (status === 'not_executed' && code === 'expired' && isLagging) {
      return fail(
        'wrong_clock',
        `the request expired without effect, because ${lag}: set the clock, or tell the operators if it is right`
      )
    }
    if (status === 'refused' && code === 'contract_error') return fail(code, reason)
    if (status === 'refused' && code === 'not_updated') return fail('unsupported', reason)
    if (status === 'refused') return fail('input_refused', `the node refused the request: ${reason}`)
    if (status === 'not_executed') {
      const cause = code === 'expired' && this.#retryAfterMs !== undefined ? ', because the network was overloaded' : ''
      return fail('no_effect', `the request had no effect${seq === null ? '' : ` in ledger ${seq}`}: ${reason}${cause}`)
    }
    if (code === 'answers_dropped') return fail('answer_dropped', `in ledger ${seq}, ${reason}`)
    const hint = isLagging ? `; ${lag}` : ''
    const message = `the request may or may not be executed; ${url} could not show its outcome: ${reason}${hint}`
    return fail(code === 'bad_answer' ? code : 'unknown_outcome', message)
  }
}

/** The answer, which a request must have unless it is raw. */
export function answerOf({ answer, seq, receipt, isNotRun }: Executed): RequestAnswer {
  if (isNotRun && saysBehindJobs(answer))
    throw new HotPocketClientError('no_effect', BEHIND_JOBS, { seq, receipt, retryAfterMs: 0 })
  if (isNotRun) throw new HotPocketClientError('no_effect', STOP_REASONS.full, { seq, receipt, retryAfterMs: 0 })
  if (answer !== null) return answer
  const remedy = 'use `requestRaw` or `send` for a contract that has no contract library, or give it an adapter'
  throw new HotPocketClientError('no_answer', `ledger ${seq} executed the request, but gave no answer: ${remedy}`, {
    seq,
    receipt
  })
}
