/**
 * An approval is a validator's vote for a change of the config, such as adding a validator. It normally travels in that
 * validator's own proposal, so it would not count if the proposal always came late, or if a Byzantine validator kept it
 * out of the ledgers.
 *
 * Validators therefore also gossip their approvals as separately signed, short-lived lists, which any validator's
 * proposal may carry. This file signs this node's list and holds the lists of the others.
 */

import {
  CodecError,
  decodeApprovalList,
  encodeApprovalList,
  isSignatureValid,
  SIGNING_DOMAINS,
  type Signed,
  signPayload
} from '../../../base/codec/index.ts'
import type { Signer } from '../../../base/crypto/index.ts'
import type { ApprovalList, ConfigApproval, ConsensusConfig, Hash, PublicKey } from '../../../base/model/index.ts'
import { type ApprovalTip, chooseCarried, isCurrent } from '../../../consensus/approvals.ts'

/**
 * A list is valid for this many ledgers or this long, whichever ends later. Ledgers may be milliseconds or hours apart.
 */
const LIFE = { ledgers: 4, ms: 10_000 }
const RENEWAL_MS = 1000

interface Entry {
  list: ApprovalList
  signed: Signed
}

/** Holds the newest approval lists of each validator, and chooses those that this node's next proposal carries. */
export class ApprovalBook {
  readonly #networkId: Hash
  readonly #signer: Signer
  /** Each validator's newest list, and the one before, which proposals may still carry. */
  readonly #entries = new Map<PublicKey, [Entry, Entry?]>()
  #signedMs = Number.NEGATIVE_INFINITY

  constructor(networkId: Hash, signer: Signer) {
    this.#networkId = networkId
    this.#signer = signer
  }

  /**
   * Signs this validator's approvals for the ledgers after `tip`. Returns null if there are none, or if it signed a
   * list less than a second ago.
   */
  renew({ seq, timeMs, configHash }: ApprovalTip, approvals: ConfigApproval[]): Signed | null {
    if (approvals.length === 0 || performance.now() - this.#signedMs < RENEWAL_MS) return null
    this.#signedMs = performance.now()
    const list = { configHash, untilSeq: seq + LIFE.ledgers, untilMs: timeMs + LIFE.ms, approvals }
    return signPayload(SIGNING_DOMAINS.approvals, encodeApprovalList(this.#networkId, list), this.#signer)
  }

  /** Keeps a validator's list. Returns false if it is no newer than the one here. @throws CodecError */
  add(signed: Signed): boolean {
    const list = decodeApprovalList(signed)
    const [newest] = this.#entries.get(signed.key) ?? []
    if (newest !== undefined && list.untilSeq <= newest.list.untilSeq) return false
    this.check(signed)
    this.#entries.set(signed.key, [{ list, signed }, newest])
    return true
  }

  /** @throws CodecError when the list is malformed, of another network, or not signed by its key */
  check(signed: Signed): void {
    if (this.#entries.get(signed.key)?.some((entry) => entry !== undefined && isSame(entry.signed, signed))) return
    if (decodeApprovalList(signed).networkId !== this.#networkId) {
      throw new CodecError('out-of-range', 'approval list: of another network')
    }
    if (!isSignatureValid(SIGNING_DOMAINS.approvals, signed)) {
      throw new CodecError('malformed', 'approval list: the signature is not its validator’s')
    }
  }

  /** The lists that a proposal with the approvals `own` carries into the ledger after `tip`, ascending by key. */
  toCarry(tip: ApprovalTip, config: ConsensusConfig, own: ConfigApproval[]): Signed[] {
    const lists = [...this.#entries.values()].map(([{ list }]) => list).filter((list) => isCurrent(list, tip, config))
    const keys = chooseCarried(lists, own, config).map(({ validator }) => validator)
    return keys.sort().flatMap((key) => this.#entries.get(key)?.[0].signed ?? [])
  }

  keepOnly(validators: ReadonlySet<PublicKey>): void {
    for (const key of this.#entries.keys()) if (!validators.has(key)) this.#entries.delete(key)
  }
}

function isSame(a: Signed, b: Signed): boolean {
  return Buffer.compare(a.signature, b.signature) === 0 && Buffer.compare(a.payload, b.payload) === 0
}
