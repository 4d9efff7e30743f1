/** Decides which of two nodes dials. A second connection would cost both a handshake, only to be closed. */
import type { PublicKey } from '../../consensus/types.js'
import type { AddressBook } from '../addresses/address-book.js'
import type { Context } from '../context.js'
import type { Target } from './dial-target.js'

export interface TurnParts extends Context {
  book: AddressBook
  sockets?: { readonly isHandshaking: boolean }
}

/**
 * Anybody can keep a handshake open, so a target waits this many turns at most in its whole life. A larger network gets
 * one turn for each validator, because its handshakes run side by side and all end late.
 */
const YIELDS_MAX = 5

/** The node with the lower key dials first. */
export function turnDelayMs({ self, limits }: TurnParts, peer: PublicKey): number {
  return self < peer ? 0 : limits.dialTurnDelayMs
}

/** The validators that this node knew before its start. They have backed off meanwhile, and will not dial soon. */
export function knownValidators({ self, members, book, options }: TurnParts): PublicKey[] {
  // The book lacks the validators that have always dialled first, so the ledgers tell that this node has run before.
  const isBack = options.node.describe().seq > 0
  return members.validators().filter((key) => key !== self && (isBack || book.has(key)))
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
