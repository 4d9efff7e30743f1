/**
 * The state that dialer.ts keeps for each node that it tries to reach, and the explanation for a node without any known
 * address.
 */

import type { PublicKey } from '../../base/model/index.ts'
import type { FailedDial } from '../dial-outcome.ts'

/** A node to reach, by key, or by a configured address whose key we do not know yet. */
export class Target {
  /** The key, or the transport while the key is unknown. */
  readonly id: string
  readonly key: PublicKey | null
  failures = 0
  /** How often a due dial has waited for a connection that was under way. */
  yields = 0
  /**
   * No dial starts before this time, for example during a ban. All times here are by performance.now(), except `atMs`.
   */
  notBeforeMs = 0
  timer: NodeJS.Timeout | null = null
  dialling = false
  /** The addresses tried in the running attempt. A fixed `current` address is not aborted for a better one. */
  readonly tried = new Set<string>()
  /** Its addresses at which another node has been met since the peer was lost. */
  readonly taken = new Set<string>()
  current: { transport: string; turn: AbortController; isFixed: boolean } | null = null
  /** When the peer went out of reach. */
  lostMs = performance.now()
  /** When the period of quick retries began. */
  eagerMs = performance.now()
  /** When a newly reported address last reset the backoff. */
  newsMs = 0
  lastError: { text: string; atMs: number } | null = null
  /** The last failure of each address since the peer was connected, oldest first. */
  failedDials: FailedDial[] = []

  constructor(id: string, key: PublicKey | null) {
    this.id = id
    this.key = key
  }
}

export const NO_ADDRESS = 'no address of it is known'
/** How many failing addresses an error message names. */
const NAMED_MAX = 3

/** A configured address without a key may belong to the peer, so its failure is the likely cause. */
export function explainNoAddress(
  targets: Iterable<Target>,
  error: { text: string; atMs: number }
): { text: string; atMs: number } {
  const failing = [...targets].flatMap(({ key, id: transport, lastError }) =>
    key === null && lastError !== null ? [{ ...lastError, transport }] : []
  )
  if (failing.length === 0) return error
  const named = failing.slice(0, NAMED_MAX).map(({ transport, text }) => `${transport}: ${text}`)
  const more = failing.length > NAMED_MAX ? `; and ${failing.length - NAMED_MAX} more` : ''
  return {
    text: `${NO_ADDRESS}, and no node is reached at the configured ${named.join('; ')}${more}`,
    atMs: Math.max(...failing.map(({ atMs }) => atMs))
  }
}
