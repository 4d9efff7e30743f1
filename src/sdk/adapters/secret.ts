/** Seeds that all nodes agree on and no user can foresee. protocols/adapters.md specifies them. */
import { createHmac } from 'node:crypto'
import type { Ledger } from '../contract.js'
import { ledgerSecrets } from '../node/ledger-secrets.js'

/**
 * Derives 32 bytes from the ledger's secret. They reveal neither the secret nor the seed of another label.
 *
 * Returns null in a read, whose bytes need not be agreed, and in a network before wire version 7, which has no secret.
 *
 * @param ledger the very object that the handler was given
 * @param label a request's number in its ledger, or a word for another use
 */
export function seedOf(ledger: Pick<Ledger, 'hash'>, label: string | number): Buffer | null {
  const secret = ledgerSecrets.get(ledger)
  return secret === undefined ? null : deriveSeed(secret, label)
}

export function deriveSeed(secret: string, label: string | number): Buffer {
  return createHmac('sha256', Buffer.from(secret, 'hex'))
    .update(`${typeof label} ${label}`)
    .digest()
}
