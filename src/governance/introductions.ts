/**
 * Lets an invited node into a closed network when it can reach its inviter only through a relay. The relay carries
 * nothing for a stranger, and only the inviter can judge an invitation, so the relay introduces the new node:
 *
 * 1. The new node shows its claim to the relay, and names the inviter.
 * 2. The relay asks the inviter for the public keys of its unused invitations.
 * 3. If one of them has signed the claim, the relay passes it on, and the inviter makes the new node its guest.
 *
 * An introduction admits nobody by itself: the relay goes by the inviter's guest list, as for every guest. No byte from
 * somebody without an invitation reaches the inviter, and no flood makes the relay exceed the inviter's rate limits,
 * for which it would be banned. "Through a relay" in protocols/join.md has the wire format.
 */

import { decodeCanonical, hashOf, hashToBytes, LIMITS } from '../base/codec/index.ts'
import * as pb from '../base/codec/pb/join.ts'
import type { Hash, PublicKey } from '../base/model/index.ts'
import { BoundedMap } from '../base/util/collections/index.ts'
import { Mutex } from '../base/util/mutex.ts'
import { pause } from '../base/util/pause.ts'
import { TokenBucket } from '../base/util/rates/token-bucket.ts'
import type { AgreedChain } from '../engine/api/engine.ts'
import { readRequest } from '../network/fetch/read-request.ts'
import { JOIN_SERVICES } from '../network/fetch/service-names.ts'
import { type Network, RequestError } from '../network/index.ts'
import { INVITATIONS_MAX, type Invitations } from './invitations.ts'
import { decodeIntroduction, encodeIntroduction, INTRODUCTION_BYTES, openClaim } from './join/claims.ts'

const KEYS_BYTES = 40 * INVITATIONS_MAX
/** Claims that arrive within this time share one request for the inviter's keys. */
const GATHER_MS = 250
const PASSED = { perSecond: 0.5, burst: 20 }
const SERVED = { maxRequestBytes: INTRODUCTION_BYTES, rateLimit: { perSecond: 5, burst: 50 } }
/** A silent inviter must not make waiting claims pile up. */
const WAITING_MAX = 1024
const NOTHING = new Uint8Array(0)

export interface IntroductionsOptions {
  network: Pick<Network, 'handle' | 'request'>
  chain: Pick<AgreedChain, 'isValidator'>
  networkId: Hash
  invitations: Pick<Invitations, 'unusedKeys'>
  /** Makes a node this validator's guest if its claim holds. Returns the reason for a refusal, or null. */
  enter(claim: Uint8Array, node: PublicKey): string | null
  signal: AbortSignal
}

/** What a relay keeps for each inviter. */
interface Inquiry {
  requests: Mutex
  /** The request that has not been sent yet. An earlier one could miss an invitation that was made just now. */
  next: Promise<PublicKey[]> | null
  waiting: number
  passed: TokenBucket
}

/** Both the relay's and the inviter's side. */
export class Introductions {
  readonly #options: IntroductionsOptions
  readonly #inquiries = new BoundedMap<PublicKey, Inquiry>(LIMITS.validators)

  constructor(options: IntroductionsOptions) {
    this.#options = options
  }

  /** Answers the relays of this node. */
  async serve(): Promise<void> {
    const { network, invitations, enter } = this.#options
    await network.handle(JOIN_SERVICES.invitations, 1, SERVED, async () =>
      pb.InvitationKeys.encode({ keys: invitations.unusedKeys().map((key) => hashToBytes(key)) })
    )
    await network.handle(JOIN_SERVICES.introduce, 1, SERVED, async (request) => {
      const { node, claim } = readRequest(() => decodeIntroduction(request))
      const refusal = enter(claim, node)
      if (refusal !== null) throw new RequestError('refused', refusal)
      return NOTHING
    })
  }

  /**
   * Passes a new node's claim on. Returns the inviter that has accepted it, or null.
   *
   * @throws CodecError or RequestError, for a malformed claim or a failed request
   */
  async passOn(request: Uint8Array, from: PublicKey): Promise<PublicKey | null> {
    const { network, chain, networkId, signal } = this.#options
    const { node: inviter, claim } = decodeIntroduction(request)
    if (!chain.isValidator(inviter)) return null
    const { key } = openClaim(claim, networkId, from)
    const inquiry = this.#inquiries.touch(inviter, () => ({
      requests: new Mutex(),
      next: null,
      waiting: 0,
      passed: new TokenBucket(PASSED.perSecond, PASSED.burst)
    }))
    if (++inquiry.waiting > WAITING_MAX) return null
    if (!(await this.#askForKeys(inviter, inquiry)).includes(key) || !inquiry.passed.take()) return null
    const introduction = encodeIntroduction(from, claim)
    await network.request(inviter, JOIN_SERVICES.introduce, introduction, { signal, maxResponseBytes: 1024 })
    return inviter
  }

  #askForKeys(inviter: PublicKey, inquiry: Inquiry): Promise<PublicKey[]> {
    if (inquiry.next !== null) return inquiry.next
    const { network, signal } = this.#options
    inquiry.next = inquiry.requests.run(async () => {
      await pause(GATHER_MS, signal)
      inquiry.next = null
      inquiry.waiting = 0
      const options = { signal, maxResponseBytes: KEYS_BYTES }
      const answer = await network.request(inviter, JOIN_SERVICES.invitations, NOTHING, options)
      const format = { maxBytes: KEYS_BYTES, name: 'invitations', limits: { keys: INVITATIONS_MAX } }
      return decodeCanonical(pb.InvitationKeys, answer, format).keys.map((key) => hashOf(key, 'invitations: key'))
    })
    return inquiry.next
  }
}
