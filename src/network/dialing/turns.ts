/**
 * Avoids simultaneous dials between two nodes, since the second connection would cost both a handshake only to be
 * closed. The node with the lower key dials immediately, and the other waits one "turn" (`dialTurnDelayMs`).
 *
 * A starting validator waits longer in a large network, because the others may be starting too and have many dials to
 * make. If it is instead rejoining a running network, they may have backed off. So it dials a few validators ("scouts")
 * immediately, and stops waiting as soon as one turns out to be ahead of it.
 */

import type { PublicKey } from '../../base/model/index.ts'
import type { AddressBook } from '../addresses/address-book.ts'
import type { Context } from '../context.ts'
import type { Target } from './dial-target.ts'

export interface TurnParts extends Context {
  book: AddressBook
  sockets?: { readonly isHandshaking: boolean }
}

/**
 * Anybody can keep a handshake open, so a target waits this many turns at most in its whole life. A larger network gets
 * one turn for each validator, because its handshakes run concurrently and all finish late.
 */
const YIELDS_MAX = 5

/** A starting node needs about one turn to dial this many validators. */
const DIALS_PER_TURN = 4
/** A restarted node dials this many validators out of turn, to learn whether the network is running. */
const SCOUTS = 3

/** The node with the lower key dials first. */
export class Turns {
  readonly #parts: TurnParts
  /** Validators that start together have many dials to make, so their first turn lasts until this time. */
  #firstEndMs = 0

  constructor(parts: TurnParts) {
    this.#parts = parts
  }

  /** Returns the validators to dial immediately. They may have backed off while this node was away. */
  start(): PublicKey[] {
    const { self, limits, members, book, options } = this.#parts
    const validators = members.validators()
    if (members.isValidator(self))
      this.#firstEndMs = performance.now() + (limits.dialTurnDelayMs * validators.length) / DIALS_PER_TURN
    // The address book may lack validators that always dialled first, so stored ledgers also count as a sign of an
    // earlier run.
    const isBack = options.node.describe().seq > 0
    const known = validators.filter((key) => key < self && (isBack || book.has(key)))
    // The nearest keys differ from node to node, so no validator gets the scouts of all.
    return members.isValidator(self) ? known.sort().slice(-SCOUTS) : known
  }

  delayMs(peer: PublicKey): number {
    const { self, limits, members } = this.#parts
    if (self < peer) return 0
    return Math.max(limits.dialTurnDelayMs, members.isValidator(peer) ? this.#firstEndMs - performance.now() : 0)
  }

  /** Ends the first turn if a peer's ledger shows that the network has run without this node. Returns true if it does. */
  endFirstAt(peerSeq: number): boolean {
    // The nodes of a stopped network can differ by one ledger.
    if (performance.now() >= this.#firstEndMs || peerSeq <= this.#parts.options.node.describe().seq + 1) return false
    this.#firstEndMs = 0
    return true
  }
}

/** Whether a due dial should wait another turn, because a connection to the same node may be under way. */
export function shouldYield(
  parts: TurnParts,
  targets: Iterable<Target>,
  { id, key, yields, failures }: Target
): boolean {
  if (yields >= Math.max(YIELDS_MAX, parts.members.validators().length)) return false
  if (key === null) return [...targets].some(({ current }) => current?.transport === id)
  return parts.sockets?.isHandshaking === true && (key < parts.self || failures > 0)
}
