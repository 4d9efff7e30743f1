/**
 * Derives a ledger's secret: a seed for a program's random numbers that all nodes share and no user can compute. It is
 * a hash over the ledger's proposals, which their validators salt. protocols/ledger.md, "The secret", has the argument.
 */
import { type Signer, taggedHash } from '../crypto/index.ts'
import type { Hash, LedgerHeader } from '../model/index.ts'
import { PROPOSAL_LIMITS } from './proposal.ts'

const SALT_DOMAIN = 'hp-p2p/proposal-salt/1'
const SECRET_DOMAIN = 'hp-p2p/ledger-secret/1'

/** The salt of a validator's proposal for the ledger after `lcl`. It is derived, so it needs no source of randomness. */
export function saltOf(signer: Signer, lcl: Hash): Uint8Array {
  return signer.derive(SALT_DOMAIN, Buffer.from(lcl, 'hex')).subarray(0, PROPOSAL_LIMITS.saltBytes)
}

/** No user sees the hashes of salted proposals. Any other ledger has no secret, because users can know its proposals. */
export function ledgerSecretOf(header: Pick<LedgerHeader, 'proposals' | 'isSalted'>): Hash | undefined {
  return header.isSalted ? taggedHash(SECRET_DOMAIN, Buffer.from(header.proposals.join(''), 'hex')) : undefined
}
