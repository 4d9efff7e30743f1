/** Seeds that all nodes agree on and no user can foresee. protocols/agreed-world.md specifies them. */
import { createHmac } from 'node:crypto'

/** Derives 32 bytes from a ledger's secret. They reveal neither the secret nor the seed of another label. */
export function deriveSeed(secret: string, label: string | number): Buffer {
  return createHmac('sha256', Buffer.from(secret, 'hex'))
    .update(`${typeof label} ${label}`)
    .digest()
}
