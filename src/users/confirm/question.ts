/** Validates a client's question. The gateway does that, and each validator again. */
import type { Cursor } from '../../base/codec/events/cursor.ts'
import { taggedHash, verifySignature } from '../../base/crypto/index.ts'
import { type ConfirmRefusal, QUESTION_DOMAIN, readConsentBytes } from '../../base/model/confirmation.ts'
import type { Hash, PublicKey } from '../../base/model/index.ts'
import { tryParseJson } from '../../base/util/json.ts'
import { checkRequest } from '../events/request.ts'
import { CONFIRM_LIMITS } from './limits.ts'

/** As much as a subscription may have. */
const HEAD_BYTES_MAX = 16 * 1024

interface Common {
  hash: Hash
  user: PublicKey
  after: number
}

export type ReadQuestion = Common & { message: Uint8Array }
export type EventsQuestion = Common & { patterns: string[]; cursor: Cursor | null }
export type Question = ReadQuestion | EventsQuestion

export function openQuestion(bytes: Uint8Array, signature: Uint8Array, network: Hash): Question | ConfirmRefusal {
  if (bytes.length > CONFIRM_LIMITS.questionBytes) return 'too_large'
  const end = bytes.subarray(0, HEAD_BYTES_MAX).indexOf(0x0a)
  const head = end < 0 ? null : tryParseJson(Buffer.from(bytes.subarray(0, end)).toString())
  const { user, after, topics, cursor } = (head ?? {}) as Record<string, unknown>
  if (typeof user !== 'string' || !/^[0-9a-f]{64}$/.test(user)) return 'bad_request'
  if (typeof after !== 'number' || !Number.isSafeInteger(after) || after < 0) return 'bad_request'
  const common = { hash: taggedHash(QUESTION_DOMAIN, bytes), user, after }
  if (topics === undefined) {
    const isSigned = verifySignature(user, readConsentBytes(network, common.hash), signature)
    return isSigned ? { ...common, message: bytes.subarray(end + 1) } : 'bad_request'
  }
  const request = checkRequest(topics, cursor, null)
  return typeof request === 'string' ? 'bad_request' : { ...common, patterns: request.patterns, cursor: request.cursor }
}
