/**
 * Turns a user's signed batch of requests into an input of proposals and ledgers. It derives the batch's id and, for an
 * idempotent batch, the deduplication key, which the formats call its claim.
 */
import { toHex } from '../crypto/hex.ts'
import { taggedHash } from '../crypto/index.ts'
import type { Hash, LedgerInput, PublicKey } from '../model/index.ts'
import type { BatchSignature } from '../model/inputs/batch.ts'
import { checkLength, hexToBytes, KEY_BYTES, SIGNATURE_BYTES } from './canonical.ts'
import { scanRequestBatch } from './request-batch.ts'

const ID_DOMAIN = 'hp-p2p/request-id/1'
const CLAIM_DOMAIN = 'hp-p2p/request-claim/1'

/** The id leaves the signature out, because a user can make many signatures of one batch. @throws CodecError */
export function batchIdOf(user: PublicKey, content: Uint8Array): Hash {
  return taggedHash(ID_DOMAIN, hexToBytes(user, KEY_BYTES, 'user key'), content)
}

function dedupKeyOf(user: PublicKey, expiryMs: number): Hash {
  const expiry = Buffer.allocUnsafe(8)
  expiry.writeBigUInt64BE(BigInt(expiryMs))
  return taggedHash(CLAIM_DOMAIN, hexToBytes(user, KEY_BYTES, 'user key'), expiry)
}

/** Reads what consensus needs from a batch. The signature is not verified here. @throws CodecError */
export function openBatch(
  user: PublicKey,
  content: Uint8Array,
  signature: Uint8Array,
  untilSeq = 0
): LedgerInput<'batch'> {
  checkLength(signature, SIGNATURE_BYTES, 'request batch: signature')
  const { networkId, expiryMs, nonce, isIdempotent, count } = scanRequestBatch(content)
  const batch: BatchSignature = { signature, networkId, expiryMs, nonce: toHex(nonce), requests: count }
  if (isIdempotent) batch.claim = dedupKeyOf(user, expiryMs)
  return { kind: 'batch', user, id: batchIdOf(user, content), content, untilSeq, batch }
}
