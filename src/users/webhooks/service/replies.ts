/**
 * Runs the reply to an event as a request of the integration's user, so that at most one reply to it ever takes effect.
 *
 * The node's own notes cannot ensure that: a kill or a restore takes them back, and a second node may have the key. The
 * deduplication log cannot either, since it forgets after minutes. So the ledgers are the record. A reply is in a later
 * ledger than its event, and whoever still has the event also has those ledgers.
 *
 * A reply is an idempotent batch, whose nonce names the event. Ledgers take one such batch for each user and expiry.
 * The event alone determines a sequence of expiries, its *slots*: one in each period of four minutes, followed by its
 * neighbours below. A slot is *spent* once a ledger's time has reached it, or once it has taken a batch that was no
 * reply to this event or had no effect. Spent slots stay spent.
 *
 * Invariant: a node signs for a slot only if all earlier slots of the event are spent. It learns so from the ledgers
 * since the event, and signs nothing if they hold a reply that took effect. Two replies that could both take effect
 * thus have the same slot, and ledgers take only one of them.
 */
import { hash } from 'node:crypto'
import { encodeRequestBatch, REQUEST_BATCH } from '../../../base/codec/request-batch.ts'
import { Signer } from '../../../base/crypto/index.ts'
import type { Hash, RequestAnswer } from '../../../base/model/index.ts'
import { pause } from '../../../base/util/pause.ts'
import { loggedIdOf } from '../../../consensus/dedup-log.ts'
import { withDeadline } from '../../../network/wire/deadline.ts'
import type { SharedLedgers } from '../../../storage/ledger/index.ts'
import type { LedgerResult, LedgerResults } from '../../requests/service/ledger-results.ts'
import type { Outcome, Requests } from '../../requests/types.ts'
import { DeliveryError, type Replier, type WebhookEvent } from '../types.ts'

/** Every release must compute the same slots. They are 2 modulo 4, which sets them apart from the key's other requests. */
const SLOTS = { periodMs: 240_000, stepMs: 4, residueMs: 2 }
const NONCE_PREFIX = 'rp'
const SUBMISSIONS_MAX = 8
/** After this time, the wait for a ledger counts as a failure, which the operator then sees. */
const WAIT_MS = 60_000
/** A long search reads for this long at a time, and then leaves the node alone for as long. */
const SLICE_MS = 5
const LINE_END = Buffer.from('\n')

export interface RepliesOptions {
  networkId: Hash
  ledgers: Pick<SharedLedgers, 'tip' | 'header' | 'ledger'>
  requests: Requests
  results: Pick<LedgerResults, 'listen' | 'forget'>
  /** False for a program without a library, which gets plain lines. */
  readsFrames(): Promise<boolean>
}

/** A reply that a ledger has taken. */
interface Taken {
  seq: number
  /** Its id in the deduplication log. */
  id: Hash
  expiryMs: number
}

/** In hex. Nonces sort as their events do. */
function nonceOf({ seq, index, timeMs }: WebhookEvent): string {
  const nonce = Buffer.alloc(REQUEST_BATCH.nonceBytes, NONCE_PREFIX)
  nonce.writeUIntBE(seq, 2, 6)
  nonce.writeUInt16BE(index, 8)
  nonce.writeUIntBE(timeMs, 10, 6)
  return nonce.toString('hex')
}

/** Returns the first slot that is not spent after a ledger with this time. */
function slotOf({ id }: WebhookEvent, timeMs: number, spent: ReadonlySet<number>): number {
  const { periodMs, stepMs, residueMs } = SLOTS
  const phaseMs = ((Number.parseInt(hash('sha256', id).slice(0, 8), 16) * stepMs) % periodMs) + residueMs
  let slot = (Math.floor((timeMs - phaseMs) / periodMs) + 1) * periodMs + phaseMs
  while (spent.has(slot)) slot -= stepMs
  return slot
}

const isRefusal = (answer: RequestAnswer | null | undefined): answer is RequestAnswer => answer?.kind === 'error'
const failure = (code: string, reason: string): DeliveryError => new DeliveryError(`reply_${code}`, reason)

export class Replies implements Replier {
  private readonly options: RepliesOptions
  readonly #signer: Signer
  /** The replies to the current event and to later ones, by nonce, in the ledgers that have been read. */
  readonly #taken = new Map<string, Taken[]>()
  /** The last ledger that has been read, and its link to the deduplication log. */
  #read: { seq: number; timeMs: number; link?: Hash | undefined } = { seq: 0, timeMs: 0 }
  /** The slots of the current event that have taken a batch in vain. */
  #spent = { nonce: '', slots: new Set<number>() }

  /** @param seed the user's, in hex */
  constructor(seed: string, options: RepliesOptions) {
    this.options = options
    this.#signer = new Signer(Buffer.from(seed, 'hex'))
  }

  async hasReplied(event: WebhookEvent, signal: AbortSignal): Promise<boolean> {
    const nonce = nonceOf(event)
    if (nonce !== this.#spent.nonce) {
      this.#taken.delete(this.#spent.nonce)
      this.#spent = { nonce, slots: new Set() }
    }
    const { slots } = this.#spent
    await this.#readLedgers(event, nonce, signal)
    for (const taken of this.#taken.get(nonce) ?? []) {
      if (!slots.has(taken.expiryMs) && (await this.#hasTakenEffect(taken, signal))) return true
      slots.add(taken.expiryMs)
    }
    return false
  }

  async reply(event: WebhookEvent, message: Uint8Array, signal: AbortSignal): Promise<string | null> {
    for (let count = 0; count < SUBMISSIONS_MAX; count++) {
      if (await this.hasReplied(event, signal)) return null
      const { nonce, slots } = this.#spent
      const slot = slotOf(event, this.#read.timeMs, slots)
      const outcome = await this.#submit(message, nonce, slot, signal)
      if (outcome.status === 'answered') {
        const [answer] = outcome.answers
        if (outcome.notRunFrom === undefined) return isRefusal(answer) ? Buffer.from(answer.payload).toString() : null
        slots.add(slot)
        throw failure('not_run', 'the network had no time to run the reply')
      }
      if (outcome.code === 'answers_dropped' && (await this.#isOwn(event, nonce, slot, signal))) return null
      if (outcome.code === 'key_reused' || outcome.code === 'answers_dropped') slots.add(slot)
      else if (outcome.code !== 'expired') {
        if (outcome.status === 'not_executed') slots.add(slot)
        throw describeOutcome(outcome)
      }
    }
    throw failure('expired', 'no ledger has taken the reply before it expired')
  }

  /** The outcome of a slot is that of the batch that it has taken, which may be another request of this key. */
  async #isOwn(event: WebhookEvent, nonce: string, slot: number, signal: AbortSignal): Promise<boolean> {
    await this.#readLedgers(event, nonce, signal)
    return this.#taken.get(nonce)?.some(({ expiryMs }) => expiryMs === slot) ?? false
  }

  /** Reads the ledgers from the event to the tip, each of them once. */
  async #readLedgers(event: WebhookEvent, nonce: string, signal: AbortSignal): Promise<void> {
    const { ledgers } = this.options
    if (this.#read.seq < event.seq) {
      this.#read = { seq: event.seq, timeMs: event.timeMs }
      this.#taken.clear()
    }
    const last = ledgers.tip().seq
    for (let seq = this.#read.seq + 1, startMs = performance.now(); seq <= last; seq++) {
      const header = await ledgers.header(seq).catch(() => null)
      // A ledger without batches repeats the previous link to the deduplication log, so its body need not be read.
      const isPlain = header !== null && header.taken?.hash === this.#read.link
      const inputs = isPlain ? [] : (await ledgers.ledger(seq).catch(() => null))?.inputs
      if (header === null || inputs === undefined)
        throw failure('unknown', `ledger ${seq} may hold a reply already, and is pruned or damaged here`)
      for (const input of inputs) {
        if (input.kind !== 'batch' || input.user !== this.#signer.publicKey) continue
        const { nonce: found, expiryMs } = input.batch
        if (found < nonce || !found.startsWith(nonce.slice(0, 2 * NONCE_PREFIX.length))) continue
        this.#taken.set(found, [...(this.#taken.get(found) ?? []), { seq, id: loggedIdOf(input), expiryMs }])
      }
      this.#read = { seq, timeMs: header.timeMs, link: header.taken?.hash }
      if (performance.now() - startMs < SLICE_MS || seq === last) continue
      await pause(SLICE_MS, signal)
      signal.throwIfAborted()
      startMs = performance.now()
    }
  }

  async #hasTakenEffect({ seq, id }: Taken, signal: AbortSignal): Promise<boolean> {
    const { results } = this.options
    let listener = (_: LedgerResult): void => {}
    const result = await within(signal, (waiting) => {
      return new Promise<LedgerResult | null>((resolve) => {
        listener = resolve
        waiting.addEventListener('abort', () => resolve(null))
        results.listen(seq, id, listener, () => {})
      })
    })
    results.forget(listener)
    if (result?.status === 'not_executed') return false
    if (result?.status === 'unknown' && result.code === 'answers_dropped') return true
    const place = result?.status === 'ran' ? result.answers.batches.get(id) : undefined
    if (result?.status !== 'ran' || place === undefined)
      throw failure('unknown', `ledger ${seq} has taken a reply, and this node cannot tell yet whether it took effect`)
    // A request that was refused or not run has an error as its answer.
    return !isRefusal(result.answers.answersOf(place)[0])
  }

  async #submit(message: Uint8Array, nonce: string, expiryMs: number, signal: AbortSignal): Promise<Outcome> {
    const { networkId, requests, readsFrames } = this.options
    const isRaw = !(await readsFrames().catch(() => Promise.reject(failure('busy', 'the program cannot be asked now'))))
    const messages = [isRaw ? Buffer.concat([message, LINE_END]) : message]
    const batch = { networkId, expiryMs, nonce: Buffer.from(nonce, 'hex'), isRaw, isIdempotent: true, messages }
    const content = encodeRequestBatch(batch)
    const { publicKey: user } = this.#signer
    const signed = { user, content, signature: this.#signer.sign(content), isVerified: true, wantsReceipts: false }
    return await within(signal, (waiting) => requests.submit({ ...signed, origin: 'webhooks', signal: waiting }))
  }
}

/** Gives the work a signal that is also aborted after `WAIT_MS`. */
async function within<Result>(signal: AbortSignal, work: (waiting: AbortSignal) => Promise<Result>): Promise<Result> {
  signal.throwIfAborted()
  return await withDeadline(WAIT_MS, signal, work)
}

function describeOutcome(outcome: Exclude<Outcome, { status: 'answered' }>): DeliveryError {
  const { status, code, reason } = outcome
  if (code === 'cancelled') return failure('timeout', `no ledger has run the reply within ${WAIT_MS / 1000} s`)
  const what = { not_executed: 'had no effect', refused: 'was not taken', unknown: 'has no outcome yet' }[status]
  return failure(code, `the reply ${what}: ${reason}`)
}
