import type { PeerRow } from './types.js'

type Names = Record<string, string>

/**
 * The names that peers announce, by key. No peer may take a name that the operator has given to another, and
 * a stranger's name appears only beside its knock.
 */
export function listClaims(
  peers: readonly PeerRow[],
  given: Names,
  format = (name: string, _key: string) => name
): Names {
  const taken = new Set(Object.values(given).map((name) => name.toLowerCase()))
  const claims: Names = {}
  for (const { publicKey: key, claimedName: name, waitingSinceMs } of peers)
    if (key && name && waitingSinceMs === undefined && !taken.has(name.toLowerCase())) claims[key] = format(name, key)
  return claims
}
