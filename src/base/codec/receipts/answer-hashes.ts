/**
 * The hashes of the Merkle tree by which a receipt proves an answer. Each leaf binds one signed request to its answer,
 * and the root is the outputs root on which the next ledger agrees. Nodes and browsers share this file, and each passes
 * in its own BLAKE3. See protocols/receipts.md.
 */
import type { AnswerKind, RequestAnswer } from '../../model/index.ts'

/** BLAKE3-256 of the domain, a zero byte and the parts. */
export type TaggedHash = (domain: string, ...parts: Uint8Array[]) => Uint8Array

const DOMAINS = {
  secret: 'hp-p2p/answer-secret/1',
  id: 'hp-p2p/answer-id/1',
  raw: 'hp-p2p/answer-raw/1',
  leaf: 'hp-p2p/answer/1',
  pair: 'hp-p2p/answer-pair/1',
  root: 'hp-p2p/answers/1'
} as const

/** The index of a kind is its number in leaves and records. 0 stands for no answer. */
export const ANSWER_KINDS: readonly (AnswerKind | null)[] = [null, 'text', 'json', 'bytes', 'error']
/** Added to the number of the kind if the contract got the request without a frame. */
export const RAW_MARK = 0x80

export const NO_PAYLOAD = new Uint8Array(0)

export function formOf(answer: RequestAnswer | null, isRaw: boolean): number {
  return ANSWER_KINDS.indexOf(answer?.kind ?? null) + (isRaw ? RAW_MARK : 0)
}

/** What the root says about the ledger that ran the requests. */
export interface AnswersContext {
  seq: number
  timeMs: number
  /** The config that this ledger ran with. It is also the one under which the next ledger closes. */
  configHash: Uint8Array
}

export class AnswerHashes {
  readonly #hash: TaggedHash
  readonly #index = new Uint8Array(2)
  readonly #head = new Uint8Array(5)
  readonly #headView = new DataView(this.#head.buffer)
  readonly #numbers = new Uint8Array(16)
  readonly #numbersView = new DataView(this.#numbers.buffer)

  constructor(hash: TaggedHash) {
    this.#hash = hash
  }

  /** Only nodes and the batch's author know this, because the batch holds a random nonce. */
  secret(user: Uint8Array, content: Uint8Array): Uint8Array {
    return this.#hash(DOMAINS.secret, user, content)
  }

  /** The id salts a leaf. It gives away neither the secret nor the id of another request. */
  id(secret: Uint8Array, index: number): Uint8Array {
    this.#index[0] = index >> 8
    this.#index[1] = index
    return this.#hash(DOMAINS.id, secret, this.#index)
  }

  /** Many raw requests may share one large answer, so their leaves hold this hash of it. */
  rawAnswer(payload: Uint8Array): Uint8Array {
    return this.#hash(DOMAINS.raw, payload)
  }

  /** @param answer the payload, or `rawAnswer` of it for a raw request */
  leaf(id: Uint8Array, user: Uint8Array, form: number, request: Uint8Array, answer: Uint8Array): Uint8Array {
    this.#head[0] = form
    this.#headView.setUint32(1, request.length)
    return this.#hash(DOMAINS.leaf, id, user, this.#head, request, answer)
  }

  pair(left: Uint8Array, right: Uint8Array): Uint8Array {
    return this.#hash(DOMAINS.pair, left, right)
  }

  /** @param rest the hash of the whole output list */
  root({ seq, timeMs, configHash }: AnswersContext, top: Uint8Array, rest: Uint8Array): Uint8Array {
    this.#numbersView.setBigUint64(0, BigInt(seq))
    this.#numbersView.setBigUint64(8, BigInt(timeMs))
    return this.#hash(DOMAINS.root, this.#numbers, configHash, top, rest)
  }
}
