import { abbreviate } from '../../base/util/format.ts'
import type { PeerRow } from './types.ts'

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

/** Returns a function that shortens and names the peers' keys in a text. A command in backticks keeps its keys. */
export function createLabeller(names: Names, peers: PeerRow[]): (text: string) => string {
  const all = { ...listClaims(peers, names), ...names }
  const keys = [...Object.keys(names), ...peers.flatMap(({ publicKey }) => publicKey ?? [])]
  return (text) =>
    text.replace(/`[^`]*`|\b[\da-f]{16}(?:[\da-f]{48}\b|\u2026)/g, (word) => {
      const key = keys.find((each) => each === word || abbreviate(each) === word)
      if (key === undefined) return word
      return all[key] === undefined ? abbreviate(key) : `${all[key]} (${abbreviate(key)})`
    })
}
