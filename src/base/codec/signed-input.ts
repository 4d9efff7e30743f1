/** Inputs that their users have signed, in HotPocket's containers. protocols/consensus.md has the rules. */

import { isUtf8 } from 'node:buffer'
import { blake3Hex, verifySignature } from '../crypto/index.ts'
import type { Verify } from '../crypto/keys.ts'
import type { Input } from '../model/index.ts'
import { isSigned, signatureOf } from '../model/inputs/index.ts'
import { parseJson } from '../util/json.ts'
import { readBsonFields } from './bson-fields.ts'
import { CodecError, checkLength, SIGNATURE_BYTES } from './canonical.ts'
import { isSimpleContainer, STRUCTURE_BOUNDS, STRUCTURE_BYTES } from './structure.ts'

export interface InputContainer {
  input: Uint8Array
  nonce: bigint
  /** The last ledger that may take the input. */
  maxSeq: number
}

const FIELDS = ['input', 'nonce', 'max_ledger_seq_no']
const UINT64_END = 2n ** 64n

/** A BSON document ends with a zero byte, which JSON never has. No container therefore has two readings. @throws CodecError */
export function decodeInputContainer(container: Uint8Array): InputContainer {
  const bytes = Buffer.from(container.buffer, container.byteOffset, container.length)
  if (!isSimpleContainer(bytes))
    throw malformed(`more than ${STRUCTURE_BYTES} bytes lie outside its strings and binaries`)
  const [input, nonce, maxSeq] = bytes.at(-1) === 0 ? readBsonFields(bytes, FIELDS) : readJsonFields(bytes)
  if (!(input instanceof Uint8Array)) throw malformed('input is missing or of another type')
  if (!isUint64(nonce) || nonce === 0n) throw malformed('nonce must be a whole number from 1')
  if (!isUint64(maxSeq)) throw malformed('max_ledger_seq_no must be a whole number')
  return { input, nonce, maxSeq: Number(maxSeq) }
}

/** Reads what consensus needs from a container. The signature is not verified here. @throws CodecError */
export function openSignedInput(
  container: Uint8Array,
  signature: Uint8Array
): Pick<Input<'signed'>, 'kind' | 'id' | 'signed'> {
  checkLength(signature, SIGNATURE_BYTES, 'input signature')
  const { nonce, maxSeq } = decodeInputContainer(container)
  return { kind: 'signed', id: blake3Hex(signature), signed: { signature, nonce, maxSeq } }
}

/** True for an input that carries a signature other than its user's. */
export const isForged = (input: Input): boolean => isForgedBy(verifySignature, input)

/** Like `isForged`, by the verdict of `verify`. */
export function isForgedBy(verify: Verify, input: Input): boolean {
  const signature = signatureOf(input)
  return signature !== undefined && !verify(input.user, input.content, signature)
}

/** The bytes that the contract gets. A batch is left whole. */
export function inputMessageOf(input: Input): Uint8Array {
  return isSigned(input) ? decodeInputContainer(input.content).input : input.content
}

function readJsonFields(bytes: Buffer): (Uint8Array | bigint | undefined)[] {
  if (!isUtf8(bytes)) throw malformed('it is not UTF-8')
  let fields: Record<string, unknown> | null
  try {
    fields = parseJson(bytes.toString(), STRUCTURE_BOUNDS) as Record<string, unknown> | null
  } catch {
    throw malformed('it is neither JSON nor BSON')
  }
  return FIELDS.map((name) => {
    const value = fields?.[name]
    if (typeof value === 'string') return Buffer.from(value)
    return typeof value === 'number' && Number.isInteger(value) ? BigInt(value) : undefined
  })
}

function isUint64(value: unknown): value is bigint {
  return typeof value === 'bigint' && value >= 0n && value < UINT64_END
}

function malformed(reason: string): CodecError {
  return new CodecError('malformed', `input container: ${reason}`)
}
