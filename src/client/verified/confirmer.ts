/**
 * Asks an untrusted node, the gateway, for answers that validators have signed, and verifies them. Of all that the
 * gateway replies, only a verified answer leaves this file. protocols/verified-reads.md explains why that is sound.
 */
import { bytesToHex, concatBytes, randomBytes } from '@noble/hashes/utils.js'
import { parseCursor } from '../../base/codec/events/cursor.ts'
import { decodeText, encodeText } from '../../base/codec/frames.ts'
import {
  ANSWER_DOMAIN,
  CONFIRM_CALL,
  CONFIRM_REFUSALS,
  type ConfirmationHead,
  QUESTION_AT,
  QUESTION_DOMAIN,
  type QuestionHead,
  readConsentBytes,
  statementBytes,
  toConfirmRefusal,
  WANTS_QUORUM
} from '../../base/model/confirmation.ts'
import { bareIdOf } from '../../base/model/network-id.ts'
import { tryParseJson } from '../../base/util/json.ts'
import { type Calls, REFUSAL_BOUNDS } from '../calls/calls.ts'
import { HotPocketClientError } from '../errors.ts'
import type { KeyPair } from '../keys.ts'
import type { Settings } from '../options.ts'
import { READ_BLAMED } from '../reads.ts'
import { malformed, ReceiptError } from '../receipts/error.ts'
import { taggedHash } from '../receipts/messages.ts'
import { checkSignedByValidators } from '../receipts/no-effect-proof.ts'
import { type Ending, Waiters } from '../waiting.ts'
import { type ProofSettings, proofOptionsOf } from './proof-options.ts'

/** A connection may have 256 calls open, which requests and subscriptions need too. */
const QUESTIONS_MAX = 64

type Asked = Omit<QuestionHead, 'user' | 'nonce'>
export type ConfirmerSettings = Pick<Settings, 'keyTools'> & ProofSettings & { network: string }

export interface Confirmed {
  bytes: Uint8Array
  cursor: string
  seq: number
  /** Above 0 if a signer has said that it lacks recent ledgers. */
  staleMs: number
}

/** The questions of one connection. */
export class Confirmer {
  private readonly calls: Calls
  private readonly keyPair: KeyPair
  private readonly settings: ConfirmerSettings
  /** The questions that wait for a free call, or until the node has said which calls it serves. */
  readonly #queue = new Waiters<object, null, null>()
  #free = 0
  #loss: HotPocketClientError | null = null
  /** Set once the fewest signers have included too few of the validators that this client knows. */
  #wantsQuorum = false

  constructor(calls: Calls, keyPair: KeyPair, settings: ConfirmerSettings) {
    this.calls = calls
    this.keyPair = keyPair
    this.settings = settings
  }

  /** The node has said which calls it serves. */
  start(): void {
    for (let count = 0; count < QUESTIONS_MAX; count++) this.#release()
  }

  lose(error: HotPocketClientError): void {
    this.#loss = error
    this.#queue.rejectAll(error)
  }

  /** Rejects with `unproven` or `no_agreement`, unless the connection or the wait ends first. */
  async ask(asked: Asked, message: Uint8Array | null, ending: Ending): Promise<Confirmed> {
    const head: QuestionHead = { ...asked, user: this.keyPair.publicKey, nonce: bytesToHex(randomBytes(16)) }
    const body = concatBytes(
      new Uint8Array(QUESTION_AT),
      encodeText(`${JSON.stringify(head)}\n`),
      message ?? new Uint8Array()
    )
    const question = bytesToHex(taggedHash(QUESTION_DOMAIN, body.subarray(QUESTION_AT)))
    const { keyTools, network } = this.settings
    if (message !== null) body.set(await keyTools.sign(readConsentBytes(bareIdOf(network), question), this.keyPair), 1)
    if (this.#loss !== null) throw this.#loss
    if (this.#free > 0) this.#free--
    else await this.#queue.wait({}, null, ending)
    try {
      return await this.#confirm(body, question, ending)
    } finally {
      this.#release()
    }
  }

  #release(): void {
    const [next] = this.#queue.values()
    if (next === undefined) this.#free++
    else next.resolve(null)
  }

  async #confirm(body: Uint8Array, question: string, ending: Ending): Promise<Confirmed> {
    if (!this.calls.serves('confirm')) throw this.#failure('it confirms no reads')
    body[0] = this.#wantsQuorum ? WANTS_QUORUM : 0
    const reply = await this.#call(body, ending)
    try {
      return verifyAnswer(reply, question, this.settings)
    } catch (error) {
      const needsMore = error instanceof ReceiptError && error.code === 'other_validators' && body[0] !== WANTS_QUORUM
      if (!needsMore) throw this.#failure(describeBadProof(error))
      this.#wantsQuorum = true
      return await this.#confirm(body, question, ending)
    }
  }

  #call(body: Uint8Array, ending: Ending): Promise<Uint8Array> {
    let abort = (): void => {}
    return new Promise<Uint8Array>((answer, reject) => {
      ending.throwIfAborted()
      const cancel = this.calls.open(CONFIRM_CALL, body, {
        answer,
        refusal: ({ code }) => reject(this.#failure(`it says that ${CONFIRM_REFUSALS[toConfirmRefusal(code)]}`, code)),
        loss: reject
      })
      abort = () => {
        cancel()
        reject(ending.reason)
      }
      ending.addEventListener('abort', abort)
    }).finally(() => ending.removeEventListener('abort', abort))
  }

  /** Whatever the gateway gives as the cause, another one may do better. */
  #failure(why: string, code = ''): HotPocketClientError {
    const { url } = this.calls
    const message = `${url} is not trusted, and has not proven its answer: ${why}`
    const cause = ['failed', 'too_large', 'no_agreement'].includes(code) ? READ_BLAMED : 'unavailable'
    return new HotPocketClientError(code === 'no_agreement' ? code : 'unproven', message, { url, cause })
  }
}

/** Leaves out the hash of a recovery, which an untrusted node could invent for the user to accept. */
export function describeBadProof(error: unknown): string {
  if (!(error instanceof ReceiptError)) return 'its proof is malformed'
  return error.code === 'recovery' ? 'it rests on a recovery that this client does not accept' : error.message
}

/** @throws ReceiptError unless an honest validator must have given this answer to this question */
function verifyAnswer(reply: Uint8Array, question: string, settings: ConfirmerSettings): Confirmed {
  const end = reply.indexOf(0x0a)
  const head = tryParseJson(decodeText(reply.subarray(0, Math.max(0, end))), REFUSAL_BOUNDS)
  const { cursor, staleMs, proof } = (head ?? {}) as Partial<ConfirmationHead>
  const seq = typeof cursor === 'string' ? parseCursor(cursor)?.seq : undefined
  if (cursor === undefined || seq === undefined || !Array.isArray(staleMs) || !staleMs.every(Number.isSafeInteger)) {
    throw malformed('its proof is malformed')
  }
  const bytes = reply.subarray(end + 1)
  const facts = {
    network: bareIdOf(settings.network),
    question,
    cursor,
    answer: bytesToHex(taggedHash(ANSWER_DOMAIN, bytes))
  }
  const signers = checkSignedByValidators(proof, proofOptionsOf(settings, settings.network, true), (config, index) =>
    statementBytes({ ...facts, config, staleMs: staleMs[index] ?? 0 })
  )
  return { bytes, cursor, seq, staleMs: Math.max(0, ...signers.map((index) => staleMs[index] ?? 0)) }
}
