/**
 * Follows each submitted batch of signed requests to its outcome. Clients resend a batch freely, to any node, so a
 * submission may be new, already queued, or executed long ago, and all three must get the same answers.
 *
 * Each submission becomes a waiter, which passes through up to three waits:
 * - for a ledger to include the batch, which the engine reports;
 * - for that ledger's result, which `LedgerResults` reports;
 * - if receipts are wanted, for the next ledger, whose certificate proves the result.
 *
 * A waiter ends exactly once. If it is interrupted after the answers are known, it still returns them, without
 * receipts. Waiters are limited per origin, which is the client's address or IPv6 network. A resend costs its sender
 * nothing but can make the node load a whole ledger, so each origin's resends get only a share of the node's time.
 *
 * For example, a client submits a batch, loses its connection, and resends it to this node after ledger 7 has run it.
 * The intake reports `taken` in ledger 7, so the waiter skips the first wait and gets the recorded answers.
 */

import type { Logger } from 'pino'
import { RAW_MARK } from '../../../base/codec/receipts/answer-hashes.ts'
import { answerHashes } from '../../../base/codec/receipts/answers-record.ts'
import { toHex } from '../../../base/crypto/index.ts'
import type { AnswerPath, Hash, LedgerProof, PublicKey } from '../../../base/model/index.ts'
import { JOBS_RUNNING } from '../../../base/model/jobs.ts'
import { SetMap } from '../../../base/util/collections/index.ts'
import type { Signal } from '../../../base/util/light-signal.ts'
import { addressGroupOf } from '../../../base/util/rates/address.ts'
import { OriginShares } from '../../../base/util/rates/origin-shares.ts'
import { PeerTimes } from '../../../base/util/rates/peer-rates.ts'
import { startWorkTimer } from '../../../base/util/rates/work-timer.ts'
import { messageOf } from '../../../base/util/thrown.ts'
import type { IdempotentBatch, OfferResult } from '../../../engine/api/data.ts'
import type { Engine, LedgerListener } from '../../../engine/api/engine.ts'
import type { BatchPlace, RecordedAnswers } from '../../../engine/run/ledger-requests.ts'
import type { SharedLedgers } from '../../../storage/ledger/index.ts'
import type { Answered, Outcome, Requests, Submission, Unknown } from '../types.ts'
import { type LedgerProofs, NoProofError } from './ledger-proofs.ts'
import { answersMissing, type LedgerResult, type LedgerResults, type ResultListener } from './ledger-results.ts'
import type { NextLedger } from './next-ledger.ts'

export const WAITER_LIMITS = {
  all: 65_536,
  ofOrigin: 8192,
  /** The share of the node's time that one origin may spend on the answers to resends, and on receipts for them. */
  resendShare: { most: 0.1 },
  resendBurstMs: 1000,
  /** Reading and hashing a stored ledger is counted at this speed, and so is sending its answers. */
  loadedBytesPerMs: 100_000,
  /** Each raw request of a batch gets its user's whole output. All copies but the first may have this size. */
  copiedBytes: 8 * 1024 * 1024,
  origins: 4096
}

export interface RequestServiceOptions {
  engine: Pick<Engine, 'submitBatch' | 'onBatch' | 'status'>
  results: Pick<LedgerResults, 'listen' | 'forget'>
  proofs: Pick<LedgerProofs, 'prove'>
  nextLedger: Pick<NextLedger, 'want'>
  ledgers: Pick<SharedLedgers, 'tip'>
  signal: AbortSignal
  log: Logger
}

/** A caller that knows only a batch's id. It gets no receipts, because they derive from the batch's bytes. */
export interface Inquiry extends Pick<Submission, 'origin' | 'signal'> {
  wantsReceipts?: false
}

type Ran = Extract<LedgerResult, { status: 'ran' }>

/** One submission, on its way from the queue through its ledger to its receipts. It does not hold the batch. */
interface Waiter {
  id: Hash
  idempotent: IdempotentBatch | undefined
  origin: string
  /** The receipts' ids derive from this. It is null if no receipts are wanted. */
  secret: Uint8Array | null
  /** True if its work is charged to its origin: the batch was already known, or its raw answer was given before. */
  isResend: boolean
  seq?: number
  /**
   * The bytes loaded for ledgers that only carried the batch. They are charged at the end, or the origin's share would
   * run out before a long retry was followed through.
   */
  passedBytes?: number
  /** Set while only the receipts are awaited. */
  answered?: Answered
  /** Unregisters the waiter from whatever it is waiting for. */
  leave(): void
  /** Resolves the submission. Only the first call counts. */
  end(outcome: Outcome): void
}

const EXPIRED: Outcome = { status: 'not_executed', code: 'expired', reason: 'no ledger took it before it expired' }
const EXPIRED_BEHIND_JOBS: Outcome = { ...EXPIRED, reason: `${EXPIRED.reason}, because ${JOBS_RUNNING}` }
const FORGOTTEN: Outcome = {
  status: 'unknown',
  code: 'forgotten',
  reason: 'this node lacks the ledgers that could hold the request: ask another node'
}

export class RequestService implements Requests, LedgerListener {
  readonly #options: RequestServiceOptions
  readonly #waiters = new Set<Waiter>()
  readonly #shares = new OriginShares(() => WAITER_LIMITS.all)
  /** The waiters whose batch no ledger has taken yet, by its id. */
  readonly #queued = new SetMap<Hash, Waiter>()
  /** What is to be done once the next ledger has closed. */
  readonly #afterLedger = new Set<() => void>()
  /** The users whose whole output of a ledger has been given as the answer to a raw request. */
  readonly #givenRaw = new WeakMap<RecordedAnswers, Set<PublicKey>>()
  readonly #resendTimes = new PeerTimes(WAITER_LIMITS.resendShare, WAITER_LIMITS.resendBurstMs, WAITER_LIMITS.origins)

  constructor(options: RequestServiceOptions) {
    this.#options = options
    const { engine } = options
    engine.onBatch('taken', ({ id, seq }) => {
      for (const waiter of this.#takeQueued(id)) this.#awaitResult(waiter, seq)
    })
    engine.onBatch('expired', ({ id }) => {
      const outcome = engine.status.hasJobBacklog ? EXPIRED_BEHIND_JOBS : EXPIRED
      for (const waiter of this.#takeQueued(id)) waiter.end(outcome)
    })
    engine.onBatch('dropped', ({ id, reason }) => {
      for (const waiter of this.#takeQueued(id)) waiter.end({ status: 'unknown', code: 'dropped', reason })
    })
    options.signal.addEventListener('abort', () => {
      for (const waiter of [...this.#waiters]) interrupt(waiter, 'stopping', 'the node is stopping: ask another node')
    })
  }

  /** Offers a batch to the intake, and follows it to its outcome. */
  submit(submission: Submission): Promise<Outcome> {
    const origin = addressGroupOf(submission.origin)
    return this.#awaitOutcome(
      this.#checkAdmission(origin) ?? this.#options.engine.submitBatch(submission),
      submission,
      origin
    )
  }

  /** Follows a batch whose status the caller has already looked up. Queues nothing. */
  follow(known: OfferResult, caller: Submission | Inquiry): Promise<Outcome> {
    const origin = addressGroupOf(caller.origin)
    return this.#awaitOutcome(this.#checkAdmission(origin) ?? known, caller, origin)
  }

  #awaitOutcome(offered: OfferResult, caller: Submission | Inquiry, origin: string): Promise<Outcome> {
    const { signal } = caller
    if (offered.status === 'refused') return Promise.resolve(offered)
    if (offered.status === 'expired') return Promise.resolve(EXPIRED)
    if (offered.status === 'unknown') return Promise.resolve(FORGOTTEN)
    const { id, idempotent } = offered
    const isResend = offered.status === 'taken' || this.#queued.has(id)
    const secret = caller.wantsReceipts ? answerHashes.secret(Buffer.from(caller.user, 'hex'), caller.content) : null
    const { waiter, outcome } = this.#admit({ id, idempotent, origin, secret, isResend }, signal)
    if (signal.aborted) interrupt(waiter, 'cancelled', CANCELLED)
    else if (offered.status === 'taken') this.#awaitResult(waiter, offered.seq)
    else this.#awaitLedger(waiter)
    return outcome
  }

  ledgerClosed(): void {
    const actions = [...this.#afterLedger]
    this.#afterLedger.clear()
    for (const action of actions) action()
  }

  #checkAdmission(origin: string): OfferResult | null {
    if (this.#options.signal.aborted)
      return { status: 'refused', code: 'stopping', reason: 'the node is stopping: send the batch to another node' }
    if (this.#shares.held.of(origin) < WAITER_LIMITS.ofOrigin && this.#shares.headroom(origin) > 0) return null
    return { status: 'refused', code: 'busy', reason: 'too many requests wait for their answers here: try again soon' }
  }

  #admit(
    { id, idempotent, origin, secret, isResend }: Omit<Waiter, 'leave' | 'end'>,
    signal: Signal
  ): { waiter: Waiter; outcome: Promise<Outcome> } {
    let resolve: (outcome: Outcome) => void
    const outcome = new Promise<Outcome>((resolver) => {
      resolve = resolver
    })
    const cancel = (): void =>
      interrupt(waiter, 'cancelled', this.#options.engine.status.hasJobBacklog ? JOBS_RUNNING : CANCELLED)
    const waiter: Waiter = {
      id,
      idempotent,
      origin,
      secret,
      isResend,
      leave: () => {},
      end: (result) => {
        if (!this.#waiters.delete(waiter)) return
        this.#shares.add(waiter.origin, -1)
        signal.removeEventListener('abort', cancel)
        waiter.leave()
        if (waiter.isResend && result.status === 'answered') this.#spendOn(waiter, bytesOf(result))
        if (waiter.passedBytes) this.#spendOn(waiter, waiter.passedBytes)
        resolve(result)
      }
    }
    this.#waiters.add(waiter)
    this.#shares.add(waiter.origin, 1)
    signal.addEventListener('abort', cancel)
    return { waiter, outcome }
  }

  #awaitLedger(waiter: Waiter): void {
    this.#queued.add(waiter.id, waiter)
    waiter.leave = () => this.#queued.remove(waiter.id, waiter)
  }

  #takeQueued(id: Hash): Waiter[] {
    const waiters = [...(this.#queued.get(id) ?? [])]
    this.#queued.delete(id)
    return waiters
  }

  #awaitResult(waiter: Waiter, seq: number): void {
    const { results, nextLedger } = this.#options
    waiter.seq = seq
    if (this.#endIfOverdrawn(waiter)) return
    if (waiter.secret !== null) nextLedger.want(seq)
    const listener: ResultListener = (result, loadedBytes) => {
      if (result.status === 'ran') this.#metered(waiter, () => this.#answer(waiter, result))
      else waiter.end(result)
      if (loadedBytes > 0) this.#spendOn(waiter, loadedBytes)
    }
    waiter.leave = () => results.forget(listener)
    results.listen(seq, waiter.id, listener, (bytes) => {
      waiter.passedBytes = (waiter.passedBytes ?? 0) + bytes
    })
  }

  #answer(waiter: Waiter, result: Ran): void {
    const { seq, answers } = result
    const place = answers.batches.get(waiter.id)
    if (place === undefined) {
      waiter.end(answersMissing(seq))
      return
    }
    if (place.idempotent?.nonce !== waiter.idempotent?.nonce) {
      waiter.end(keyReused(seq, place.idempotent?.nonce))
      return
    }
    const answered: Answered = { status: 'answered', seq, answers: answers.answersOf(place) }
    const notRunFrom = answers.notRunFrom(place, answered.answers)
    if (notRunFrom !== undefined) answered.notRunFrom = notRunFrom
    if (isRaw(answers, place) && this.#endIfCopiedTooOften(waiter, answered, answers, place)) return
    const { secret } = waiter
    if (secret === null) {
      waiter.end(answered)
      return
    }
    if (place.idempotent?.id !== waiter.idempotent?.id) {
      waiter.end({ ...answered, noProof: 'it ran with other bytes, and only those get a receipt' })
      return
    }
    waiter.answered = answered
    // After a retry, another ledger has run the batch than the one that took it.
    if (seq !== waiter.seq) this.#options.nextLedger.want(result.seq)
    const addProof = (ledger: LedgerProof | string): void => {
      if (typeof ledger === 'string') waiter.end({ ...answered, noProof: ledger })
      else waiter.end({ ...answered, proof: { ledger, paths: pathsOf(answers, place, secret) } })
    }
    const prove = (): void => void this.#proofOf(result).then((ledger) => this.#metered(waiter, () => addProof(ledger)))
    // An early answer comes before the ledger that agrees on it.
    if (this.#options.ledgers.tip().seq > seq) prove()
    else {
      this.#afterLedger.add(prove)
      waiter.leave = () => this.#afterLedger.delete(prove)
    }
  }

  /** All raw requests of a user in one ledger have the same answer, so small requests could ask for gigabytes. */
  #endIfCopiedTooOften(
    waiter: Waiter,
    { seq, answers }: Answered,
    ledger: RecordedAnswers,
    place: BatchPlace
  ): boolean {
    if ((place.count - 1) * (answers[0]?.payload.length ?? 0) > WAITER_LIMITS.copiedBytes) {
      waiter.end({ status: 'unknown', code: 'answers_dropped', reason: TOO_MANY_COPIES, seq })
      return true
    }
    const given = this.#givenRaw.get(ledger) ?? new Set<PublicKey>()
    if (given.has(place.user)) waiter.isResend = true
    this.#givenRaw.set(ledger, given.add(place.user))
    return this.#endIfOverdrawn(waiter)
  }

  /** Resolves to the reason if there is no proof. A failure is not remembered, because damage gets repaired. */
  #proofOf(result: Ran): Promise<LedgerProof | string> {
    result.proof ??= this.#options.proofs.prove(result.answers).catch((error: unknown) => {
      delete result.proof
      if (error instanceof NoProofError) return `${error.message}: ask another node for the receipt`
      this.#options.log.warn(`no receipts of ledger ${result.seq} can be made: ${messageOf(error)}`)
      return 'this node cannot read its ledgers: ask another node for the receipt'
    })
    return result.proof
  }

  /** Anybody who has seen a batch can resend it at no cost, so each origin's resends get only a share of the time. */
  #metered(waiter: Waiter, work: () => void): void {
    if (!this.#waiters.has(waiter) || this.#endIfOverdrawn(waiter)) return
    const workMs = startWorkTimer()
    work()
    if (waiter.isResend) this.#resendTimes.of(waiter.origin).spend(workMs())
  }

  #endIfOverdrawn(waiter: Waiter): boolean {
    const isOverdrawn = waiter.isResend && this.#resendTimes.of(waiter.origin).isSpent
    if (isOverdrawn) waiter.end({ status: 'unknown', code: 'busy', reason: OVERDRAWN, seq: waiter.seq })
    return isOverdrawn
  }

  #spendOn(waiter: Waiter, bytes: number): void {
    this.#resendTimes.of(waiter.origin).spend(bytes / WAITER_LIMITS.loadedBytesPerMs)
  }
}

const CANCELLED = 'the wait was ended'
const OVERDRAWN = 'this address has repeated too many requests that were already answered: try again soon'
const TOO_MANY_COPIES =
  "the request took effect, but its batch is too large for each request to get the user's whole output: await each answer"

const keyReused = (seq: number, nonceThatRan: string | undefined): Outcome => ({
  status: 'refused',
  code: 'key_reused',
  nonceThatRan,
  reason: `a request with this key has run in ledger ${seq}, and this one differs from it and will never run: repeat that one unchanged for its answer, and use a new key only for a new request`
})

const bytesOf = ({ answers }: Answered): number =>
  answers.reduce((sum, answer) => sum + (answer?.payload.length ?? 0), 0)

const isRaw = ({ record }: RecordedAnswers, { first }: BatchPlace): boolean => record.row(first).form >= RAW_MARK

/** Answers that are known are given, even if their receipts are not. */
function interrupt(waiter: Waiter, code: Unknown['code'], reason: string): void {
  const { answered, seq } = waiter
  waiter.end(answered ? { ...answered, noProof: reason } : { status: 'unknown', code, reason, ...(seq && { seq }) })
}

export function pathsOf(answers: RecordedAnswers, place: BatchPlace, secret: Uint8Array): AnswerPath[] {
  const raw = isRaw(answers, place)
  return Array.from({ length: place.count }, (_, index) => ({
    id: toHex(answerHashes.id(secret, index)),
    ...(raw && { raw }),
    path: answers.record.path(place.first + index)
  }))
}
