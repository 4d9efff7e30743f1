/**
 * Encodes the outputs of one execution, which are the bytes that the contract wrote to each user. The list has one
 * canonical order, because the next ledger agrees on its hash.
 */

import type { ConsensusConfig, UserOutput } from '../model/index.ts'
import { ANSWERS_KEY, isReservedKey, RESERVED_KEYS } from '../model/reserved-keys.ts'
import {
  bytesToHex,
  CodecError,
  checkAscending,
  checkCount,
  decodeCanonical,
  hexToBytes,
  KEY_BYTES
} from './canonical.ts'
import { LIMITS } from './limits.ts'
import * as pb from './pb/ledger.ts'

/** The record of the most requests that a ledger can hold fits, and so does an output list with it. */
export const ANSWERS_RECORD_BYTES = 3.5 * 1024 * 1024

/**
 * Outputs in their one order: by user key, without users that have none.
 *
 * @throws CodecError when a user is listed twice or there are too many users or bytes
 */
export function sortOutputs(outputs: readonly UserOutput[]): UserOutput[] {
  const sorted = outputs.filter(({ content }) => content.length > 0)
  sorted.sort((a, b) => (a.user < b.user ? -1 : a.user > b.user ? 1 : 0))
  checkOutputs(sorted)
  return sorted
}

function checkOutputs(outputs: readonly UserOutput[]): void {
  let users = 0
  let bytes = 0
  for (const { user, content } of outputs) {
    if (!isReservedKey(user)) users++
    // The node writes the answers' record, so it does not count as the contract's output.
    if (user === ANSWERS_KEY) checkCount(content.length, ANSWERS_RECORD_BYTES, 'outputs: bytes of the answers')
    else bytes += content.length
  }
  checkCount(users, LIMITS.usersPerLedger, 'outputs: users')
  checkCount(bytes, LIMITS.outputBytesPerLedger, 'outputs: bytes')
  checkAscending(
    outputs.map(({ user }) => user),
    'outputs: users'
  )
}

/** @throws CodecError */
export function encodeOutputList(outputs: readonly UserOutput[]): Uint8Array {
  return pb.OutputList.encode({
    outputs: sortOutputs(outputs).map(({ user, content }) => ({
      key: hexToBytes(user, KEY_BYTES, 'outputs: user key'),
      content
    }))
  })
}

/** Contents share memory with `bytes`. @throws CodecError */
export function decodeOutputList(bytes: Uint8Array): UserOutput[] {
  const message = decodeCanonical(pb.OutputList, bytes, {
    maxBytes: LIMITS.outputListBytes,
    name: 'outputs',
    limits: { outputs: LIMITS.usersPerLedger + RESERVED_KEYS.length }
  })
  const outputs = message.outputs.map(({ key, content }) => {
    if (content.length === 0) throw new CodecError('out-of-range', 'outputs: a user without output is listed')
    return { user: bytesToHex(key, KEY_BYTES, 'outputs: user key'), content }
  })
  checkOutputs(outputs)
  return outputs
}

/** The messages in a user's output, as views. A `hotpocket` contract puts a length of four bytes before each. */
export function splitOutput(content: Uint8Array, config: Pick<ConsensusConfig, 'interface'>): Uint8Array[] {
  if (config.interface !== 'hotpocket') return [content]
  const view = new DataView(content.buffer, content.byteOffset, content.length)
  const messages: Uint8Array[] = []
  for (let start = 4; start <= content.length;) {
    const end = start + view.getUint32(start - 4)
    if (end <= content.length) messages.push(content.subarray(start, end))
    start = end + 4
  }
  return messages
}
