/**
 * The user protocol of HotPocket 0.6, served on `hpport` so that HotPocket's client library works unmodified. A session
 * performs the handshake, then passes each request to the node's `HotPocketBackend` and encodes the reply. `UserServer`
 * owns the connection and its limits. See protocols/hotpocket-users.md.
 */

import { STRUCTURE_BYTES } from '../../base/codec/structure.ts'
import { blake3 } from '../../base/crypto/index.ts'
import type { PublicKey } from '../../base/model/index.ts'
import { TokenBucket } from '../../base/util/rates/token-bucket.ts'
import { TurnBudget } from '../../base/util/rates/turn-budget.ts'
import type { ReadError } from '../reads/types.ts'
import { CloseCode } from '../server/close-codes.ts'
import type { ProtocolLink, ProtocolSession, UserNotice, UserProtocol } from '../server/user-protocol.ts'
import type { Audience, Recipient } from './audience.ts'
import { bsonCodec } from './bson-codec.ts'
import { parseChallengeResponse, serverProofBytes } from './handshake.ts'
import { jsonCodec } from './json-codec.ts'
import { parseRequest } from './requests.ts'
import type { ContractInfo, HotPocketBackend, LedgerQuery, SubmissionStatus } from './types.ts'
import { Content, HP_VERSION, hashBytes, keyBytes, type Message } from './values.ts'

/** Each connection has its own rate of small requests, and may borrow from a rate that all connections share. */
const OWN_REQUESTS = { perSecond: 10, burst: 100 }
const SHARED_REQUESTS_PER_SECOND = 1000
/**
 * The time per turn of the event loop for reading inputs back to back, shared by all connections. At one input per
 * turn, the last inputs of a burst would expire before they were read.
 */
const BURST_MS = 10

/** The resources that all connections share. */
interface Shared {
  requests: TokenBucket
  bursts: TurnBudget
}

/** The user protocol of HotPocket 0.6. */
export function createHotPocketProtocol(backend: HotPocketBackend, audience: Audience): UserProtocol {
  const shared = {
    requests: new TokenBucket(SHARED_REQUESTS_PER_SECOND, SHARED_REQUESTS_PER_SECOND),
    bursts: new TurnBudget(BURST_MS)
  }
  return {
    name: 'hotpocket-0.6',
    handshakeBytes: 4_096,
    open: (link) => new HotPocketSession(link, backend, audience, shared)
  }
}

class HotPocketSession implements ProtocolSession, Recipient {
  readonly link: ProtocolLink
  user: PublicKey = ''
  codec = jsonCodec
  readonly #backend: HotPocketBackend
  readonly #audience: Audience
  readonly #bursts: TurnBudget
  readonly #rates: TokenBucket[]
  /** The client verifies the node's proof against the version in the challenge, even if it has changed since. */
  readonly #announced: ContractInfo
  #wantsNotices = false
  /** The notices that must wait for the end of the handshake; null afterwards. */
  #earlyNotices: UserNotice[] | null = []
  /** Clients ask for the last ledger before each input, so each input exempts one request from the rate limit. */
  #hasFreeRequest = false

  constructor(link: ProtocolLink, backend: HotPocketBackend, audience: Audience, shared: Shared) {
    this.link = link
    this.#backend = backend
    this.#audience = audience
    this.#rates = [new TokenBucket(OWN_REQUESTS.perSecond, OWN_REQUESTS.burst), shared.requests]
    this.#bursts = shared.bursts
    this.#announced = backend.contract()
  }

  start(): void {
    const { id, version } = this.#announced
    const { challenge, recoveries } = this.link
    this.#send({
      hp_version: HP_VERSION,
      type: 'user_challenge',
      contract_id: id,
      contract_version: version,
      challenge,
      ...(recoveries !== undefined && { recoveries: [...recoveries] })
    })
  }

  receiveHandshake(data: Buffer): void {
    const { link } = this
    const response = parseChallengeResponse(data)
    if (typeof response === 'string') return void link.close(CloseCode.malformedHelo, response)
    const { user, signature, serverChallenge } = response
    const { id, version } = this.#announced
    const toSign = serverChallenge === null ? undefined : serverProofBytes(serverChallenge, id, version)
    if (toSign === null) {
      return void link.close(
        CloseCode.malformedHelo,
        'the node does not sign this server_challenge: send 32 random hex digits'
      )
    }
    this.#wantsNotices = response.wantsNotices
    if (!link.authenticate(user, signature)) return
    this.user = user
    this.#audience.add(this)
    link.signal.addEventListener('abort', () => this.#audience.remove(this))
    if (toSign !== undefined) this.#proveKey(toSign)
    if (response.protocol === 'bson') this.codec = bsonCodec
    for (const notice of this.#earlyNotices ?? []) this.#send({ type: 'notice', ...notice })
    this.#earlyNotices = null
  }

  receive(data: Buffer): void {
    const request = parseRequest(data, this.codec)
    if (request.type === 'input') return void this.#submit(request.container, request.signature)
    if (request.type === 'read') return void this.#read(request.id, request.content, request.acceptsStale)
    const isAbuse = request.type === 'rejected' || request.type === 'ignored' || data.length > STRUCTURE_BYTES
    if (isAbuse) this.link.count()
    if (request.type === 'stat') this.#send({ type: 'stat_response', ...this.#backend.stat() })
    else if (request.type === 'lcl') this.#sendLcl()
    else if (request.type === 'query') this.#query(request.query)
    else if (request.type === 'subscription') this.#audience.subscribe(this, request.channel, request.enabled)
    else if (request.type === 'rejected')
      this.#sendStatus(request.inputHash, { status: 'rejected', reason: request.reason })
    this.#throttle()
  }

  /** Outputs come through the audience instead, once they have their proof. */
  sendOutput(): boolean {
    return false
  }

  sendNotice(notice: UserNotice): boolean {
    if (!this.#wantsNotices) return this.#sendUnasked(notice)
    // An input's status says these things already.
    if (['input_refused', 'input_dropped', 'inputs_unread'].includes(notice.notice)) return false
    const send = () => this.#send({ type: 'notice', ...notice })
    if (this.#earlyNotices !== null) this.#earlyNotices.push(notice)
    else if (notice.notice === 'standstill') send()
    else this.#backend.afterOutputs(send)
    return true
  }

  /**
   * Reports dropped outputs to a client that has not asked for notices. Its input would otherwise look lost, and the
   * user might repeat it. HotPocket's client logs the type of an unknown message and continues, so the type itself
   * carries the information.
   */
  #sendUnasked({ notice, seq, reason }: UserNotice): boolean {
    if (notice !== 'outputs_dropped' || this.#earlyNotices !== null) return false
    this.#backend.afterOutputs(() => this.#send({ type: notice, ledger_seq_no: Number(seq), reason: String(reason) }))
    return true
  }

  #proveKey(toSign: Buffer): void {
    const { signer } = this.#backend
    const unl = this.#backend.contract().unl.map(keyBytes)
    this.#send({ type: 'server_challenge_response', sig: signer.sign(toSign), pubkey: keyBytes(signer.publicKey), unl })
  }

  /** A client that polls too fast is slowed down and not closed, because HotPocket allows any rate. */
  #throttle(): void {
    if (this.#hasFreeRequest) this.#hasFreeRequest = false
    else if (!this.#rates.some((rate) => rate.take())) this.link.rest(1000 / OWN_REQUESTS.perSecond)
  }

  #sendLcl(): void {
    const message: Message = { type: 'lcl_response', ...this.#backend.lcl() }
    if (this.#wantsNotices) message.max_input_ledger_offset = this.#backend.contract().maxOffset
    this.#send(message)
  }

  #submit(container: Uint8Array, signature: Uint8Array): void {
    this.#hasFreeRequest = true
    const onStatus = (status: SubmissionStatus): void => this.#sendStatus(blake3(signature), status)
    let isTaken = false
    this.link.takeInput(container, (source, content) => {
      isTaken = this.#backend.submit(source, content, signature, onStatus)
      return isTaken ? { taken: true } : { taken: false, reason: 'rejected' }
    })
    if (isTaken && this.#bursts.hasTime()) this.link.hurry()
  }

  #sendStatus(inputHash: Uint8Array, outcome: SubmissionStatus): void {
    const head = { type: 'contract_input_status', status: outcome.status, input_hash: inputHash }
    if (outcome.status === 'rejected') this.#send({ ...head, reason: outcome.reason })
    else this.#send({ ...head, ledger_seq_no: outcome.seq, ledger_hash: hashBytes(outcome.hash) })
  }

  #read(id: string, content: Uint8Array, acceptsStale = false): void {
    const end = (failure: Message): void => {
      if (this.#wantsNotices) this.#send({ type: 'notice', notice: 'read_ended', id, ...failure })
    }
    const { reads } = this.#backend
    reads.arrived?.(this.user, this.link.address)
    reads.readWithSeq(this.user, content, this.link.signal, { acceptsStale }).then(
      ({ outputs, seq }) => {
        const cutOff = acceptsStale ? reads.cutOff : null
        const mark = cutOff && { cut_off: { seq: Math.max(0, seq), age_ms: cutOff.ageMs, reason: cutOff.reason } }
        for (const output of outputs) {
          if (!this.#send({ type: 'contract_read_response', reply_for: id, content: new Content(output), ...mark }))
            return
        }
        end({})
      },
      ({ code, message }: ReadError) => {
        if (this.link.signal.aborted) return
        // A read that did not run counts against the rate, because nothing else would pace a flood of them.
        if (code !== 'failed') this.link.count()
        end({ code, reason: message })
      }
    )
  }

  #query(query: LedgerQuery): void {
    this.#backend.query(this.user, query, this.link.signal, (results) => {
      const error = results === null ? 'exec_failure' : null
      this.#send({ type: 'ledger_query_result', reply_for: query.id, error, results: results ?? [] })
    })
  }

  #send(message: Message): boolean {
    return this.link.send(this.codec.encode(message), true)
  }
}
