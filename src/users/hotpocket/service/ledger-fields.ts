/**
 * Presents a ledger with the field names and hashes that HotPocket 0.6 clients expect in ledger events and query
 * results.
 */

import { EMPTY_OUTPUTS_ROOT } from '../../../base/codec/index.ts'
import { blake3Hex } from '../../../base/crypto/index.ts'
import type { Hash, Ledger, LedgerInput } from '../../../base/model/index.ts'
import { hashBytes, type Message } from '../values.ts'

export const NO_HASH: Hash = '0'.repeat(64)

/** HotPocket's ledger 0 consists of zeros, so its hash is shown as zeros wherever it appears. */
export function shownHash(seq: number, hash: Hash): Buffer {
  return hashBytes(seq <= 0 ? NO_HASH : hash)
}

/**
 * Returns the hash under which an input is shown. The id of an HTTP request is a hash of its content, and would confirm
 * a guess of a password in it. An idempotent batch is therefore shown by its deduplication key. Release 0.3 makes a
 * batch with a zero nonce instead, which is shown by the hash of its signature, as HotPocket's inputs are.
 */
export function shownIdOf(input: LedgerInput): Hash {
  if (input.kind !== 'batch') return input.id
  const { claim, nonce, signature } = input.batch
  return claim ?? (/^0+$/.test(nonce) ? blake3Hex(signature) : input.id)
}

/** A ledger as events and queries show it. */
export function ledgerFields({ header, hash, users, inputs }: Ledger): Message {
  const { seq, timeMs, prevHash, result } = header
  return {
    seq_no: seq,
    timestamp: seq === 0 ? 0 : timeMs,
    hash: shownHash(seq, hash),
    prev_hash: shownHash(seq - 1, prevHash),
    state_hash: shownHash(seq, result.stateRoot),
    config_hash: shownHash(seq, result.configHash),
    user_hash: hashOfList(users.map((key) => `ed${key}`)),
    input_hash: hashOfList(inputs.map(shownIdOf)),
    output_hash: hashBytes(result.outputsRoot === EMPTY_OUTPUTS_ROOT ? NO_HASH : result.outputsRoot)
  }
}

function hashOfList(hexItems: string[]): Buffer {
  return hashBytes(hexItems.length === 0 ? NO_HASH : blake3Hex(Buffer.from(hexItems.join(''), 'hex')))
}
