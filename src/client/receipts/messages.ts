/**
 * A minimal protobuf reader for the genesis, configs and headers in a receipt, and the encoding of the votes that sign
 * them. The node's own codec would be too large for browsers. Lenient parsing is safe here, because each message counts
 * only if the hash of its exact bytes is agreed. See protocols/ledger.proto.
 */
import { blake3 } from '@noble/hashes/blake3.js'
import { bytesToHex, concatBytes, hexToBytes } from '@noble/hashes/utils.js'
import type { TaggedHash } from '../../base/codec/receipts/answer-hashes.ts'
import {
  decodeSummary,
  type HeaderSummary,
  SUMMARY_BYTES,
  SUMMARY_DOMAIN
} from '../../base/codec/receipts/header-summary.ts'
import type { Hash, PublicKey } from '../../base/model/index.ts'
import { WIRE } from '../../base/model/wire.ts'
import { malformed } from './error.ts'
import { fromBase64 } from './parse.ts'

const encoder = new TextEncoder()

const withDomain = (domain: string, ...parts: Uint8Array[]) => concatBytes(encoder.encode(`${domain}\0`), ...parts)

export const taggedHash: TaggedHash = (domain, ...parts) => blake3(withDomain(domain, ...parts))

/** A protobuf message of numbers and bytes. Unknown fields are skipped, so that later releases may add some. */
class Fields {
  readonly #numbers = new Map<number, number>()
  readonly #lists = new Map<number, Uint8Array[]>()

  constructor(bytes: Uint8Array, name: string) {
    let at = 0
    const readNumber = (): number => {
      for (let value = 0, weight = 1; at < bytes.length && weight < 2 ** 56; weight *= 0x80) {
        const byte = bytes[at++] as number
        value += (byte & 0x7f) * weight
        if (byte < 0x80) return value
      }
      throw malformed(`"${name}" is damaged`)
    }
    while (at < bytes.length) {
      const tag = readNumber()
      const value = readNumber()
      const field = Math.floor(tag / 8)
      if (tag % 8 === 0) this.#numbers.set(field, value)
      else if (tag % 8 !== 2 || value > bytes.length - at) throw malformed(`"${name}" is damaged`)
      else {
        const list = this.list(field)
        list.push(bytes.subarray(at, at + value))
        this.#lists.set(field, list)
        at += value
      }
    }
  }

  number(field: number): number {
    return this.#numbers.get(field) ?? 0
  }
  list(field: number): Uint8Array[] {
    return this.#lists.get(field) ?? []
  }
  bytes(field: number): Uint8Array {
    return this.list(field)[0] ?? new Uint8Array(0)
  }
}

export interface Config {
  hash: Hash
  unl: PublicKey[]
  threshold: number
  /** Null until the first deploy. */
  program: Hash | null
  wire: number
  /** 0 without a recovery. */
  recoveredAt: number
}

function configOf(bytes: Uint8Array): Config {
  const fields = new Fields(bytes, 'config')
  return {
    hash: bytesToHex(taggedHash('hp-p2p/config/1', bytes)),
    unl: fields.list(1).map(bytesToHex),
    threshold: fields.number(2),
    program: bytesToHex(fields.bytes(14)) || null,
    wire: Math.max(fields.number(15), WIRE.oldest),
    recoveredAt: fields.number(16)
  }
}

export const readConfig = (base64: string): Config => configOf(fromBase64(base64, 'config'))

/** Returns null for the genesis of another network. */
export function readGenesis(base64: string, network: Hash): { contractId: string; config: Config } | null {
  const bytes = fromBase64(base64, 'genesis')
  if (bytesToHex(taggedHash('hp-p2p/genesis/1', bytes)) !== network) return null
  const fields = new Fields(bytes, 'genesis')
  return { contractId: new TextDecoder().decode(fields.bytes(2)), config: configOf(fields.bytes(3)) }
}

export interface Header extends HeaderSummary {
  hash: Uint8Array
}

export function readHeader(base64: string): Header {
  const bytes = fromBase64(base64, 'header')
  if (bytes.length === SUMMARY_BYTES) return { ...decodeSummary(bytes), hash: taggedHash(SUMMARY_DOMAIN, bytes) }
  const fields = new Fields(bytes, 'header')
  return {
    hash: taggedHash('hp-p2p/ledger/1', bytes),
    networkId: fields.bytes(2),
    seq: fields.number(3),
    status: fields.number(8),
    outputsRoot: fields.bytes(10),
    configHash: fields.bytes(11),
    proposals: fields.list(13).length
  }
}

const VOTE_KINDS = { prevote: 1, precommit: 2 }

/** The bytes that a validator signs when it votes for this ledger. */
export function voteBytes(network: Hash, { seq, hash }: Header, attempt: number | 'unanimous'): Uint8Array {
  const numberField = (field: number, value: number): Uint8Array => {
    const bytes = value === 0 ? [] : [8 * field]
    for (let left = value; left > 0; left = Math.floor(left / 0x80))
      bytes.push((left % 0x80) + (left < 0x80 ? 0 : 0x80))
    return Uint8Array.from(bytes)
  }
  const hashField = (field: number, value: Uint8Array) => Uint8Array.of(8 * field + 2, value.length, ...value)
  const isUnanimous = attempt === 'unanimous'
  return withDomain(
    'hp-p2p/vote/1',
    hashField(1, hexToBytes(network)),
    numberField(2, seq),
    numberField(3, isUnanimous ? 0 : attempt),
    numberField(4, isUnanimous ? VOTE_KINDS.prevote : VOTE_KINDS.precommit),
    hashField(5, hash)
  )
}
