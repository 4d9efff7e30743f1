/**
 * Encodes a ledger record, the form in which a closed ledger is stored, exported and sent to a peer that catches up. It
 * consists of the header, the body with users and inputs, the certificate, and the new config if the ledger changes it.
 * Decoding checks the form; src/storage/ledger/check.ts checks hashes and signatures.
 */

import type {
  Certificate,
  ConsensusConfig,
  Hash,
  Ledger,
  LedgerInput,
  PublicKey,
  VoteSignature
} from '../model/index.ts'
import { signatureOf } from '../model/inputs/index.ts'
import { carriedIn } from '../model/retry.ts'
import {
  bytesToHex,
  CodecError,
  checkAscending,
  checkCount,
  checkInteger,
  checkLength,
  decodeCanonical,
  HASH_BYTES,
  hexToBytes,
  KEY_BYTES,
  SIGNATURE_BYTES,
  UINT32_MAX,
  writeHash
} from './canonical.ts'
import { decodeConsensusConfig, encodeConsensusConfig } from './genesis.ts'
import { ledgerHashOfBytes } from './hashes.ts'
import { decodeLedgerHeader, encodeLedgerHeader } from './header.ts'
import { LIMITS, RETRY_LIMITS } from './limits.ts'
import * as pb from './pb/ledger.ts'
import { isRequestBatch } from './request-batch.ts'
import { retryFromPb, retryToPb } from './retry.ts'
import { openBatch } from './signed-batch.ts'
import { openSignedInput } from './signed-input.ts'

export type LedgerBody = Pick<Ledger, 'users' | 'inputs' | 'retry'>

function checkUsers(users: readonly PublicKey[]): void {
  checkCount(users.length, LIMITS.usersPerLedger, 'ledger body: users')
  checkAscending(users, 'ledger body: users')
}

/** `userIndices` has the position in the users of each input's user. */
function checkInputs(inputs: readonly LedgerInput[], userIndices: readonly number[], userCount: number): void {
  checkCount(inputs.length, LIMITS.inputsPerLedger, 'ledger body: inputs')
  const seen = new Set<number>()
  let bytes = 0
  let last = -1
  const ids = new Set<Hash>()
  for (let position = 0; position < inputs.length; position++) {
    const input = inputs[position] as LedgerInput
    const index = userIndices[position] as number
    if (index >= userCount) throw new CodecError('out-of-range', `ledger body: input ${position} has no listed user`)
    if (index !== last && seen.has(index)) {
      throw new CodecError('out-of-range', `ledger body: input ${position} is apart from the others of its user`)
    }
    if (index !== last) seen.add(index)
    ids.add(input.id)
    last = index
    bytes += input.content.length
    checkInteger(input.untilSeq, 0, Number.MAX_SAFE_INTEGER, 'ledger body: untilSeq of an input')
  }
  if (ids.size !== inputs.length) {
    throw new CodecError('out-of-range', 'ledger body: an input is listed twice')
  }
  checkCount(bytes, LIMITS.inputBytesPerLedger, 'ledger body: input bytes')
}

/**
 * The body. Its encoding is that of the users followed by that of the inputs, so that the two may be kept apart: see
 * `encodeUsersPart` and `encodeInputsPart`.
 *
 * @throws CodecError
 */
export function encodeLedgerBody(body: LedgerBody): Uint8Array {
  if (body.users.length === 0 && body.inputs.length === 0) return Buffer.alloc(0)
  return Buffer.concat([encodeUsersPart(body.users), encodeInputsPart(body)])
}

/** A body with the users alone. @throws CodecError */
export function encodeUsersPart(users: readonly PublicKey[]): Uint8Array {
  checkUsers(users)
  return pb.LedgerBody.encode({
    users: users.map((key) => hexToBytes(key, KEY_BYTES, 'ledger body: user key')),
    inputs: []
  })
}

/** A body with the inputs alone; their user is an index into `body.users`. @throws CodecError */
export function encodeInputsPart(body: LedgerBody): Uint8Array {
  const indexOf = new Map(body.users.map((user, index) => [user, index]))
  const all = body.retry === undefined ? body.inputs : [...body.inputs, ...carriedIn(body.retry)]
  const indices = all.map((input) => indexOf.get(input.user) ?? Number.POSITIVE_INFINITY)
  checkInputs(all, indices, body.users.length)
  const ids = Buffer.allocUnsafe(all.length * HASH_BYTES)
  const inputs = all.map((input, position) => {
    const { id, content, untilSeq } = input
    const at = position * HASH_BYTES
    writeHash(ids, at, id, 'ledger body: input id')
    const user = indices[position] as number
    return { user, id: ids.subarray(at, at + HASH_BYTES), content, untilSeq, signature: signatureOf(input) }
  })
  return pb.LedgerBody.encode({ users: [], inputs, retry: body.retry && retryToPb(body.retry) })
}

/** Contents share memory with `bytes`. @throws CodecError */
export function decodeLedgerBody(bytes: Uint8Array): LedgerBody {
  const message = decodeCanonical(pb.LedgerBody, bytes, {
    maxBytes: LIMITS.bodyBytes,
    name: 'ledger body',
    limits: { users: LIMITS.usersPerLedger, inputs: LIMITS.inputsPerLedger, retry: { groups: RETRY_LIMITS.groups } }
  })
  const users = message.users.map((key) => bytesToHex(key, KEY_BYTES, 'ledger body: user key'))
  checkUsers(users)
  const inputs = message.inputs.map((input) => inputFromPb(input, users))
  const indices = message.inputs.map((input) => input.user)
  checkInputs(inputs, indices, users.length)
  return { users, inputs, ...(message.retry && retryFromPb(message.retry, inputs)) }
}

function inputFromPb({ user, id, content, untilSeq, signature }: pb.LedgerInput, users: PublicKey[]): LedgerInput {
  const input = { user: users[user] ?? '', id: bytesToHex(id, HASH_BYTES, 'ledger body: input id'), content, untilSeq }
  if (signature === undefined) return { kind: 'unsigned', ...input }
  const opened = isRequestBatch(content)
    ? openBatch(input.user, content, signature, untilSeq)
    : openSignedInput(content, signature)
  // The header covers a container's signature and a batch's content only through the id.
  if (opened.id !== input.id)
    throw new CodecError('malformed', `ledger body: input ${input.id} has another signature or content`)
  return Object.assign(input, opened)
}

/** Validators travel as indices in the UNL in force for the ledger, in ascending order. */
export function certificateToPb(certificate: Certificate, unl: readonly PublicKey[]): pb.Certificate {
  checkInteger(certificate.seq, 0, Number.MAX_SAFE_INTEGER, 'certificate: seq')
  checkInteger(certificate.round, 0, UINT32_MAX, 'certificate: round')
  const indexOf = new Map(unl.map((key, index) => [key, index]))
  const signatures = certificate.signatures.map(({ validator, signature }) => {
    const index = indexOf.get(validator)
    if (index === undefined) throw new CodecError('out-of-range', `certificate: ${validator} is not in the UNL`)
    checkLength(signature, SIGNATURE_BYTES, 'certificate: signature')
    return { validator: index, signature }
  })
  signatures.sort((a, b) => a.validator - b.validator)
  checkSignatureOrder(signatures)
  return {
    seq: certificate.seq,
    round: certificate.round,
    hash: hexToBytes(certificate.hash, HASH_BYTES, 'certificate: hash'),
    signatures,
    isUnanimous: certificate.isUnanimous === true
  }
}

function checkSignatureOrder(signatures: readonly pb.CertificateSignature[]): void {
  checkCount(signatures.length, LIMITS.validators, 'certificate: signatures')
  for (let index = 1; index < signatures.length; index++) {
    if ((signatures[index - 1]?.validator as number) >= (signatures[index]?.validator as number)) {
      throw new CodecError('out-of-range', 'certificate: validators are not distinct and ascending')
    }
  }
}

export function certificateFromPb(message: pb.Certificate, unl: readonly PublicKey[]): Certificate {
  checkSignatureOrder(message.signatures)
  const signatures = message.signatures.map(({ validator, signature }): VoteSignature => {
    const key = unl[validator]
    if (key === undefined) {
      throw new CodecError('out-of-range', `certificate: validator ${validator} of a UNL of ${unl.length}`)
    }
    checkLength(signature, SIGNATURE_BYTES, 'certificate: signature')
    return { validator: key, signature }
  })
  const hash = bytesToHex(message.hash, HASH_BYTES, 'certificate: hash')
  return {
    seq: message.seq,
    round: message.round,
    hash,
    signatures,
    ...(message.isUnanimous && { isUnanimous: true })
  }
}

/** Exact bytes of a record from the exact bytes of its parts. `body` lacks the users if the store keeps those elsewhere. */
export function encodeRecordParts(parts: pb.LedgerRecord): Uint8Array {
  return pb.LedgerRecord.encode(parts)
}

/** The parts, themselves not decoded. `config` is empty unless the ledger changes it. @throws CodecError */
export function decodeRecordParts(bytes: Uint8Array): pb.LedgerRecord {
  return decodeCanonical(pb.LedgerRecord, bytes, {
    maxBytes: LIMITS.recordBytes,
    name: 'ledger record',
    limits: { certificate: { signatures: LIMITS.validators } }
  })
}

/** @throws CodecError */
export function encodeLedgerRecord(ledger: Ledger, certificate: Certificate, unl: readonly PublicKey[]): Uint8Array {
  return encodeRecordParts({
    header: encodeLedgerHeader(ledger.header),
    body: encodeLedgerBody(ledger),
    certificate: certificateToPb(certificate, unl),
    config: ledger.config === null ? new Uint8Array(0) : encodeConsensusConfig(ledger.config)
  })
}

/** A record whose UNL need not be known yet. */
export interface ParsedRecord {
  ledger: Ledger
  /** @throws CodecError when a validator index is outside `unl` */
  certificate(unl: readonly PublicKey[]): Certificate
}

/**
 * Decodes a record, without verifying its body or its signatures.
 *
 * @throws CodecError
 */
export function parseLedgerRecord(bytes: Uint8Array): ParsedRecord {
  const parts = decodeRecordParts(bytes)
  const message = parts.certificate
  if (message === undefined) throw new CodecError('malformed', 'ledger record: it has no certificate')
  const header = decodeLedgerHeader(parts.header)
  const config: ConsensusConfig | null = parts.config.length === 0 ? null : decodeConsensusConfig(parts.config)
  const ledger = { header, hash: ledgerHashOfBytes(parts.header, header), ...decodeLedgerBody(parts.body), config }
  return { ledger, certificate: (unl) => certificateFromPb(message, unl) }
}

/** `parseLedgerRecord` for a known UNL. @throws CodecError */
export function decodeLedgerRecord(
  bytes: Uint8Array,
  unl: readonly PublicKey[]
): { ledger: Ledger; certificate: Certificate } {
  const { ledger, certificate } = parseLedgerRecord(bytes)
  return { ledger, certificate: certificate(unl) }
}
