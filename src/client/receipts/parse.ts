/**
 * Parses a receipt or a no-effect proof, before anything in it is verified. The parser is strict: each value has one
 * valid encoding and unknown fields are refused, so that a valid receipt cannot carry unproven data.
 */

import { ANSWER_KINDS } from '../../base/codec/receipts/answer-hashes.ts'
import { RECEIPT_FORMAT, RECEIPT_LIMITS, toReceiptBytes } from '../../base/codec/receipts/receipt.ts'
import type { Hash, LedgerProof, PublicKey, ReceiptLink, RequestAnswer } from '../../base/model/index.ts'
import type { NoEffectProof } from '../../base/model/no-effect-proof.ts'
import { isJsonObject, tryParseJson } from '../../base/util/json.ts'
import { orElse } from '../../base/util/thrown.ts'
import { malformed } from './error.ts'

const VALIDATORS_MAX = 128
const ATTEMPT_MAX = 0xffff_ffff
/** The longest genesis or config fits, in base64. */
const PART_LENGTH_MAX = 65_536
/** The longest list of milestones fits, also if it is indented. */
const RECEIPT_BOUNDS = { structure: 4 * 1024 * 1024, depth: 8 }

export interface ParsedReceipt {
  network: Hash
  user: PublicKey
  id: Hash
  isRaw: boolean
  request: Uint8Array
  answer: RequestAnswer | null
  path: { isLeft: boolean; hash: Uint8Array }[]
  ledger: LedgerProof
}

type Fields = Record<string, unknown>

const LINK_FIELDS = ['header', 'attempt', 'signatures']

/** @param receipt a receipt, or its JSON @throws ReceiptError */
export function parseReceipt(receipt: unknown): ParsedReceipt {
  if (receipt instanceof Uint8Array) throw malformed('it is bytes: give the receipt as text, or as an object')
  const value = typeof receipt === 'string' ? tryParseJson(receipt.replace(/^\ufeff/, ''), RECEIPT_BOUNDS) : receipt
  const format = (value as Fields | null | undefined)?.format
  if (typeof format !== 'string' || !format.startsWith('hp-p2p/receipt/'))
    throw malformed(`it is no receipt: a receipt is a JSON object with "format": "${RECEIPT_FORMAT}"`)
  if (format !== RECEIPT_FORMAT) throw malformed('its format is not known to this release: try a newer one')
  const names = ['format', 'network', 'user', 'request', 'answer', 'id', 'raw', 'path', 'ledger']
  const fields = objectOf(value, 'the receipt', names)
  if (fields.raw !== undefined && fields.raw !== true) throw malformed('"raw" must be true, or left out')
  return {
    network: hexOf(fields.network, 'network'),
    user: hexOf(fields.user, 'user'),
    id: hexOf(fields.id, 'id'),
    isRaw: fields.raw === true,
    request: bytesOf(objectOf(fields.request, '"request"', ['text', 'base64']), 'request'),
    answer: fields.answer === null ? null : answerOf(fields.answer),
    path: listOf(fields.path, 'path', RECEIPT_LIMITS.path).map(stepOf),
    ledger: ledgerOf(fields.ledger)
  }
}

/** @throws ReceiptError */
export function fromBase64(text: string, name: string, length?: number): Uint8Array {
  const binary = orElse(() => atob(text), null)
  if (binary === null) throw malformed(`"${name}" is not base64`)
  const bytes = new Uint8Array(binary.length)
  for (let at = 0; at < bytes.length; at++) bytes[at] = binary.charCodeAt(at)
  if (btoa(binary) !== text) throw malformed(`"${name}" is not plain base64, with padding and without spaces`)
  if (length !== undefined && bytes.length !== length) throw malformed(`"${name}" must hold ${length} bytes`)
  return bytes
}

function answerOf(value: unknown): RequestAnswer {
  const fields = objectOf(value, '"answer"', ['kind', 'text', 'base64'])
  const kind = ANSWER_KINDS.find((known) => known === fields.kind)
  if (!kind) throw malformed('"answer.kind" must be text, json, bytes or error')
  return { kind, payload: bytesOf(fields, 'answer') }
}

function bytesOf({ text, base64 }: Fields, name: string): Uint8Array {
  const given = text ?? base64
  if (typeof given !== 'string' || (text !== undefined && base64 !== undefined))
    throw malformed(`"${name}" must have either "text" or "base64"`)
  const bytes = text === undefined ? fromBase64(given, `${name}.base64`) : new TextEncoder().encode(given)
  const spelled = toReceiptBytes(bytes)
  if (('text' in spelled ? spelled.text : undefined) !== text)
    throw malformed(`"${name}" must be "text" exactly if it is valid Unicode`)
  return bytes
}

function stepOf(value: unknown): ParsedReceipt['path'][number] {
  const step = textOf(value, 'path')
  if (!/^[LR]/.test(step)) throw malformed('each step of "path" must begin with L or R')
  return { isLeft: step[0] === 'L', hash: fromBase64(step.slice(1), 'path', 32) }
}

function ledgerOf(value: unknown): LedgerProof {
  const fields = objectOf(value, '"ledger"', ['seq', 'timeMs', 'rest', 'genesis', 'config', 'milestones', 'next'])
  return {
    seq: numberOf(fields.seq, 'seq'),
    timeMs: numberOf(fields.timeMs, 'timeMs'),
    rest: hexOf(fields.rest, 'rest'),
    genesis: textOf(fields.genesis, 'genesis'),
    ...(fields.config !== undefined && { config: textOf(fields.config, 'config') }),
    milestones: listOf(fields.milestones, 'milestones', RECEIPT_LIMITS.milestones).map(milestoneOf),
    next: linkOf(objectOf(fields.next, '"next"', LINK_FIELDS))
  }
}

/** @throws ReceiptError */
export function parseNoEffectProof(value: unknown): NoEffectProof {
  const fields = objectOf(value, 'the verdict', ['genesis', 'milestones', 'signatures'])
  return {
    genesis: textOf(fields.genesis, 'genesis'),
    milestones: listOf(fields.milestones, 'milestones', RECEIPT_LIMITS.milestones).map(milestoneOf),
    signatures: listOf(fields.signatures, 'signatures', VALIDATORS_MAX).map((each) => textOf(each, 'signatures'))
  }
}

function milestoneOf(value: unknown): NoEffectProof['milestones'][number] {
  const fields = objectOf(value, 'a milestone', [...LINK_FIELDS, 'config'])
  return { ...linkOf(fields), config: textOf(fields.config, 'config') }
}

function linkOf({ header, attempt, signatures }: Fields): ReceiptLink {
  return {
    header: textOf(header, 'header'),
    attempt: attempt === 'unanimous' ? attempt : numberOf(attempt, 'attempt', ATTEMPT_MAX),
    signatures: listOf(signatures, 'signatures', VALIDATORS_MAX).map((signature) => textOf(signature, 'signatures'))
  }
}

function objectOf(value: unknown, what: string, names: string[]): Fields {
  if (!isJsonObject(value)) throw malformed(`${what} is missing, or is no object`)
  if (Object.keys(value).some((name) => !names.includes(name)))
    throw malformed(`${what} has an added field, which nobody has signed; it may have only ${names.join(', ')}`)
  return value
}

function listOf(value: unknown, name: string, max: number): unknown[] {
  if (Array.isArray(value) && value.length <= max) return [...value]
  throw malformed(`"${name}" must be a list of at most ${max} elements`)
}

function textOf(value: unknown, name: string): string {
  if (typeof value === 'string' && value.length <= PART_LENGTH_MAX) return value
  throw malformed(`"${name}" is missing, too long, or no text`)
}

function hexOf(value: unknown, name: string): string {
  if (typeof value === 'string' && /^[0-9a-f]{64}$/.test(value)) return value
  throw malformed(`"${name}" must be 64 lower-case hex digits`)
}

function numberOf(value: unknown, name: string, max = Number.MAX_SAFE_INTEGER): number {
  if (typeof value === 'number' && Number.isInteger(value) && value >= 0 && value <= max) return value
  throw malformed(`"${name}" must be a whole number from 0 to ${max}`)
}
