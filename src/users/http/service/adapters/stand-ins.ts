/**
 * Makes the pseudonym, or stand-in, that an adapted server sees in place of a caller's address
 * (src/adapters/http/callers.ts).
 *
 * Other operators read it in the ledgers, and the server may show it to anybody. There are so few IPv4 addresses that
 * whoever knows the function can try them all. It is therefore keyed with this node's secret key, and a caller has
 * another stand-in at each node.
 */

import { CALLER, encodeSignedStandIn } from '../../../../adapters/http/callers.ts'
import type { Header } from '../../../../adapters/http/message.ts'
import type { Signer } from '../../../../base/crypto/index.ts'

const DOMAIN = 'hp-p2p/stand-in-key/1'

/** The stand-in lies in 240.0.0.0/5. No host has such an address, and no server takes it for one of its own network. */
export function vouchFor(signer: Signer, address: string): Header {
  const [first = 0, ...rest] = signer.derive(DOMAIN, Buffer.from(address)).subarray(0, 4)
  const standIn = [240 + (first % 8), ...rest].join('.')
  const signature = Buffer.from(signer.sign(encodeSignedStandIn(standIn))).toString('base64url')
  return [CALLER, `${standIn} ${signer.publicKey} ${signature}`]
}
