/**
 * Fills a validator's proposal from two sources: the inputs of its own users, and the forwards that observers have
 * sent. Both share the capacity of one ledger, so they alternate in being served first and neither starves.
 * `ProposalSource` calls it.
 *
 * A listener is a connected user without an input, whom a ledger lists so that the contract can send to that user.
 */

import { PROPOSAL_LIMITS } from '../../../base/codec/index.ts'
import type { ProposalUser } from '../../../base/model/index.ts'
import type { PendingInputs } from '../../mempool/pending-inputs.ts'
import type { Selection } from '../../mempool/types.ts'
import { contentBytesOf } from '../driver/forward-book.ts'
import type { ProposalContent } from '../driver/proposal-content.ts'
import { sizeOf } from './forward-selection.ts'
import type { ForwardInbox } from './inbox.ts'

/** What waits for a proposal, and how much of it fits. */
export interface Supply {
  pending: PendingInputs
  /** False while the pending inputs are forwarded instead. Defaults to true. */
  takesOwn?: boolean
  inbox: ForwardInbox
  /** The most inputs, if that is less than a proposal may have. */
  inputs?: number
  /** True if no ledger drew on the last proposal's inputs. The round-robin order then stays as it was. */
  isSameTurn?: boolean
  /** The connected users of this node. */
  users: ProposalUser[]
  /** The limit on a ledger's input bytes. */
  inputBytes: number
  /** How many users without an input this validator may list. */
  listeners: number
}

/** The places for listeners that a validator reserves for the users of observers. */
export function observerPlaces(listeners: number): number {
  return Math.floor(listeners / 2)
}

export class Composer {
  #ownFirst = false

  compose(seq: number, supply: Supply): ProposalContent {
    const { inbox, inputBytes, isSameTurn = false } = supply
    const room = { bytes: inputBytes, inputs: supply.inputs ?? PROPOSAL_LIMITS.inputs }
    if (!isSameTurn) this.#ownFirst = !this.#ownFirst
    if (this.#ownFirst) {
      const own = this.#selectOwn(supply, room.bytes, room.inputs)
      const left = { bytes: room.bytes - contentBytesOf(own.inputs), inputs: room.inputs - own.inputs.length }
      return { ...own, forwards: inbox.select(seq, left, isSameTurn) }
    }
    const forwards = inbox.select(seq, room, isSameTurn)
    const used = sizeOf(forwards)
    return { ...this.#selectOwn(supply, room.bytes - used.bytes, room.inputs - used.inputs), forwards }
  }

  #selectOwn({ pending, takesOwn = true, inbox, users, listeners }: Supply, bytes: number, inputs: number): Selection {
    // A ledger lists forwarded users last, so their places must be kept free.
    const own = listeners - Math.min(observerPlaces(listeners), inbox.users)
    return pending.select(bytes, users, takesOwn ? inputs : 0, PROPOSAL_LIMITS.users, own)
  }
}
