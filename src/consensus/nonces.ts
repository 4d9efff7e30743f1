/**
 * Replay protection for individually signed inputs, which HotPocket's clients send. An input is valid for at most
 * `LIMITS.forwardLedgers` ledgers, and its user's last nonce is remembered for as long. No ledger therefore includes a
 * signature a second time, or an input after a later one of the same user.
 */

import { LIMITS } from '../base/codec/limits.ts'
import type { Hash, Input, PublicKey } from '../base/model/index.ts'
import { isSigned } from '../base/model/inputs/index.ts'

/** A user's last signed input, and the ledger that took it. */
export interface LastNonce {
  nonce: bigint
  id: Hash
  seq: number
}

export type Nonces = ReadonlyMap<PublicKey, LastNonce>

/** The nonces that are remembered once ledger `seq` has closed. */
export interface NonceWindow {
  seq: number
  nonces: Nonces
}

export const NO_NONCES: Nonces = new Map()

/** Returns the nonces to remember after ledger `seq`, which holds `inputs`. */
export function advanceNonces(nonces: Nonces, seq: number, inputs: readonly Input[]): Nonces {
  const next = new Map<PublicKey, LastNonce>()
  for (const [user, last] of nonces) if (last.seq + LIMITS.forwardLedgers > seq + 1) next.set(user, last)
  for (const { user, id, signed } of inputs.filter(isSigned)) next.set(user, { nonce: signed.nonce, id, seq })
  return next.size === 0 ? NO_NONCES : next
}

/** True for a signed input that has expired, or whose nonce is used up. */
export function isStale({ seq, nonces }: NonceWindow, input: Input): boolean {
  if (!isSigned(input)) return false
  const { user, signed } = input
  return signed.maxSeq <= seq || signed.nonce <= (nonces.get(user)?.nonce ?? 0n)
}

/** True for a signed input that would still be valid when its nonce is forgotten. */
export function isPremature({ seq }: NonceWindow, input: Input): boolean {
  return isSigned(input) && input.signed.maxSeq > seq + LIMITS.forwardLedgers
}

/** Orders one user's inputs: the unsigned as they came, then the signed by nonce. The lowest id wins a shared nonce. */
export function orderByNonce<T extends Input>(inputs: T[]): T[] {
  if (!inputs.some(isSigned)) return inputs
  const sorted = inputs.filter(isSigned).sort((a, b) => Number(nonceOf(a) - nonceOf(b)) || (a.id < b.id ? -1 : 1))
  const distinct = sorted.filter((input, index) => nonceOf(input) !== nonceOf(sorted[index - 1]))
  return [...inputs.filter((input) => !isSigned(input)), ...distinct]
}

function nonceOf(input: Input<'signed'> | undefined): bigint {
  return input?.signed.nonce ?? 0n
}
