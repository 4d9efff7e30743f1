/**
 * Names the cause of a failed dial. libp2p wraps the errors of sockets and relays in new ones, and keeps only their
 * messages, so the cause is read from the text.
 */

import { splitFailure } from '../base/net/proxy-tunnel.ts'

const CAUSES = [
  ['self', /can not dial self|tried to dial self/i],
  ['wrong-node', /UnexpectedPeerError|peer id|Payload identity key/i],
  ['no-reservation', /NO_RESERVATION/],
  ['relay-refused', /via relay with status|could not negotiate \/libp2p\/circuit/],
  ['unknown-name', /ENOTFOUND|EAI_|ENODATA|ESERVFAIL/],
  // A name with several addresses fails in several ways. The one that got furthest counts.
  ['port-closed', /ECONNREFUSED/],
  ['no-answer', /ETIMEDOUT|EHOSTUNREACH|no answer|timed? ?out|Could not connect to/i],
  ['no-route', /ENETUNREACH|EADDRNOTAVAIL|EAFNOSUPPORT/],
  ['certificate', /certificate/i],
  ['not-a-node', /Unexpected server response|Parse Error|EPROTO/]
] as const

/** `proxy-failed`: there is no direct path, and none through the proxy. `broken-off`: any other failure before hello was complete. */
export type DialOutcome = (typeof CAUSES)[number][0] | 'proxy-failed' | 'broken-off'

/** The last failed dial of one address. */
export interface FailedDial {
  /** A multiaddr without the node's own /p2p part. */
  address: string
  outcome: DialOutcome
  /** ms since the epoch. */
  atMs: number
}

export function classifyDialError(message: string): DialOutcome {
  const [direct = '', byProxy] = splitFailure(message)
  const cause = CAUSES.find(([, pattern]) => pattern.test(direct))?.[0] ?? 'broken-off'
  // A closed port is the answer of the peer's own machine.
  return byProxy === undefined || cause === 'port-closed' ? cause : 'proxy-failed'
}
