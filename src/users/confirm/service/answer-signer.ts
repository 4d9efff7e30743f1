/**
 * A validator's side of the call `confirm`: it answers a question from its own agreed state, and signs the answer.
 *
 * Any peer may ask, on behalf of any stranger. Signing therefore takes at most half of this node's time, or a quarter
 * while requests wait, and the gateways' origins take turns. All observers count as one gateway, because keys cost nothing.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Logger } from 'pino'
import { type ConfirmQuery, ConfirmReply } from '../../../base/codec/pb/confirm.ts'
import { type Signer, taggedHash } from '../../../base/crypto/index.ts'
import {
  ANSWER_DOMAIN,
  type ConfirmRefusal,
  statementBytes,
  toConfirmRefusal
} from '../../../base/model/confirmation.ts'
import type { Hash, PublicKey } from '../../../base/model/index.ts'
import { WIRE, wireOf } from '../../../base/model/wire.ts'
import { Counts } from '../../../base/util/collections/index.ts'
import { restAfter } from '../../../base/util/pause.ts'
import type { AgreedChain } from '../../../engine/api/engine.ts'
import type { EngineStatus } from '../../../engine/api/status.ts'
import { JobLine } from '../../events/job-line.ts'
import type { Events } from '../../events/service/events.ts'
import type { ContractReads } from '../../reads/service/contract-reads.ts'
import { ReadError } from '../../reads/types.ts'
import { type Answer, type Asker, EventRanges } from '../event-ranges.ts'
import { CONFIRM_LIMITS } from '../limits.ts'
import { openQuestion, type ReadQuestion } from '../question.ts'

const OBSERVERS = 'observers'
const LINE_END = Uint8Array.of(0x0a)

type Load = typeof CONFIRM_LIMITS.signing

export interface AnswerSignerOptions {
  networkId: Hash
  signer: Pick<Signer, 'publicKey' | 'sign'>
  chain: Pick<AgreedChain, 'agreed' | 'isValidator'>
  reads: Pick<ContractReads, 'readWithSeq' | 'arrived'>
  events: Pick<Events, 'hub' | 'isBehind'>
  engine: { status: Pick<EngineStatus, 'isBusy'> }
  clock: { now(): number }
  signal: AbortSignal
  log: Logger
}

export const refusalOf = (id: number, refusal: string): ConfirmReply => ({
  ...ConfirmReply.decode(new Uint8Array()),
  id,
  refusal
})

export class AnswerSigner {
  readonly #options: AnswerSignerOptions
  readonly #ranges: EventRanges
  readonly #line: JobLine
  /** The queries under way, and their bytes, for each gateway and for all observers. */
  readonly #queries = new Counts<string>()
  readonly #bytes = new Counts<string>()

  constructor(options: AnswerSignerOptions) {
    const { events, clock, engine, chain } = options
    this.#options = options
    this.#ranges = new EventRanges(
      events.hub.log,
      events.hub.chunks,
      () => events.hub.publicTopics,
      () => clock.now(),
      () => wireOf(chain.agreed) >= WIRE.unlistedTopics
    )
    this.#line = new JobLine((tookMs) => sleep(restAfter(tookMs, { factor: engine.status.isBusy ? 3 : 1 })))
  }

  /** Runs CPU work within an origin's share of time. */
  pace<Result>(work: () => Result, address = OBSERVERS): Promise<Result> {
    return this.#line.run(address, async () => work())
  }

  /** Never rejects. */
  async answer(query: ConfirmQuery, from: PublicKey): Promise<ConfirmReply> {
    const { chain, signer, log } = this.#options
    const { signing, reserved, totalMs, holdMs } = CONFIRM_LIMITS
    if (!chain.isValidator(signer.publicKey)) return refusalOf(query.id, 'unavailable')
    const address = chain.isValidator(from) ? from : OBSERVERS
    const fits = (key: string, limit: Load): boolean =>
      this.#queries.of(key) < limit.queries && this.#bytes.of(key) + query.question.length <= limit.bytes
    if (!fits(address, signing) && !fits(from, reserved)) return refusalOf(query.id, 'busy')
    const count = (sign: number): void => {
      for (const key of new Set([address, from])) {
        this.#queries.add(key, sign)
        this.#bytes.add(key, sign * query.question.length)
      }
    }
    count(1)
    const deadline = new AbortController()
    const timer = setTimeout(() => deadline.abort(), totalMs).unref()
    const origin = `${address}/${query.origin % CONFIRM_LIMITS.origins}`
    const asker: Asker = { address: origin, signal: deadline.signal, pace: (work) => this.pace(work, origin) }
    try {
      const reply = await this.#sign({ ...query, holdMs: Math.min(query.holdMs, holdMs) }, asker)
      return typeof reply === 'string' ? refusalOf(query.id, reply) : reply
    } catch (error) {
      if (error instanceof ReadError) return refusalOf(query.id, toConfirmRefusal(error.code))
      if (!deadline.signal.aborted) log.error({ err: error }, 'An answer could not be signed.')
      return refusalOf(query.id, 'unavailable')
    } finally {
      clearTimeout(timer)
      count(-1)
    }
  }

  async #sign(query: ConfirmQuery, asker: Asker): Promise<ConfirmReply | ConfirmRefusal> {
    const { networkId: network, chain, signer } = this.#options
    const question = await asker.pace(() => openQuestion(query.question, query.signature, network))
    if (typeof question === 'string') return question
    const isRead = 'message' in question
    const found = await (isRead ? this.#read(question, query, asker) : this.#ranges.answer(question, query, asker))
    // After the deadline, the store answers as if ledgers were pruned, which would hide a fork.
    if (found === null || asker.signal.aborted) return 'unavailable'
    const { cursor, bytes, isGap = false } = found
    if (bytes.length > CONFIRM_LIMITS.answerBytes) return 'too_large'
    return await asker.pace(() => {
      const answer = taggedHash(ANSWER_DOMAIN, bytes)
      const staleMs = this.#staleMs()
      const statement = { network, config: chain.agreed, question: question.hash, cursor, answer, staleMs }
      const signed = {
        cursor,
        staleMs,
        answerHash: Buffer.from(answer, 'hex'),
        signature: signer.sign(statementBytes(statement))
      }
      const isSent = !query.hashOnly || bytes.length <= CONFIRM_LIMITS.inlineBytes
      return { id: query.id, refusal: '', isGap, ...signed, ...(isSent && { answer: bytes }) }
    })
  }

  #staleMs(): number {
    const { events, clock } = this.#options
    return events.isBehind() ? Math.max(1, Math.round(clock.now() - (events.hub.log.head.timeMs ?? 0))) : 0
  }

  async #read({ user, message, after }: ReadQuestion, query: ConfirmQuery, asker: Asker): Promise<Answer> {
    const { reads, signal } = this.#options
    // A gateway can replay a read, and must not use up the user's own quota or standing at this node.
    const payer = `${asker.address}/${user}`
    reads.arrived(payer, asker.address)
    // Cancelling a read ends its program, so a read that the gateway no longer needs runs on.
    // The signature covers `staleMs`, by which the client decides.
    const { outputs, seq } = await reads.readWithSeq(user, message, signal, { after, payer, acceptsStale: true }, query)
    const bytes = Buffer.concat(outputs.flatMap((output) => [LINE_END, output]).slice(1))
    return { cursor: await this.#ranges.cursorAt(Math.max(0, seq), asker), bytes }
  }
}
