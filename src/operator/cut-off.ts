/**
 * Decides whether this node is cut off, so that the network may have ledgers of which it knows nothing. Such a node
 * goes on handing out data, and marks it. See protocols/users.md, "A node that is cut off".
 *
 * The age of the last ledger alone proves nothing, because an idle network closes one only every round. Nor does a
 * count of connections, because an observer may get all its ledgers through a single validator.
 */

import type { CutOff } from '../users/reads.js'
import { type NodeView, quorumNeeded } from './node-view.js'
import { findStandstill } from './standstill.js'

/** For this long, a ledger that has closed here outweighs lost connections. */
const JUST_CLOSED_MS = 2000
/** A node that fetches ledgers has missed some time only if its last one is older than a round and this margin. */
const MARGIN_MS = 10_000
/** Each read asks, so a verdict is kept for this long. */
const KEPT_MS = 100

/** What a node knows about its contact with the network. */
export interface Contact {
  isForked: boolean
  isFetching: boolean
  isStandstill: boolean
  /** The connected validators, with this node if it is one. */
  present: number
  needed: number
  /** `present` when the last ledger closed here, and the time since. Null if none has closed since the start. */
  lastClose: { present: number; agoMs: number } | null
  ledgerAgeMs: number
  roundtimeMs: number
}

/** Returns why the node counts as cut off, or null. */
export function explainCutOff(contact: Contact): string | null {
  const { present, needed, lastClose } = contact
  if (contact.isForked) return 'this node is on a branch that its network has abandoned'
  if (contact.isFetching && contact.ledgerAgeMs > contact.roundtimeMs + MARGIN_MS)
    return 'this node is still fetching the ledgers that it has missed'
  const getsLedgers = lastClose !== null && (lastClose.agoMs < JUST_CLOSED_MS || present >= lastClose.present)
  if (present < needed && (!getsLedgers || contact.isStandstill))
    return `this node is in touch with ${present} of the ${needed} validators that a ledger needs`
  return contact.isStandstill ? 'no ledger closes at this node' : null
}

type View = Parameters<typeof findStandstill>[0] & Pick<NodeView, 'forks'>

export class CutOffWatch {
  readonly #node: View
  #presentAtClose: number | null = null
  #kept: { verdict: CutOff | null; untilMs: number } | null = null

  constructor(node: View) {
    this.#node = node
  }

  /** Returns null while the node follows its network. */
  readonly find = (): CutOff | null => {
    const nowMs = performance.now()
    if (this.#kept === null || nowMs >= this.#kept.untilMs)
      this.#kept = { verdict: this.#judge(), untilMs: nowMs + KEPT_MS }
    return this.#kept.verdict
  }

  ledgerClosed(): void {
    this.#presentAtClose = this.#present
    this.#kept = null
  }

  get #present(): number {
    const { peers, chain, publicKey } = this.#node
    return peers.validators().length + Number(chain.agreed.unl.includes(publicKey))
  }

  #judge(): CutOff | null {
    const { chain, catchUp, closes, driver, forks } = this.#node
    const { seq, timeMs } = driver.tip
    // The genesis has no time, and a ledger's time may be ahead of this machine's clock.
    const ageMs = Math.round(Math.max(closes.silenceMs, seq === 0 ? 0 : Date.now() - timeMs))
    const reason = explainCutOff({
      isForked: forks.isAbandoned,
      isFetching: catchUp.active,
      isStandstill: findStandstill(this.#node) !== null,
      present: this.#present,
      needed: quorumNeeded(this.#node),
      lastClose: this.#presentAtClose === null ? null : { present: this.#presentAtClose, agoMs: closes.silenceMs },
      ledgerAgeMs: ageMs,
      roundtimeMs: chain.agreed.roundtimeMs
    })
    return reason === null ? null : { seq, ageMs, reason }
  }
}
