/**
 * The warning for operators who run a web server through the http adapter in an open network. Its HTTP requests are
 * stored in ledgers, and any node that can connect may fetch those.
 */

export const CLOSING_ADVICE =
  'set "restrict": true in hp.cfg on all nodes, and restart them one at a time, which shuts out every observer that no validator has admitted with `hp-p2p peers admit` (SECURITY.md, "A closed network"); where HP_P2P_CFG_RESTRICT is set, it overrides hp.cfg'

/** Says what strangers can take from a web server whose network is open. Returns null for any other program. */
export function describeExposure(settings: readonly string[] | undefined, cause: string): string | null {
  if (settings?.includes('adapter=http') !== true) return null
  return `${cause}, so anybody who reaches a peer port can read the passwords and cookies that users send to the web server, and can compute its session ids`
}
