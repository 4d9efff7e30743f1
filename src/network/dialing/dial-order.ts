/**
 * Chooses which of a peer's addresses the dialer tries next. Addresses with fewer failures come first, and then those
 * that have worked before. Any peer can report false addresses for a validator, so confirmed addresses get regular
 * turns between the unconfirmed ones.
 */

import type { PublicKey } from '../../base/model/index.ts'
import type { AddressBook } from '../addresses/address-book.ts'
import { relayOf } from '../addresses/addresses.ts'
import { toPeerId } from '../addresses/peer-id.ts'
import type { Context } from '../context.ts'
import type { Peers } from '../peers/peers.ts'

export interface DialOrderParts extends Context {
  peers: Peers
  book: AddressBook
}

/** The rank of addresses through a relay that is connected. */
const CONNECTED_RELAY = 1

/** After this many unconfirmed addresses in a row, a confirmed address is dialled. */
export const MAX_UNCONFIRMED_IN_A_ROW = 2

export interface Candidate {
  transport: string
  /** The address has worked before, or the operator configured it. */
  isConfirmed: boolean
}

/** Orders the addresses of a peer, best first. */
export class DialOrder {
  readonly #parts: DialOrderParts

  constructor(parts: DialOrderParts) {
    this.#parts = parts
  }

  /**
   * Returns the next address to dial, or undefined when all were tried.
   * Confirmed addresses are retried in between, so that a stream of newly reported addresses cannot starve them.
   *
   * @param tried the addresses tried so far, in order
   * @param unconfirmed how many in a row were unconfirmed
   */
  next(peer: PublicKey, tried: ReadonlySet<string>, unconfirmed: number): Candidate | undefined {
    const candidates = this.of(peer)
    const best = candidates.find(({ transport }) => !tried.has(transport))
    if (best === undefined || unconfirmed < MAX_UNCONFIRMED_IN_A_ROW) return best
    const order = [...tried]
    const confirmed = candidates.filter(({ isConfirmed }) => isConfirmed)
    return confirmed.sort((a, b) => order.indexOf(a.transport) - order.indexOf(b.transport))[0] ?? best
  }

  of(peer: PublicKey): Candidate[] {
    const configured = this.#parts.members.configuredAddresses(peer)
    const known = this.#parts.book.known(peer)
    const transports = known.map(({ transport }) => transport)
    const others = configured.filter((transport) => !transports.includes(transport))
    // A reported address must not abort the dial of an equally good address that the operator chose.
    const isConfigured = ({ transport }: { transport: string }): number => Number(configured.includes(transport))
    const own = toPeerId(this.#parts.self).toString()
    return (
      [...known, ...others.map((transport) => ({ transport, workedMs: 0, failures: 0 }))]
        .filter(({ transport }) => relayOf(transport) !== own)
        .map((address) => ({ ...address, rank: this.#rank(address) }))
        // A connected relay fails fast, so its earlier failures do not matter.
        .map((address) => (address.rank === CONNECTED_RELAY ? { ...address, failures: 0 } : address))
        .sort((a, b) => a.failures - b.failures || a.rank - b.rank || isConfigured(b) - isConfigured(a))
        .map(({ transport, workedMs }) => ({ transport, isConfirmed: workedMs > 0 || configured.includes(transport) }))
    )
  }

  usesConnectedRelay(transport: string): boolean {
    return this.#rank({ transport, workedMs: 0 }) === CONNECTED_RELAY
  }

  /**
   * Breaks ties between addresses with equal failures; lower comes first. A connected relay precedes untested direct
   * addresses, which take long to fail behind a NAT. upgrades.ts tries the direct addresses afterwards.
   */
  #rank({ transport, workedMs }: { transport: string; workedMs: number }): number {
    const relay = relayOf(transport)
    if (relay === null) return workedMs > 0 ? 0 : 2
    if (transport.endsWith('/webrtc')) return 4
    return this.#parts.peers.isRelayAt(relay) ? CONNECTED_RELAY : 3
  }
}
