/**
 * The formats of the call `confirm`, with which a client has validators sign the answer to a read, or a range of events.
 * protocols/verified-reads.md has the argument. Browsers load this file.
 */
import type { Hash, PublicKey } from './index.ts'
import type { NoEffectProof } from './no-effect-proof.ts'

export const CONFIRM_CALL = 4
/** A byte of flags and the user's signature precede the question in a call. */
export const QUESTION_AT = 65
/** With this flag, the gateway gathers the signatures of a whole quorum. */
export const WANTS_QUORUM = 1

export const QUESTION_DOMAIN = 'hp-p2p/question/1'
export const ANSWER_DOMAIN = 'hp-p2p/confirmed-answer/1'

/** A question's first line. Without `topics` it asks for a read, whose message follows. */
export interface QuestionHead {
  user: PublicKey
  /** Makes each question unique, so that no earlier answer fits it. */
  nonce: string
  /** The answer must include this ledger. */
  after: number
  topics?: readonly string[]
  /** The events begin after this cursor. Null asks only for a cursor. */
  cursor?: string | null
}

/** The first line of a gateway's answer. The validators' answer follows. */
export interface ConfirmationHead {
  cursor: string
  /** In the order of `proof.signatures`. */
  staleMs: number[]
  proof: NoEffectProof
}

/** What a validator signs. */
export interface Statement {
  network: Hash
  /** The validators in force. A gateway could otherwise pass a few signers off as the quorum of an earlier, smaller set. */
  config: { unl: readonly PublicKey[]; threshold: number; recoveredAt?: number | undefined }
  question: Hash
  /** The ledger whose state was read, or at which the events end. */
  cursor: string
  answer: Hash
  /** 0, or the age of the last ledger of a signer that is cut off or behind. */
  staleMs: number
}

export function statementBytes({ network, config, question, cursor, answer, staleMs }: Statement): Uint8Array {
  const rule = [config.threshold, config.recoveredAt ?? 0, ...config.unl].join()
  return new TextEncoder().encode(`hp-p2p/confirm/1\0${[network, rule, question, cursor, answer, staleMs].join(' ')}`)
}

/** What a user signs for a read. The byte FF is not UTF-8, so no signed text can be mistaken for this. */
export function readConsentBytes(network: Hash, question: Hash): Uint8Array {
  return Uint8Array.from(`${QUESTION_DOMAIN}\xff${network}${question}`, (character) => character.charCodeAt(0))
}

/** Why a gateway has no signed answer. Clients show these words, because the gateway's own are unproven. */
export const CONFIRM_REFUSALS = {
  bad_request: 'the question is malformed',
  too_large: 'the read or its answer is too large',
  failed: 'the contract failed in the read',
  busy: 'too many reads wait',
  unavailable: 'too few validators have signed: they may be down, behind, or serve no reads',
  no_agreement: "the validators' answers differ: the read may depend on the node or on the real clock"
}

export type ConfirmRefusal = keyof typeof CONFIRM_REFUSALS

export const toConfirmRefusal = (code: string): ConfirmRefusal =>
  Object.hasOwn(CONFIRM_REFUSALS, code) ? (code as ConfirmRefusal) : 'unavailable'
