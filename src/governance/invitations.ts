/**
 * The validator's side of `hp-p2p invite`, by which operators approve a new node before its key is known.
 *
 * An invitation is a one-time key pair. The new node gets the secret half, and a validator stores only the public half
 * and the expiry. The new node presents a claim, which is that key's signature over its own node key (join/claims.ts).
 * The first node to take an invitation becomes its holder for good. While the holder keeps reporting that it is ready
 * to vote, this validator's proposals approve adding it to the validators.
 * Until then, the holder's reports of progress keep the invitation from expiring.
 *
 * In a closed network an invitation also lets its node connect: as a visitor of the inviter until it has taken the
 * invitation, and then as the inviter's guest on all nodes. A visitor that a relay has introduced is a guest at once,
 * because the relay must admit it too. An invitation for an observer does only that.
 * "Becoming a validator" in protocols/join.md has the rules.
 */

import * as v from 'valibot'
import type { ConfigApproval, Hash, Ledger, PublicKey } from '../base/model/index.ts'
import type { AgreedChain, LedgerListener } from '../engine/api/engine.ts'
import { JOIN_SERVICES } from '../network/fetch/service-names.ts'
import { type Network, RequestError } from '../network/index.ts'
import { type MetaStore, readStored, writeStored } from '../storage/ledger/index.ts'
import type { ApprovalSource } from './approvals.ts'
import { CLAIM_BYTES, openClaim, renewExpiry } from './join/claims.ts'
import type { Guest, GuestLists } from './join/guest-lists.ts'
import type { InvitationRequest } from './types.ts'

const META = 'invitations'
export const INVITATIONS_MAX = 256
/** A holder counts as ready for this long after it has said so. */
const READY_MS = 3000
const CLAIM_RATE = { perSecond: 2, burst: 10 }
const CLOSED = 'is used up or revoked, or a validator was removed since its approval'

/** A closed invitation is spent, exposed or revoked. It is kept until it expires, so that nothing opens it again. */
const ENTRY = v.object({
  key: v.string(),
  expiresMs: v.number(),
  holder: v.nullable(v.string()),
  isClosed: v.boolean(),
  /** `ConfigDates.lastRemoval` at the time of the approval. Release 0.12 stored none. */
  lastRemoval: v.optional(v.number()),
  /** Only the validator that has made an invitation lets its holder into a closed network. */
  admits: v.optional(v.picklist(['validator', 'observer']))
})
type Entry = v.InferOutput<typeof ENTRY>

/** The component that lets the holders of invitations into a closed network: see guests.ts. */
interface Host {
  readonly lists: Pick<GuestLists, 'hasRoomFor'>
  announce(): Promise<void>
  setObserver(key: PublicKey, isGuest: boolean): Promise<unknown>
}

export interface InvitationsOptions {
  networkId: Hash
  ledgers: MetaStore
  chain: Pick<AgreedChain, 'isValidator'> & { dates: Pick<AgreedChain['dates'], 'removedAt' | 'lastRemoval'> }
  network: Pick<Network, 'handle'>
}

/** This validator does not consent to an invitation. The message is for its operator. */
export class InvitationRefused extends Error {}

/** The invitations that this operator has approved. Each is this validator's approval for one node, while that node is ready. */
export class Invitations implements LedgerListener, ApprovalSource {
  host: Host | null = null
  readonly networkId: Hash
  readonly #options: InvitationsOptions
  #entries: Entry[]
  /** Until when each holder counts as ready, by performance.now(). */
  readonly #readyUntil = new WeakMap<Entry, number>()
  /** The node that has last shown an unused invitation. A repeated `join` comes with a new key. */
  readonly #visitors = new WeakMap<Entry, { key: PublicKey; isIntroduced: boolean }>()

  private constructor(options: InvitationsOptions, entries: Entry[]) {
    this.networkId = options.networkId
    this.#options = options
    this.#entries = entries
  }

  /** Loads the invitations, and serves their holders. */
  static async open(options: InvitationsOptions): Promise<Invitations> {
    const invitations = new Invitations(options, (await readStored(options.ledgers, META, v.array(ENTRY))) ?? [])
    const limits = { maxRequestBytes: CLAIM_BYTES, rateLimit: CLAIM_RATE }
    await options.network.handle(JOIN_SERVICES.claim, 1, limits, (request, from) => invitations.#onClaim(request, from))
    return invitations
  }

  /** Stores an invitation unless it is known. Returns the node that has taken it, or null. */
  async approve({ key, expiresMs, admits }: InvitationRequest): Promise<PublicKey | null> {
    const known = this.#current().find((entry) => entry.key === key)
    if (known?.isClosed && !this.#isSpent(known))
      throw new InvitationRefused(`this invitation ${CLOSED}: \`hp-p2p invite\` makes a new one`)
    if (known !== undefined) return known.holder
    if (this.#entries.length >= INVITATIONS_MAX) {
      const closed = this.#entries.findIndex(({ isClosed }) => isClosed)
      if (closed < 0)
        throw new InvitationRefused(`${INVITATIONS_MAX} invitations are open: \`hp-p2p invite --revoke\` revokes them`)
      this.#entries.splice(closed, 1)
    }
    const { lastRemoval } = this.#options.chain.dates
    this.#entries.push({ key, expiresMs, holder: null, isClosed: false, lastRemoval, ...(admits && { admits }) })
    await this.#save()
    return null
  }

  /** Closes all open invitations, or those by which one node has entered, and returns their number. */
  async revoke(holder?: PublicKey): Promise<number> {
    const entries = this.#open().filter(
      (entry) => holder === undefined || (entry.holder ?? this.#visitors.get(entry)?.key) === holder
    )
    if (entries.length === 0) return 0
    for (const entry of entries) entry.isClosed = true
    await this.#save()
    await this.host?.announce()
    return entries.length
  }

  /** The nodes that wait to become validators by an invitation that this node has made or approved. */
  candidates(): PublicKey[] {
    return this.#open().flatMap(({ holder }) => holder ?? [])
  }

  /** The nodes that wait to become validators by an invitation that this node has made. */
  holders(): Guest[] {
    return this.#open().flatMap(({ holder, admits, expiresMs }) =>
      holder === null || admits === undefined ? [] : { key: holder, untilMs: expiresMs }
    )
  }

  /** The nodes that have shown an invitation to this node without taking it. Only this node admits them. */
  visitors(): Guest[] {
    return this.#listVisitors(false)
  }

  /** The nodes that have done so through a relay. All nodes admit them. */
  introduced(): Guest[] {
    return this.#listVisitors(true)
  }

  #listVisitors(isIntroduced: boolean): Guest[] {
    return this.#unused().flatMap((entry) => {
      const visitor = this.#visitors.get(entry)
      return visitor?.isIntroduced === isIntroduced ? { key: visitor.key, untilMs: entry.expiresMs } : []
    })
  }

  /** The public keys of the invitations with which a node can still enter. */
  unusedKeys(): PublicKey[] {
    return this.#unused().map(({ key }) => key)
  }

  #unused(): Entry[] {
    return this.#open().filter(({ holder, admits }) => holder === null && admits !== undefined)
  }

  /**
   * Checks the claim of a node that wants to enter a closed network, and makes it a visitor. Returns the reason for a
   * refusal, or null.
   */
  enter(request: Uint8Array, from: PublicKey, isIntroduced = false): string | null {
    try {
      const entry = this.#find(openClaim(request, this.networkId, from).key, from)
      if (entry.admits === undefined) return 'this validator has not made it for a closed network'
      this.#visitors.set(entry, { key: from, isIntroduced })
      return null
    } catch (error) {
      if (error instanceof RequestError) return error.message
      throw error
    }
  }

  async ledgerClosed({ config }: Pick<Ledger, 'config'>): Promise<void> {
    if (config !== null && this.#current().length > 0) await this.#save()
  }

  approvals(): ConfigApproval[] {
    return this.#open()
      .filter((entry) => performance.now() <= (this.#readyUntil.get(entry) ?? -1))
      .flatMap(({ holder }) => (holder === null ? [] : { kind: 'add-validator', key: holder }))
  }

  async #onClaim(request: Uint8Array, from: PublicKey): Promise<Uint8Array> {
    const { key, stage } = openClaim(request, this.networkId, from)
    // A claim that got no answer is repeated, or the whole attempt is, and an observer's invitation is closed by then.
    const isTaken = (each: Entry) => each.key === key && each.admits === 'observer' && each.holder === from
    if (stage !== 'ready' && this.#current().some(isTaken)) return new Uint8Array()
    const entry = this.#find(key, from)
    if (entry.admits === 'observer' && this.host?.lists.hasRoomFor(from) === false)
      throw new RequestError('refused', 'this validator can admit no more nodes')
    const { expiresMs } = entry
    if (stage === 'take') entry.expiresMs = renewExpiry(expiresMs)
    if (stage !== 'check' && (entry.holder === null || entry.expiresMs > expiresMs)) await this.#bind(entry, from)
    if (stage === 'ready') this.#readyUntil.set(entry, performance.now() + READY_MS)
    return new Uint8Array()
  }

  /** @throws RequestError unless the invitation is open to this node */
  #find(key: PublicKey, from: PublicKey): Entry {
    const entry = this.#current().find((each) => each.key === key)
    if (entry === undefined) throw new RequestError('refused', 'it has expired, or this validator has not approved it')
    if (entry.holder !== null && entry.holder !== from) throw new RequestError('refused', 'another node has used it')
    if (entry.isClosed) throw new RequestError('refused', `it ${CLOSED}`)
    return entry
  }

  async #bind(entry: Entry, holder: PublicKey): Promise<void> {
    const isObserver = entry.admits === 'observer'
    entry.holder = holder
    entry.isClosed = isObserver
    // The observer stops being a visitor here, so it must become a guest in the same tick or it would be disconnected.
    await Promise.all([this.#save(), isObserver && this.host?.setObserver(holder, true)])
    if (entry.admits === 'validator') await this.host?.announce()
  }

  /** An invitation is spent once its holder is, or has been, a validator. */
  #isSpent({ holder }: Entry): boolean {
    const { chain } = this.#options
    // A node that has skipped ledgers may never have seen the holder as a validator.
    return holder !== null && (chain.isValidator(holder) || chain.dates.removedAt(holder) > 0)
  }

  /** A removed validator may know the secret, and may already be the holder under another key. An observer's is not shared. */
  #isExposed({ admits, lastRemoval = 0 }: Entry): boolean {
    return admits !== 'observer' && this.#options.chain.dates.lastRemoval > lastRemoval
  }

  #open(): Entry[] {
    return this.#current().filter(({ isClosed }) => !isClosed)
  }

  /** Drops the expired invitations, closes those that the chain has ended, and returns all that are left. */
  #current(): Entry[] {
    this.#entries = this.#entries.filter(({ expiresMs }) => expiresMs > Date.now())
    for (const entry of this.#entries) entry.isClosed ||= this.#isSpent(entry) || this.#isExposed(entry)
    return this.#entries
  }

  #save(): Promise<void> {
    return writeStored(this.#options.ledgers, META, this.#entries)
  }
}
