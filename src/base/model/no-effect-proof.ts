/**
 * A proof, signed by validators, that a batch of requests has had no effect and never will. With it, a client can
 * safely send its requests again. This file has the types and the signed bytes. protocols/outcomes.md has the argument.
 * Browsers load this file.
 */
import type { Hash, LedgerProof } from './index.ts'

const DOMAIN = 'hp-p2p/no-effect/1\0'
/** The id, the expiry and `recoveredAt`. */
export const CLAIM_BYTES = 48

/** The batch with this id and expiry had no effect and never will, in the chain that follows this recovery. */
export interface Claim {
  id: Hash
  expiryMs: number
  /** The ledger of the last recovery, or 0. */
  recoveredAt: number
}

export interface NoEffectProof extends Pick<LedgerProof, 'genesis' | 'milestones'> {
  /** In base64, one for each validator after the last milestone, and an empty text for each that did not sign. */
  signatures: string[]
}

/** No batch has this id. A claim with it says that the signer's clock has reached `expiryMs`. */
export const CLOCK_ID: Hash = '0'.repeat(64)

/** A quorum of validators has signed that their clocks have reached this time. */
export interface TimeProof {
  timeMs: number
  verdict: NoEffectProof
}

const bytesOf = (hex: string): number[] => (hex.match(/../g) ?? []).map((pair) => Number.parseInt(pair, 16))

export function encodeClaim({ id, expiryMs, recoveredAt }: Claim): Uint8Array {
  const bytes = new Uint8Array(CLAIM_BYTES)
  bytes.set(bytesOf(id))
  const view = new DataView(bytes.buffer)
  view.setBigUint64(32, BigInt(expiryMs))
  view.setBigUint64(40, BigInt(recoveredAt))
  return bytes
}

/** Returns null for bytes that are no claim. */
export function decodeClaim(bytes: Uint8Array): Claim | null {
  if (bytes.length !== CLAIM_BYTES) return null
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  const id = Array.from(bytes.subarray(0, 32), (byte) => byte.toString(16).padStart(2, '0')).join('')
  const expiryMs = Number(view.getBigUint64(32))
  const recoveredAt = Number(view.getBigUint64(40))
  return Number.isSafeInteger(expiryMs) && Number.isSafeInteger(recoveredAt) ? { id, expiryMs, recoveredAt } : null
}

/** The bytes that a validator signs. */
export function signedBytesOf(network: Hash, claim: Claim): Uint8Array {
  return Uint8Array.of(...new TextEncoder().encode(DOMAIN), ...bytesOf(network), ...encodeClaim(claim))
}
