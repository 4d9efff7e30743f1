/** What nodes know of a ledger and users do not. protocols/ledger.md has the argument. */
import { taggedHash } from '../crypto/index.js'
import type { Hash, LedgerHeader } from '../model/index.js'

const SECRET_DOMAIN = 'hp-p2p/ledger-secret/1'

/** The proposals are salted from wire version 7 on, and no user sees their hashes. */
export function ledgerSecretOf({ proposals }: Pick<LedgerHeader, 'proposals'>): Hash {
  return taggedHash(SECRET_DOMAIN, Buffer.from(proposals.join(''), 'hex'))
}
