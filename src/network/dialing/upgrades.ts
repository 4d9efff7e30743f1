/**
 * Upgrades relayed connections to direct ones. While a peer is connected only through a relay, its direct addresses are
 * dialled with growing delays. After a success, peers/peers.ts makes the new connection the primary one, and
 * gossip/monitor.ts closes the relayed one.
 */

import type { PublicKey } from '../../base/model/index.ts'
import type { AddressBook } from '../addresses/address-book.ts'
import { withPeerId } from '../addresses/addresses.ts'
import type { Context } from '../context.ts'
import type { Endpoint } from '../endpoint.ts'
import type { Contacts } from '../peers/contacts.ts'
import type { Peer } from '../peers/link.ts'
import type { Peers } from '../peers/peers.ts'

export interface UpgradesParts extends Context {
  endpoint: Endpoint
  peers: Peers
  book: AddressBook
  contacts: Contacts
}

interface Attempt {
  dueMs: number
  failures: number
  running: boolean
}

const DELAYS_MS = [1000, 3000, 10_000, 30_000, 60_000, 120_000, 300_000]
/** Failing dials are slow, and missing validators need libp2p's dial slots more. */
const MAX_CONCURRENT = 6

/** Tries to get a direct connection to each peer that is connected through a relay. */
export class Upgrades {
  readonly #parts: UpgradesParts
  readonly #attempts = new Map<PublicKey, Attempt>()
  #running = 0

  constructor(parts: UpgradesParts) {
    this.#parts = parts
  }

  /** Starts the attempts that are due. Runs every second. */
  check(): void {
    const nowMs = performance.now()
    const relayed = new Map(
      this.#parts.peers
        .all()
        .filter(({ primary }) => primary.relayed)
        .map((peer) => [peer.publicKey, peer])
    )
    for (const key of this.#attempts.keys()) if (!relayed.has(key)) this.#attempts.delete(key)
    const due = [...relayed.values()]
      .map((peer) => ({
        peer,
        attempt: this.#attemptOf(peer, nowMs),
        isTrusted: this.#parts.members.isTrusted(peer.publicKey)
      }))
      .filter(({ attempt }) => !attempt.running && attempt.dueMs <= nowMs)
      .sort((a, b) => Number(b.isTrusted) - Number(a.isTrusted) || a.attempt.dueMs - b.attempt.dueMs)
    for (const { peer, attempt } of due) {
      if (this.#running >= MAX_CONCURRENT) return
      attempt.running = true
      this.#running++
      this.#parts.tasks.run(this.#try(peer, attempt).finally(() => this.#running--))
    }
  }

  /** Resets the peer's backoff, because new addresses of it are known. */
  retry(peer: PublicKey): void {
    const attempt = this.#attempts.get(peer)
    if (attempt === undefined) return
    attempt.failures = 0
    attempt.dueMs = Math.min(attempt.dueMs, performance.now() + this.#turnDelayMs(peer))
  }

  #attemptOf({ publicKey }: Peer, nowMs: number): Attempt {
    const known = this.#attempts.get(publicKey)
    if (known !== undefined) return known
    const attempt = { dueMs: nowMs + this.#turnDelayMs(publicKey), failures: 0, running: false }
    this.#attempts.set(publicKey, attempt)
    return attempt
  }

  /** The node with the lower key dials first, which avoids duplicate connections. */
  #turnDelayMs(peer: PublicKey): number {
    return this.#parts.self < peer ? 0 : (DELAYS_MS[0] as number)
  }

  async #try(peer: Peer, attempt: Attempt): Promise<void> {
    const { log, endpoint, contacts, book, tasks } = this.#parts
    for (const transport of contacts.directOf(peer)) {
      if (!peer.primary.relayed || tasks.signal.aborted) break
      try {
        const connection = await endpoint.dial(withPeerId(transport, peer.publicKey), tasks.signal, { force: true })
        if ((await this.#parts.peers.admit(connection)) !== peer.publicKey) continue
        book.worked(peer.publicKey, transport)
        log.info({ peer: peer.publicKey, address: transport }, 'a peer is connected directly now, no longer by a relay')
        break
      } catch (error) {
        book.failed(peer.publicKey, transport)
        log.debug({ err: error, peer: peer.publicKey, address: transport }, 'no direct connection yet')
      }
    }
    const delayMs = DELAYS_MS[Math.min(attempt.failures, DELAYS_MS.length - 1)] as number
    attempt.failures++
    attempt.dueMs = performance.now() + delayMs * (0.75 + Math.random() / 2)
    attempt.running = false
  }
}
