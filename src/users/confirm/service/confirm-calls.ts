/**
 * The WebSocket call `confirm`. A client that does not trust this node asks it for a read or for events. The node acts
 * as a gateway: it passes the question to validators, and returns the answer with their signatures.
 * See protocols/verified-reads.md.
 */

import {
  CONFIRM_CALL,
  CONFIRM_REFUSALS,
  type ConfirmationHead,
  type ConfirmRefusal,
  QUESTION_AT,
  WANTS_QUORUM
} from '../../../base/model/confirmation.ts'
import type { PublicKey } from '../../../base/model/index.ts'
import { BoundedMap } from '../../../base/util/collections/index.ts'
import { toAbortSignal } from '../../../base/util/light-signal.ts'
import { restAfter } from '../../../base/util/pause.ts'
import { addressGroupOf } from '../../../base/util/rates/address.ts'
import { KeyedSemaphore } from '../../../base/util/semaphore.ts'
import { quorumOf, safeFaults } from '../../../consensus/quorum.ts'
import type { EngineStatus } from '../../../engine/api/status.ts'
import type { ConfigDates } from '../../../storage/ledger/index.ts'
import { LedgerProofs, type ProofLedgers } from '../../requests/service/ledger-proofs.ts'
import type { Call, CallService } from '../../websocket/calls.ts'
import { CONFIRM_LIMITS } from '../limits.ts'
import { openQuestion, type Question } from '../question.ts'
import { Shares } from '../shares.ts'
import { AnswerSigner, type AnswerSignerOptions } from './answer-signer.ts'
import { Gathering } from './gathering.ts'
import { PeerChannels, type PeerChannelsOptions } from './peer-channels.ts'

/** A validator that was asked first, and did not contribute to the proof, is asked last for this long. */
const DEMOTED_MS = 10_000
/** This much of an answer from a peer counts as one more call of its user, who may send as much in a request. */
const CHARGED_BYTES = 1024 * 1024

export interface ConfirmCallsOptions extends AnswerSignerOptions {
  chain: AnswerSignerOptions['chain'] & { dates: Pick<ConfigDates, 'fullIdOf'> }
  ledgers: ProofLedgers
  engine: { status: Pick<EngineStatus, 'isBusy' | 'connectedValidators'> }
  network: PeerChannelsOptions['network'] & { peer(key: PublicKey): { latencyMs: number | null } }
}

/** Delays the release of a place that has been held for long. */
function withRest(release: () => void): () => void {
  const { hedgeMs, rest } = CONFIRM_LIMITS
  const dueMs = performance.now() + hedgeMs
  return () => {
    const restMs = restAfter(performance.now() - dueMs, rest)
    if (restMs > 0) setTimeout(release, restMs).unref()
    else release()
  }
}

export class ConfirmCalls implements CallService {
  readonly kind = CONFIRM_CALL
  readonly name = 'confirm'
  readonly channels: PeerChannels
  readonly #options: ConfirmCallsOptions
  readonly #signer: AnswerSigner
  readonly #proofs: LedgerProofs
  readonly #slots = new Shares(CONFIRM_LIMITS.gathering)
  readonly #slotsOf = new KeyedSemaphore<string>(CONFIRM_LIMITS.openOfAddress)
  readonly #bytes = new Shares(CONFIRM_LIMITS.heldBytes.all)
  /** Under constant writes, a read is often proven without this node. Ranges must not come from a peer because of that. */
  readonly #demotedUntilMs = {
    read: new BoundedMap<PublicKey, number>(256),
    events: new BoundedMap<PublicKey, number>(256)
  }
  /** The number under which the validators know each address. */
  readonly #origins = new BoundedMap<string, number>(65_536)
  #lastOrigin = 0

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

  /** Runs a call within the limits on memory and concurrency. */
  async #admit(call: Call, body: Uint8Array): Promise<Uint8Array[] | ConfirmRefusal> {
    const address = addressGroupOf(call.link.address)
    const releases: (() => void)[] = []
    const reserve = (bytes: number): boolean => {
      const release = this.#bytes.tryTake(address, bytes)
      if (release !== null) releases.push(release)
      return release !== null
    }
    if (!reserve(Math.max(CONFIRM_LIMITS.heldBytes.least, body.length))) return 'busy'
    try {
      const signal = toAbortSignal(call.signal)
      releases.push(await this.#slotsOf.take(address, signal))
      const question = await this.#open(call, body)
      if (typeof question === 'string') return question
      releases.push(withRest(await this.#slots.take(address, signal)))
      return await this.#confirm(call, { body, question, address }, reserve)
    } finally {
      for (const release of releases) release()
    }
  }

  /**
   * A validator holds back the reads of an origin whose reads are slow. So a new address gets the origin with the fewest
   * open questions, and keeps it, or it could spoil one after another.
   */
  #originOf(address: string): number {
    return this.#origins.touch(address, () => {
      const loads = Array<number>(CONFIRM_LIMITS.origins).fill(0)
      for (const [other, count] of this.#slots.held) {
        const origin = this.#origins.get(other)
        if (origin !== undefined) loads[origin] = (loads[origin] ?? 0) + count
      }
      const least = Math.min(...loads)
      const next = loads.indexOf(least, this.#lastOrigin + 1)
      this.#lastOrigin = next < 0 ? loads.indexOf(least) : next
      return this.#lastOrigin
    })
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
    { body, question, address }: { body: Uint8Array; question: Question; address: string },
    reserve: (bytes: number) => boolean
  ): Promise<Uint8Array[] | ConfirmRefusal> {
    const { networkId, chain, signer, events, signal } = this.#options
    const asked = { signature: body.subarray(1, QUESTION_AT), question: body.subarray(QUESTION_AT) }
    const config = chain.agreed
    const demotedUntilMs = this.#demotedUntilMs['message' in question ? 'read' : 'events']
    const validators = this.#rankValidators(demotedUntilMs)
    const lineage = await this.#proofs.proveValidators(config)
    const quorum = quorumOf(config.unl.length, config.threshold)
    const needed = body[0] === WANTS_QUORUM ? quorum : safeFaults(config.unl.length, quorum) + 1
    const headSeq = (): number => Math.max(0, events.hub.log.head.seq)
    const hints = { origin: this.#originOf(address), target: headSeq(), holdMs: CONFIRM_LIMITS.holdMs, gapEnd: 0 }
    const result = await new Gathering({
      subject: { network: networkId, config, question: question.hash },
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
      if (!result.votes.has(key)) demotedUntilMs.set(key, performance.now() + DEMOTED_MS)
    }
    const votes = config.unl.map((key) => result.votes.get(key))
    const head: ConfirmationHead = {
      cursor: result.cursor,
      staleMs: votes.map((vote) => vote?.staleMs ?? 0),
      proof: { ...lineage, signatures: votes.map((vote) => Buffer.from(vote?.signature ?? []).toString('base64')) }
    }
    return [Buffer.from(`${JSON.stringify(head)}\n`), result.answer]
  }

  #rankValidators(demotedUntilMs: BoundedMap<PublicKey, number>): PublicKey[] {
    const { chain, signer, engine, network } = this.#options
    const nowMs = performance.now()
    const ranked = engine.status.connectedValidators.map((key) => ({
      key,
      ms: network.peer(key).latencyMs ?? CONFIRM_LIMITS.hedgeMs
    }))
    if (chain.isValidator(signer.publicKey)) ranked.unshift({ key: signer.publicKey, ms: 0 })
    for (const each of ranked) each.ms += Math.max(0, (demotedUntilMs.get(each.key) ?? 0) - nowMs)
    return ranked.sort((a, b) => a.ms - b.ms).map(({ key }) => key)
  }
}
