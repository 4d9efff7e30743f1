/**
 * Determines whose keys a verified proof depends on. A chain of validator sets is only as trustworthy as its smallest
 * group of signers, and former validators could forge one (a long-range attack). A full network id therefore names
 * recent validators as a checkpoint, and the proof must lead through them. See protocols/receipts.md.
 */

import type { PublicKey } from '../../base/model/index.ts'
import { type NamedValidators, prefixOf } from '../../base/model/network-id.ts'
import { ReceiptError } from './error.ts'

/** A ledger of a proof, and who has signed it. Nobody signs a recovery: the verifier has accepted its hash. */
export interface Step {
  seq: number
  signers: PublicKey[]
}

/**
 * Returns the fewest signers who could have made the proof by themselves.
 *
 * @param steps the milestones, and last the ledger that agrees on the answer
 * @throws ReceiptError unless the proof leads through the named validators
 */
export function findWeakestSigners(steps: Step[], named: NamedValidators | null): PublicKey[] {
  const relied = named === null ? steps.slice(Math.max(0, steps.findLastIndex(isRecovery))) : fromNamed(steps, named)
  const groups = relied.filter((step) => !isRecovery(step)).map(({ signers }) => signers)
  return [...(groups.sort((a, b) => a.length - b.length)[0] ?? [])]
}

/** @throws ReceiptError if a single key could have made the proof */
export function refuseLoneKey(weakestSigners: PublicKey[]): void {
  if (weakestSigners.length !== 1) return
  const remedy = 'use the full id that `hp-p2p status` shows now, or trust the node of a network with one validator'
  throw new ReceiptError('other_validators', `with this network id, one validator alone could forge it: ${remedy}`)
}

const isRecovery = ({ signers }: Step): boolean => signers.length === 0

/** Trust begins at the last step for which the named validators, or a later recovery, vouch. */
function fromNamed(steps: Step[], { since, needed, prefixes }: NamedValidators): Step[] {
  const known = new Set(prefixes)
  const namedAmong = ({ signers }: Step): PublicKey[] => {
    // A validator could make two keys that begin alike, and must count once.
    const byPrefix = new Map(signers.map((key) => [prefixOf(key), key]))
    return [...byPrefix].flatMap(([prefix, key]) => (known.has(prefix) ? [key] : []))
  }
  const last = steps.at(-1) as Step
  // An earlier milestone is real too, but may have put validators in force who were removed since.
  const start = steps.findLastIndex(
    (step) => (step === last || step.seq > since) && (isRecovery(step) || namedAmong(step).length >= needed)
  )
  const first = steps[start]
  if (first !== undefined) return [{ ...first, signers: namedAmong(first) }, ...steps.slice(start + 1)]
  const count = `${namedAmong(last).length} of the validators that the id names have signed it, but ${needed} are needed`
  const remedy =
    last.seq <= since
      ? `it claims to be from before their time, which began after ledger ${since}: only an id of that time can prove it`
      : 'it is forged, unless the operators have published a newer id'
  throw new ReceiptError('other_validators', `${count}; ${remedy}`)
}
