/**
 * The WebSocket call `confirm`. A client that does not trust this node asks it for a read or for events. The node acts
 * as a gateway: it passes the question to validators, and returns the answer with their signatures.
 * See protocols/verified-reads.md.
 */
import { randomBytes } from 'node:crypto'
import { blake3 } from '../../../base/crypto/index.js'
import {
  CONFIRM_CALL,
  CONFIRM_REFUSALS,
  type ConfirmationHead,
  type ConfirmRefusal,
  QUESTION_AT,
  WANTS_QUORUM
} from '../../../base/model/confirmation.js'
import type { Hash, PublicKey } from '../../../base/model/index.js'
import { BoundedMap } from '../../../base/util/collections/index.js'
import { toAbortSignal } from '../../../base/util/light-signal.js'
import { addressGroupOf } from '../../../base/util/rates/address.js'
import { quorumOf, safeFaults } from '../../../consensus/quorum.js'
import type { ConfigDates } from '../../../engine/ledger/config-dates.js'
import type { PeerChoice } from '../../../engine/replication/fetch/peer-choice.js'
import { KeyedSemaphore, Semaphore } from '../../../network/requests/semaphore.js'
import { LedgerProofs, type ProofLedgers } from '../../requests/service/ledger-proofs.js'
import type { Call, CallService } from '../../websocket/calls.js'
import { CONFIRM_LIMITS } from '../limits.js'
import { openQuestion, type Question } from '../question.js'
import { AnswerSigner, type AnswerSignerOptions } from './answer-signer.js'
import { Gathering } from './gathering.js'
import { PeerChannels, type PeerChannelsOptions } from './peer-channels.js'

/** A validator that was asked first, and did not contribute to the proof, is asked last for this long. */
const DEMOTED_MS = 10_000
/** This much of an answer from a peer counts as one more call of its user, who may send as much in a request. */
const CHARGED_BYTES = 1024 * 1024

export interface ConfirmCallsOptions extends AnswerSignerOptions, Pick<PeerChannelsOptions, 'network'> {
  chain: AnswerSignerOptions['chain'] & { dates: Pick<ConfigDates, 'fullIdOf'> }
  ledgers: ProofLedgers
  peers: Pick<PeerChoice, 'validators' | 'roundTripMs'>
}

export class ConfirmCalls implements CallService {
  readonly kind = CONFIRM_CALL
  readonly name = 'confirm'
  readonly channels: PeerChannels
  readonly #options: ConfirmCallsOptions
  readonly #signer: AnswerSigner
  readonly #proofs: LedgerProofs
  readonly #slots = new Semaphore(CONFIRM_LIMITS.gathering.all)
  readonly #slotsOf = new KeyedSemaphore<string>(CONFIRM_LIMITS.gathering.ofAddress)
  readonly #heldBytesOf = new Map<string, number>()
  #heldBytes = 0
  readonly #demotedUntilMs = new BoundedMap<PublicKey, number>(256)
  /** Keeps the users' addresses from the validators. */
  readonly #salt = randomBytes(16).toString('hex')

  constructor(options: ConfirmCallsOptions) {
    this.#options = options
    this.#signer = new AnswerSigner(options)
    this.#proofs = new LedgerProofs(options.ledgers)
    this.channels = new PeerChannels(options, this.#signer)
  }

  /** A client that trusts this node verifies other nodes with this id. */
  describe(): { fullNetworkId: string } {
    return { fullNetworkId: this.#options.chain.dates.fullIdOf(this.#options.networkId) }
  }

  serve(call: Call, body: Buffer): void {
    const refuse = (code: ConfirmRefusal): void => call.refuse(code, CONFIRM_REFUSALS[code])
    this.#admit(call, new Uint8Array(body)).then(
      (result) => (typeof result === 'string' ? refuse(result) : call.answer(...result)),
      (error: unknown) => {
        if (!call.signal.aborted) this.#options.log.debug({ err: error }, 'a question was not confirmed')
        refuse('unavailable')
      }
    )
  }

  /** Runs a call within the limits on memory and concurrency, of which one address gets a quarter. */
  async #admit(call: Call, body: Uint8Array): Promise<Uint8Array[] | ConfirmRefusal> {
    const { all, ofAddress, least } = CONFIRM_LIMITS.heldBytes
    const address = addressGroupOf(call.link.address)
    const releases: (() => void)[] = []
    const reserve = (bytes: number): boolean => {
      if (this.#heldBytes + bytes > all || (this.#heldBytesOf.get(address) ?? 0) + bytes > ofAddress) return false
      this.#countBytes(address, bytes)
      releases.push(() => this.#countBytes(address, -bytes))
      return true
    }
    if (!reserve(Math.max(least, body.length))) return 'busy'
    try {
      const signal = toAbortSignal(call.signal)
      releases.push(await this.#slotsOf.take(address, signal))
      const question = await this.#open(call, body)
      if (typeof question === 'string') return question
      releases.push(await this.#slots.take(signal))
      return await this.#confirm(call, { body, hash: question.hash, address }, reserve)
    } finally {
      for (const release of releases) release()
    }
  }

  #countBytes(address: string, change: number): void {
    const bytes = (this.#heldBytesOf.get(address) ?? 0) + change
    this.#heldBytes += change
    if (bytes === 0) this.#heldBytesOf.delete(address)
    else this.#heldBytesOf.set(address, bytes)
  }

  async #open({ user }: Call, body: Uint8Array): Promise<Question | ConfirmRefusal> {
    const { networkId, events } = this.#options
    const question = openQuestion(body.subarray(QUESTION_AT), body.subarray(1, QUESTION_AT), networkId)
    if (typeof question === 'string') return question
    // Only this check keeps private events from other users.
    if (question.user !== user) return 'bad_request'
    // A question about a ledger that does not exist must take no place that other addresses need.
    await events.hub.log.reach(question.after, CONFIRM_LIMITS.catchUpMs)
    return events.hub.log.head.seq < question.after ? 'unavailable' : question
  }

  async #confirm(
    call: Call,
    { body, hash, address }: { body: Uint8Array; hash: Hash; address: string },
    reserve: (bytes: number) => boolean
  ): Promise<Uint8Array[] | ConfirmRefusal> {
    const { networkId, chain, signer, events, signal } = this.#options
    const asked = { signature: body.subarray(1, QUESTION_AT), question: body.subarray(QUESTION_AT) }
    const config = chain.agreed
    const validators = this.#rankValidators()
    const lineage = await this.#proofs.proveValidators(config)
    const quorum = quorumOf(config.unl.length, config.threshold)
    const needed = body[0] === WANTS_QUORUM ? quorum : safeFaults(config.unl.length, quorum) + 1
    const headSeq = (): number => Math.max(0, events.hub.log.head.seq)
    const origin = (blake3(Buffer.from(this.#salt + address))[0] ?? 0) % CONFIRM_LIMITS.origins
    const hints = { origin, target: headSeq(), holdMs: CONFIRM_LIMITS.holdMs, gapEnd: 0 }
    const result = await new Gathering({
      subject: { network: networkId, config, question: hash },
      query: { id: 0, ...asked, ...hints, hashOnly: true },
      validators,
      needed,
      ask: async (key, query) => {
        if (key === signer.publicKey) return await this.#signer.answer({ ...query, hashOnly: false }, key)
        const reply = await this.channels.ask(key, { ...query, hashOnly: query.hashOnly && key !== validators[0] })
        for (let left = reply.answer?.length ?? 0; left > CHARGED_BYTES; left -= CHARGED_BYTES) call.link.count()
        return reply
      },
      charge: () => call.link.count(),
      headSeq,
      reserve,
      isWanted: () => !call.signal.aborted && !signal.aborted
    }).run()
    if (typeof result === 'string') return result
    for (const key of validators.slice(0, needed)) {
      if (!result.votes.has(key)) this.#demotedUntilMs.set(key, performance.now() + DEMOTED_MS)
    }
    const votes = config.unl.map((key) => result.votes.get(key))
    const head: ConfirmationHead = {
      cursor: result.cursor,
      staleMs: votes.map((vote) => vote?.staleMs ?? 0),
      proof: { ...lineage, signatures: votes.map((vote) => Buffer.from(vote?.signature ?? []).toString('base64')) }
    }
    return [Buffer.from(`${JSON.stringify(head)}\n`), result.answer]
  }

  #rankValidators(): PublicKey[] {
    const { chain, signer, peers } = this.#options
    const nowMs = performance.now()
    const ranked = peers.validators().map((key) => ({ key, ms: peers.roundTripMs(key) ?? CONFIRM_LIMITS.hedgeMs }))
    if (chain.isValidator(signer.publicKey)) ranked.unshift({ key: signer.publicKey, ms: 0 })
    for (const each of ranked) each.ms += Math.max(0, (this.#demotedUntilMs.get(each.key) ?? 0) - nowMs)
    return ranked.sort((a, b) => a.ms - b.ms).map(({ key }) => key)
  }
}
