/**
 * Only validators propose, but users may connect to any node. A node that does not propose therefore sends its users'
 * inputs to a validator in signed bundles, called forwards. See "Forwarded inputs" in protocols/consensus.md.
 *
 * This file builds the sending side (`Forwarder`) and the receiving side (`ForwardInbox`), and connects both to the
 * network. Every node has both, because its role changes with the validator list (UNL).
 */

import type { Logger } from 'pino'
import { CodecError, PROPOSAL_LIMITS } from '../../../base/codec/index.ts'
import type { Signer } from '../../../base/crypto/index.ts'
import type { Hash, ProposalUser, PublicKey } from '../../../base/model/index.ts'
import { wireOf } from '../../../base/model/wire.ts'
import { wireOfInput } from '../../../base/model/wire-needs.ts'
import { listenersPerValidator } from '../../../consensus/close-ledger.ts'
import { readRequest } from '../../../network/fetch/read-request.ts'
import { groupOf, type Network, type PeerInfo, RequestError } from '../../../network/index.ts'
import type { Clock } from '../../api/data.ts'
import type { PendingInputs } from '../../mempool/pending-inputs.ts'
import type { CloseTimes } from '../close-times.ts'
import type { Chain } from '../driver/chain.ts'
import type { ConsensusDriver } from '../driver/consensus-driver.ts'
import type { ForwardBook } from '../driver/forward-book.ts'
import { observerPlaces } from './composer.ts'
import type { OutgoingForward } from './delivery.ts'
import { Forwarder } from './forwarder.ts'
import { ForwardInbox } from './inbox.ts'
import * as wire from './wire.ts'

/** Names of the request protocols; consensus.md specifies them, "Forwarded inputs". */
export const FORWARD_SERVICES = { forward: 'forward', fetch: 'forward-batch' } as const

/** The rate for one observer, which makes at most 50 forwards a second and retries some of them. */
const RATE = { perSecond: 150, burst: 300 }
const ANSWER_MS = 3000
/** Validators are asked one after another, so one that feigns a slow link may delay a small forward only this much. */
const SLACK = { slackMaxMs: 12_000 }
/** The time in which a validator must fetch and check a large forward. */
const FETCH_MS = 50_000
const LARGE_ANSWER_MS = 55_000
/** Forwarding waits for the catch-up while most validators are this many ledgers ahead. */
const BEHIND_LEDGERS = 16

export interface ForwardingOptions {
  clock?: Clock | undefined
  networkId: Hash
  signer: Signer
  network: Network
  log: Logger
  forwards: ForwardBook
  users: { readonly pending: PendingInputs; connected(): ProposalUser[] }
  chain: Pick<Chain, 'agreed'>
  driver: ConsensusDriver
  closes: Pick<CloseTimes, 'oldestSynced'>
  /** See InboxOptions. */
  knownFrom: number
}

export class Forwarding {
  readonly #options: ForwardingOptions
  readonly inbox: ForwardInbox
  readonly forwarder: Forwarder
  readonly #cleanups: (() => unknown)[] = []

  constructor(options: ForwardingOptions) {
    const { networkId, signer, log, forwards, users, chain, driver, knownFrom, network } = options
    this.#options = options
    const inputBytes = (): number => chain.agreed.ledgerInputBytes
    const listeners = (): number => listenersPerValidator(chain.agreed.listeners, chain.agreed.unl.length)
    this.inbox = new ForwardInbox({
      clock: options.clock,
      book: forwards,
      log,
      tip: () => driver.tip,
      knownFrom,
      inputBytes,
      proposes: () => this.#proposes,
      isTooNew: (input) => wireOfInput(input) > wireOf(chain.agreed),
      refusesUnsigned: () => chain.agreed.signedOnly === true,
      fetch: (observer, hash, bytes) => this.#fetch(observer, hash, bytes),
      sourceOf: (observer) => this.#sourceOf(observer),
      onInputs: () => driver.inputsWaiting(),
      onBadForward: (observer, detail) => network.report(observer, 'rejected-message', detail)
    })
    this.forwarder = new Forwarder(driver.tip.seq, chain.agreed.unl, {
      networkId,
      signer,
      log,
      pending: users.pending,
      users: () => users.connected(),
      inputBytes,
      listeners: () => observerPlaces(listeners()),
      abstains: () => driver.abstention !== null || driver.isLeftOut,
      validators: () => this.#validators(),
      wouldExpire: () => this.#wouldExpire(),
      send: (validator, forward, signal) => this.#send(validator, forward, signal)
    })
  }

  /** Serves observers and validators. */
  async start(): Promise<void> {
    const { network } = this.#options
    const forward = { maxRequestBytes: wire.FORWARD_REQUEST_BYTES, maxResponseBytes: wire.FORWARD_ANSWER_BYTES }
    this.#cleanups.push(
      await network.handle(FORWARD_SERVICES.forward, 1, { ...forward, rateLimit: RATE }, (request, from) =>
        this.#onForward(request, from)
      ),
      await network.handle(
        FORWARD_SERVICES.fetch,
        1,
        {
          maxRequestBytes: wire.FETCH_BYTES,
          maxResponseBytes: PROPOSAL_LIMITS.forwardBytes,
          parallel: { perPeer: 2, observers: 1 }
        },
        (request) => this.#onFetch(request)
      ),
      network.on('peer:connect', ({ publicKey }) => this.forwarder.validatorFound(publicKey)),
      network.on('peer:disconnect', ({ publicKey }) => this.forwarder.validatorLost(publicKey))
    )
  }

  async stop(): Promise<void> {
    for (const cleanup of this.#cleanups.splice(0)) await cleanup()
    await this.forwarder.stop()
  }

  /**
   * Whether this node accepts forwards. It does not if its proposals come too late for the ledgers, because the inputs
   * would starve.
   */
  get #proposes(): boolean {
    const { chain, signer, driver } = this.#options
    return chain.agreed.unl.includes(signer.publicKey) && driver.abstention === null && !driver.isLeftOut
  }

  #connectedValidators(): PeerInfo[] {
    const { chain, network } = this.#options
    const unl = new Set(chain.agreed.unl)
    return network.peers().filter(({ connected, publicKey }) => connected && unl.has(publicKey))
  }

  #sourceOf(observer: PublicKey): string {
    const { address } = this.#options.network.peer(observer)
    return address === null ? observer : groupOf(address)
  }

  /** Ranks the validators: synced before lagging, direct before relayed, then by latency. */
  #validators(): PublicKey[] {
    const oldest = this.#options.closes.oldestSynced(this.#options.driver.tip.seq)
    const rank = ({ seq, address }: PeerInfo): number =>
      ((seq ?? 0) < oldest ? 2 : 0) + (address?.includes('/p2p-circuit') === true ? 1 : 0)
    const validators = this.#connectedValidators().sort(
      (a, b) => rank(a) - rank(b) || (a.latencyMs ?? 1000) - (b.latencyMs ?? 1000)
    )
    const own = this.#proposes ? [this.#options.signer.publicKey] : []
    return [...own, ...validators.map(({ publicKey }) => publicKey)]
  }

  #wouldExpire(): boolean {
    const seqs = this.#connectedValidators()
      .map(({ seq }) => seq ?? 0)
      .sort((a, b) => a - b)
    const median = seqs[Math.floor((seqs.length - 1) / 2)] ?? 0
    return median > this.#options.driver.tip.seq + BEHIND_LEDGERS
  }

  async #send(validator: PublicKey, forward: OutgoingForward, signal: AbortSignal): Promise<wire.ForwardAnswer> {
    const { network, signer } = this.#options
    const { hash, part } = forward
    if (validator === signer.publicKey) return this.inbox.receive(validator, { forward: part })
    const isLarge = part.length > wire.INLINE_FORWARD_BYTES
    const request = wire.encodeForwardRequest(isLarge ? { hash, bytes: part.length } : { forward: part })
    const waitMs = isLarge ? LARGE_ANSWER_MS : ANSWER_MS
    const answer = await network.request(validator, FORWARD_SERVICES.forward, request, {
      signal,
      maxResponseBytes: wire.FORWARD_ANSWER_BYTES,
      timeouts: { firstByteMs: waitMs, totalMs: waitMs, ...(!isLarge && SLACK) }
    })
    try {
      return wire.decodeForwardAnswer(answer)
    } catch (error) {
      if (error instanceof CodecError) network.report(validator, 'wrong-answer', error.message)
      throw error
    }
  }

  async #onForward(request: Uint8Array, from: PublicKey): Promise<Uint8Array> {
    const asked = readRequest(() => wire.decodeForwardRequest(request))
    return wire.encodeForwardAnswer(await this.inbox.receive(from, asked))
  }

  async #onFetch(request: Uint8Array): Promise<Uint8Array> {
    const hash = readRequest(() => wire.decodeForwardFetch(request))
    const part = this.forwarder.forward(hash)
    if (part === undefined) throw new RequestError('refused', 'this forward is not waiting any more')
    return part
  }

  async #fetch(observer: PublicKey, hash: Hash, bytes: number): Promise<Uint8Array> {
    try {
      return await this.#options.network.request(observer, FORWARD_SERVICES.fetch, wire.encodeForwardFetch(hash), {
        maxResponseBytes: bytes,
        timeouts: { totalMs: FETCH_MS }
      })
    } catch (error) {
      if (!(error instanceof RequestError)) throw error
      throw new RequestError('refused', `the forward could not be fetched: ${error.message}`, error)
    }
  }
}
