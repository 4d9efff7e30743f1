/**
 * Submits the requests and reads of HTTP callers to the node, within the callers' rate limits. The API's routes and the
 * front of an adapted web server both use it. See protocols/http.md.
 *
 * Ledgers execute signed batches. A caller may send its own. For an unsigned request, the node signs a batch with a
 * one-time key that it derives from the Idempotency-Key (see one-time.ts). A retry with the same key, at any node,
 * therefore runs at most once, and gets the recorded answer. For a caller with a token, it signs with the integration's
 * key instead (see ../../integrations/batches.ts).
 */

import { CodecError } from '../../../base/codec/error.ts'
import { decodeRequestBatch, REQUEST_BATCH, type RequestBatch } from '../../../base/codec/request-batch.ts'
import { createKeyPair, type Signer, toHex } from '../../../base/crypto/index.ts'
import type { PublicKey } from '../../../base/model/index.ts'
import { JOBS_RUNNING } from '../../../base/model/jobs.ts'
import { BoundedMap } from '../../../base/util/collections/index.ts'
import { LightSignal, type Signal } from '../../../base/util/light-signal.ts'
import type { IntegrationRequests } from '../../integrations/batches.ts'
import type { Integration, IntegrationRequest } from '../../integrations/types.ts'
import { type ReadAnswer, ReadError } from '../../reads/types.ts'
import type { Answered, Outcome } from '../../requests/types.ts'
import { badRequest, HttpError } from '../errors.ts'
import type { Exchange } from '../exchange.ts'
import { acceptsStale, afterOf } from './after.ts'
import { type Credentials, checkSignature, isLink } from './credentials.ts'
import { createRetryKey, idempotentSignerOf, type RetryKey, type SignedBatch, signIdempotent } from './one-time.ts'
import { errorOfOutcome, errorOfRead } from './outcomes.ts'
import type { ApiNode } from './types.ts'

/** Proxies commonly give up after a minute, and their error would not say how to go on. */
export const ANSWER_WAIT_MS = 30_000
/** Each receipt repeats its ledger's proof, so a small batch could ask for a huge response. */
const RECEIPTS_MAX = 32
const REMEMBERED = 65_536
const EXPIRIES_TRIED = 3

export interface RequestOptions {
  /** The contract gets the message without a frame, and its whole output is the answer. */
  isRaw?: boolean
  wantsReceipts?: boolean
  /** Without it, the request is a new one. */
  key?: RetryKey
  /** The request fingerprint: what a retry must share with the first attempt, if their messages may differ. */
  fingerprint?: Uint8Array
  /** Set if the caller cannot repeat the request with the node's key. It says what to do instead. */
  remedy?: string
  /** Whose rate the request counts for, in place of the caller's address. */
  account?: string
  /** More pages may wait than other requests, and the caller bounds their rate. */
  isPage?: boolean
}

export type AnsweredBatch = Answered & SignedBatch
type SubmitOnce = (expiryMs: number, signer?: Signer) => Promise<AnsweredBatch>

const hasCode = (error: unknown, code: string): boolean => error instanceof HttpError && error.code === code

/** Every asynchronous method rejects with an HttpError. */
export class HttpCalls {
  private readonly node: ApiNode
  private readonly integrations: IntegrationRequests | undefined
  /**
   * For each address, an anonymous user whose secret key was discarded. The read queue schedules by user, and thus
   * serves addresses round-robin.
   */
  readonly #anonymousUsers = new BoundedMap<string, PublicKey>(REMEMBERED)
  readonly #seenSignatures = new BoundedMap<string, true>(REMEMBERED)

  constructor(node: ApiNode, integrations?: IntegrationRequests) {
    this.node = node
    this.integrations = integrations
  }

  /**
   * Runs one message of the caller's integration, or else of a one-time user. The response gets the headers
   * `Idempotency-Key` and `HP-Ledger`.
   */
  async request(exchange: Exchange, message: Uint8Array, options: RequestOptions = {}): Promise<AnsweredBatch> {
    const { networkId, now } = this.node
    const { signedOnly, inputBytes } = this.node.facts()
    const { integration } = exchange
    if (signedOnly && integration === undefined && !this.node.invitesOneTimeUsers()) {
      const reason =
        'this network takes only signed requests: use a client library or `hp-p2p client --request`, or send a batch with HP-User and HP-Signature. ' +
        'To serve unsigned ones, its operators deploy a program with "onetimeusers": true'
      throw new HttpError(403, 'signed_only', reason)
    }
    const most = inputBytes - REQUEST_BATCH.headBytes - REQUEST_BATCH.lengthBytes
    if (message.length > most)
      throw new HttpError(413, 'too_large', `a message may have at most ${most} bytes at this node: send less`)
    const { isRaw = false, wantsReceipts = false, fingerprint, remedy, key = createRetryKey(now(), false) } = options
    if (remedy === undefined) exchange.setHeader('Idempotency-Key', key.text)
    const account = integration?.publicKey ?? options.account ?? exchange.address
    const withPlace = (work: () => Promise<AnsweredBatch>) => exchange.shares.withPlace(account, work, options.isPage)
    if (integration !== undefined) {
      const request = { message, isRaw, key, fingerprint, wantsReceipts }
      return await withPlace(() => this.requestAs(exchange, integration, request, remedy))
    }
    const repeat = remedy ?? `repeat it, here or at another node, with the header "Idempotency-Key: ${key.text}"`
    const submit: SubmitOnce = (expiryMs, signer) => {
      const batch = signIdempotent(networkId, { ...key, expiryMs }, { message, isRaw, fingerprint }, signer)
      return this.#submit(exchange, batch, wantsReceipts, repeat)
    }
    return await withPlace(() =>
      key.expiryMs === null ? this.#submitUndated(idempotentSignerOf(key), submit) : submit(key.expiryMs)
    )
  }

  /** Runs one message of an integration. The caller must hold a place of that user's. */
  requestAs(
    exchange: Exchange,
    integration: Integration,
    request: Omit<IntegrationRequest, 'origin' | 'signal'>,
    repeat = `repeat it with the header "Idempotency-Key: ${request.key.text}"`
  ): Promise<AnsweredBatch> {
    return this.#await(exchange, repeat, (signal) => {
      if (this.integrations === undefined) throw new Error('this node has no integrations')
      // The token may have been revoked since it was checked.
      exchange.ending.throwIfAborted()
      return this.integrations.send(integration, { ...request, origin: exchange.address, signal })
    })
  }

  /**
   * Submits a request whose key is a UUID, and so has no expiry of its own. The expiry that the node chooses may be
   * only a moment away. Once it has passed and no ledger has the batch, a retry with the next expiry is safe.
   */
  async #submitUndated(signer: Signer, submit: SubmitOnce): Promise<AnsweredBatch> {
    for (let count = 0; count < EXPIRIES_TRIED; count++) {
      try {
        return await submit(await this.node.expiryOf(signer.publicKey), signer)
      } catch (error) {
        if (!hasCode(error, 'expired')) throw error
      }
    }
    throw new HttpError(503, 'busy', 'no ledger has taken the request: send it again', { retryAfterMs: 1000 })
  }

  /** Runs a batch that its user has signed. */
  async requestSigned(
    exchange: Exchange,
    credentials: Credentials,
    content: Uint8Array,
    wantsReceipts: boolean
  ): Promise<AnsweredBatch> {
    const { messages, expiryMs, networkId } = openBody(content)
    if (wantsReceipts && messages.length > RECEIPTS_MAX)
      throw badRequest(`a batch with receipts may have at most ${RECEIPTS_MAX} messages: sign smaller batches`)
    checkSignature(credentials, content, 'the body')
    exchange.shares.countUser(exchange.address, credentials.user)
    // Anybody who has seen a batch can send it again, and must not use up its user's rate that way.
    const name = toHex(credentials.signature.subarray(0, 16))
    const isNew = !this.#seenSignatures.has(name) && expiryMs >= this.node.now() && networkId === this.node.networkId
    const repeat = 'send the same body again, here or to another node'
    return await exchange.shares.withPlace(isNew ? credentials.user : exchange.address, () => {
      this.#seenSignatures.set(name, true)
      return this.#submit(
        exchange,
        { user: credentials.user, content, signature: credentials.signature },
        wantsReceipts,
        repeat
      )
    })
  }

  /**
   * Runs a read, and returns the contract's answer. The response gets the header `HP-Ledger`.
   *
   * @param user a key that the caller has proven. Without it, the read runs as the caller's integration, or else as the
   * address's anonymous user.
   */
  async read(exchange: Exchange, message: Uint8Array, user?: PublicKey, download?: string): Promise<ReadAnswer> {
    const reader = user ?? exchange.integration?.publicKey ?? this.nobodyOf(exchange)
    // A download is a series of reads, and must end when its token is revoked.
    if (exchange.integration !== undefined) exchange.ending.throwIfAborted()
    // Signed links get shared, so their reads are charged to the caller's address. Their holders could otherwise use up
    // the signer's quota.
    const payer = isLink(exchange) ? this.nobodyOf(exchange) : reader
    this.node.reads.arrived?.(payer, exchange.address)
    // A download that has begun goes on, because its further parts must be of the same version.
    const options = {
      after: afterOf(exchange),
      payer,
      download,
      acceptsStale: exchange.status !== null || acceptsStale(exchange)
    }
    const answer = await this.node.reads.readWithSeq(reader, message, exchange.signal, options).catch((error) => {
      throw error instanceof ReadError ? errorOfRead(error) : error
    })
    exchange.setHeader('HP-Ledger', Math.max(0, answer.seq))
    return answer
  }

  /** Returns the anonymous user for a caller who has proven no key. */
  nobodyOf({ address }: Exchange): PublicKey {
    return this.#anonymousUsers.touch(address, () => createKeyPair().publicKey)
  }

  /** @param batch this node has made or verified its signature */
  #submit(exchange: Exchange, batch: SignedBatch, wantsReceipts: boolean, repeat: string): Promise<AnsweredBatch> {
    const { user, content, signature, isOneTime = false } = batch
    const origin = exchange.address
    return this.#await(exchange, repeat, async (signal) => {
      const submission = { user, content, signature, isOneTime, isVerified: true, wantsReceipts, origin, signal }
      return { user, content, signature, ...(await this.node.requests.submit(submission)) }
    })
  }

  /**
   * The wait continues if the caller disconnects. Disconnecting would otherwise free its slot while the batch is still
   * queued.
   */
  async #await(
    exchange: Exchange,
    repeat: string,
    submit: (signal: Signal) => Promise<Outcome & SignedBatch>
  ): Promise<AnsweredBatch> {
    const waiting = new LightSignal()
    const timer = setTimeout(() => waiting.abort(), ANSWER_WAIT_MS)
    const interrupt = (): void => {
      if ((exchange.ending.reason as HttpError).code === 'stopping') waiting.abort()
    }
    exchange.ending.addEventListener('abort', interrupt)
    timer.unref()
    let outcome: Outcome & SignedBatch
    try {
      outcome = await submit(waiting)
    } finally {
      clearTimeout(timer)
      exchange.ending.removeEventListener('abort', interrupt)
    }
    if (outcome.status === 'answered') {
      exchange.setHeader('HP-Ledger', outcome.seq)
      return outcome
    }
    if (outcome.status !== 'unknown' || outcome.code !== 'cancelled') throw errorOfOutcome(outcome, repeat)
    const cause = outcome.reason === JOBS_RUNNING ? `, because ${JOBS_RUNNING}` : ''
    const reason = exchange.ending.aborted
      ? 'the node stops'
      : `no answer came within ${ANSWER_WAIT_MS / 1000} s${cause}`
    throw errorOfOutcome({ ...outcome, reason }, repeat)
  }
}

function openBody(content: Uint8Array): RequestBatch {
  try {
    return decodeRequestBatch(content)
  } catch (error) {
    if (!(error instanceof CodecError)) throw error
    throw new HttpError(
      400,
      'malformed',
      `${error.message}: a signed request needs a batch as its body (see protocols/requests.md)`
    )
  }
}
