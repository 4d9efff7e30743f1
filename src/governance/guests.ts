/**
 * Distributes the guest lists of a closed network. A closed node (`restrict` in hp.cfg) accepts connections only from
 * validators, from the observers in its hp.cfg, and from guests. A guest is a node that some validator, its host,
 * vouches for. Guests are not part of consensus, so each closed node asks its peers for their lists.
 *
 * This file has both sides of the protocols `guests` (fetch a peer's list) and `guests-changed` (make a peer fetch ours
 * again), and answers the network's question whether a key may connect. join/guest-lists.ts stores and merges the
 * lists. "Guests" in protocols/join.md has the rules.
 */

import type { Logger } from 'pino'
import { checkInteger, decodeCanonical, hashOf, hashToBytes } from '../base/codec/index.ts'
import * as pb from '../base/codec/pb/join.ts'
import type { Ledger, PublicKey } from '../base/model/index.ts'
import { Mutex } from '../base/util/mutex.ts'
import { pause } from '../base/util/pause.ts'
import type { AgreedChain, LedgerListener } from '../engine/api/engine.ts'
import { JOIN_SERVICES } from '../network/fetch/service-names.ts'
import { HELD, type Network, RequestError } from '../network/index.ts'
import { Introductions } from './introductions.ts'
import type { Invitations } from './invitations.ts'
import { EXPIRED_MS, GUESTS_MAX, type GuestList, type GuestLists, ONLY_ADDS } from './join/guest-lists.ts'
import type { HeldGuests } from './join/held-guests.ts'

const ANSWER_BYTES = 64 * GUESTS_MAX
const LIMITS = { maxRequestBytes: 16, maxResponseBytes: ANSWER_BYTES, rateLimit: { perSecond: 5, burst: 50 } }
const TICK_MS = 1000
/** Each list is fetched again after this time, in case the notification of a change was lost. */
const REFRESH_MS = 60_000
/** A new guest dials the other nodes immediately, so its host waits up to this long for them to fetch the list. */
const SPREAD_MS = 2000
const NOTHING = new Uint8Array(0)

type Answer = GuestList & { isClosed: boolean }

export function encodeGuestList({ guests, ...rest }: Answer): Uint8Array {
  return pb.GuestList.encode({
    ...rest,
    guests: guests.map(({ key, untilMs }) => ({ key: hashToBytes(key), untilMs }))
  })
}

/** @throws CodecError */
export function decodeGuestList(bytes: Uint8Array): Answer {
  const format = { maxBytes: ANSWER_BYTES, name: 'guest list', limits: { guests: GUESTS_MAX } }
  const { guests, seq, since, isClosed } = decodeCanonical(pb.GuestList, bytes, format)
  const whole = (value: number) => checkInteger(value, 0, Number.MAX_SAFE_INTEGER, 'guest list: a number')
  return {
    guests: guests.map(({ key, untilMs }) => ({ key: hashOf(key, 'guest list: key'), untilMs: whole(untilMs) })),
    seq: whole(seq),
    since: whole(since),
    isClosed
  }
}

/** Fetches a peer's list. @throws RequestError or CodecError */
export async function askForGuests(
  network: Pick<Network, 'request'>,
  peer: PublicKey,
  signal: AbortSignal
): Promise<Answer> {
  const options = { signal, maxResponseBytes: ANSWER_BYTES }
  return decodeGuestList(await network.request(peer, JOIN_SERVICES.guests, NOTHING, options))
}

export interface GuestsOptions {
  lists: GuestLists
  held: Pick<HeldGuests, 'hosted' | 'dropped' | 'noteDropped' | 'releaseOthers'>
  chain: Pick<AgreedChain, 'isValidator'>
  /** This node has `restrict`. An open node only hands out its own list. */
  isClosed: boolean
  /** Is called when a peer asks for this node's list, as closed nodes do. `askBack` fetches that peer's. */
  onAsked?: (peer: PublicKey, askBack: () => Promise<Answer>) => void
  signal: AbortSignal
  log: Logger
}

type GuestNetwork = Pick<Network, 'handle' | 'request' | 'on' | 'connected' | 'reviewGuests'>

export class Guests implements LedgerListener {
  readonly lists: GuestLists
  /** The restored peers that hold this node, and so give it no data. Only a closed node keeps asking, and knows them. */
  readonly holders = new Set<PublicKey>()
  readonly #options: GuestsOptions
  /** When each peer last asked for this node's list on its present connection, by performance.now(). */
  readonly #askers = new Map<PublicKey, number>()
  /** When each peer is asked next, by performance.now(). */
  readonly #dueMs = new Map<PublicKey, number>()
  readonly #asking = new Map<PublicKey, Mutex>()
  readonly #openPeers = new Set<PublicKey>()
  #admitted: Set<PublicKey>
  /** The keys that the peers may have got from this node's list. */
  #listed: PublicKey[] = []
  /** Visitors are announced by the timer. One that keeps changing its key would otherwise make this node flood its peers. */
  #isAnnouncementDue = false
  #peers: { network: GuestNetwork; invitations: Invitations; introductions: Introductions } | null = null

  constructor(options: GuestsOptions) {
    this.#options = options
    this.lists = options.lists
    this.#admitted = options.lists.admitted()
  }

  /** Attaches the network. It is built after this object, because it asks this object which peers to accept. */
  async connect(network: GuestNetwork, invitations: Invitations): Promise<void> {
    const { chain, isClosed, signal } = this.#options
    const { networkId } = invitations
    const enter = (claim: Uint8Array, node: PublicKey) => this.enter(claim, node, true)
    const introductions = new Introductions({ network, chain, networkId, invitations, enter, signal })
    this.#peers = { network, invitations, introductions }
    this.lists.invited = () => [...invitations.holders(), ...invitations.introduced()]
    invitations.host = this
    this.#listed = this.lists.own.guests.map(({ key }) => key)
    this.#admitted = this.lists.admitted()
    network.on('peer:disconnect', ({ publicKey }) => {
      for (const known of [this.#askers, this.#dueMs, this.#openPeers, this.holders]) known.delete(publicKey)
    })
    await network.handle(JOIN_SERVICES.guests, 1, LIMITS, async (_, from) => {
      this.#askers.set(from, performance.now())
      this.#options.onAsked?.(from, () => askForGuests(network, from, signal))
      return encodeGuestList({ ...(await this.#describeOwn()), isClosed })
    })
    await introductions.serve()
    if (!isClosed) return
    await network.handle(JOIN_SERVICES.guestsChanged, 1, LIMITS, async (_, from) => {
      await this.#ask(network, from)
      return NOTHING
    })
    network.on('peer:ready', ({ publicKey }) => {
      // A restarted peer can replace its connection without a disconnect, and no longer knows whom to notify.
      this.#dueMs.delete(publicKey)
      this.#askDue(network)
    })
    const timer = setInterval(() => {
      if (this.#isAnnouncementDue) void this.announce()
      else this.review()
      this.#askDue(network)
    }, TICK_MS)
    signal.addEventListener('abort', () => clearInterval(timer))
  }

  /** The peers know better than a backup which of the held guests are still welcome, and one may be their relay. */
  async #describeOwn(): Promise<GuestList> {
    const { held, chain } = this.#options
    await this.#noteDropped()
    const { own } = this.lists
    const expired = held.dropped
      .filter((key) => !chain.isValidator(key) && !own.guests.some((guest) => guest.key === key))
      .map((key) => ({ key, untilMs: EXPIRED_MS }))
    const since = held.hosted.length === 0 ? own.since : ONLY_ADDS
    return { ...own, guests: [...own.guests, ...expired].slice(0, GUESTS_MAX), since }
  }

  /** The nodes that the operator of a restored validator, this one or another, has shut out since the restore. */
  get expelled(): PublicKey[] {
    const { isClosed, held } = this.#options
    return isClosed ? [...held.dropped, ...this.lists.dropped()] : []
  }

  async #noteDropped(): Promise<void> {
    const before = this.#listed
    this.#listed = this.lists.own.guests.map(({ key }) => key)
    await this.#options.held.noteDropped(before.filter((key) => !this.#listed.includes(key)))
  }

  /** The connected peers that admit strangers. Only a closed node knows them. */
  get openPeers(): PublicKey[] {
    return [...this.#openPeers].sort()
  }

  /** The connected validators that admit no strangers. Only a closed node keeps asking for the list, so an open one knows them. */
  get closedValidators(): PublicKey[] {
    const sinceMs = performance.now() - 2 * REFRESH_MS
    return [...this.#askers].flatMap(([peer, askedMs]) =>
      askedMs > sinceMs && this.#options.chain.isValidator(peer) ? [peer] : []
    )
  }

  /**
   * Returns whether the peer may connect. Validators count too, because a guest that becomes a validator leaves the
   * lists before the network layer learns of its new role.
   */
  has(peer: PublicKey): boolean {
    return this.#admitted.has(peer) || this.#options.chain.isValidator(peer)
  }

  /** Lets the holder of an unused invitation fetch what it needs to join. Returns the reason of a refusal, or null. */
  enter(claim: Uint8Array, from: PublicKey, isIntroduced = false): string | null {
    if (this.#peers === null) return 'the node is starting'
    const { invitations } = this.#peers
    const before = JSON.stringify(invitations.introduced())
    const refusal = invitations.enter(claim, from, isIntroduced)
    if (refusal !== null) return refusal
    this.#options.log.info(
      { peer: from },
      `node ${from} has shown an invitation, and may fetch the program and ledgers`
    )
    if (JSON.stringify(invitations.introduced()) !== before) this.#isAnnouncementDue = true
    this.review()
    return null
  }

  /** Passes a new node's claim on to an inviter behind this relay. A stranger learns nothing of the outcome. */
  async introduce(request: Uint8Array, from: PublicKey): Promise<void> {
    if (this.#peers === null) return
    const { network, introductions } = this.#peers
    try {
      const inviter = await introductions.passOn(request, from)
      if (inviter !== null && this.#options.isClosed) await this.#ask(network, inviter)
    } catch (error) {
      this.#options.log.debug({ err: error, peer: from }, 'a node was not introduced to its inviter')
    }
  }

  /** Adds or removes a permanent guest of this node, and notifies the peers. Returns false if nothing changes. */
  async setObserver(key: PublicKey, isGuest: boolean): Promise<boolean> {
    const isChanged = await this.lists.setObserver(key, isGuest)
    if (isChanged) await this.announce()
    return isChanged
  }

  /** The same for nodes that the operator approves as validators. */
  async setCandidates(keys: readonly PublicKey[], areGuests: boolean): Promise<boolean> {
    const isChanged = await this.lists.setCandidates(keys, areGuests)
    if (isChanged) await this.announce()
    return isChanged
  }

  /** Notifies the peers that this node's list has changed. */
  async announce(): Promise<void> {
    const { signal, log } = this.#options
    this.#isAnnouncementDue = false
    this.review()
    await this.#noteDropped()
    const told = [...this.#askers.keys()].map((peer) =>
      this.#peers?.network
        .request(peer, JOIN_SERVICES.guestsChanged, NOTHING, { signal, maxResponseBytes: 1024 })
        .catch((error: unknown) => log.debug({ err: error, peer }, 'a peer has not heard of the changed guests'))
    )
    if (told.length > 0) await Promise.race([Promise.all(told), pause(SPREAD_MS, signal)])
  }

  async ledgerClosed(ledger: Pick<Ledger, 'config'>): Promise<void> {
    await this.lists.ledgerClosed(ledger)
    if (ledger.config === null) return
    // A new validator's list did not count so far.
    this.#dueMs.clear()
    this.review()
  }

  /** Recomputes who is admitted, and disconnects everybody else. It also runs on a timer, because entries expire. */
  review(): void {
    if (!this.#options.isClosed || this.#peers === null) return
    const before = this.#admitted
    const visitors = this.#peers.invitations.visitors().map(({ key }) => key)
    this.#admitted = new Set([...this.lists.admitted(), ...visitors])
    this.#peers.network.reviewGuests([...this.#admitted].filter((key) => !before.has(key)))
  }

  #askDue(network: GuestNetwork): void {
    for (const peer of network.connected()) {
      if (this.#asking.has(peer) || performance.now() < (this.#dueMs.get(peer) ?? 0)) continue
      void this.#ask(network, peer)
    }
  }

  /** Fetches a peer's list. Requests to one peer are serialised, so that an older list never replaces a newer one. */
  #ask(network: GuestNetwork, peer: PublicKey): Promise<void> {
    const { signal, log } = this.#options
    const ask = async (): Promise<void> => {
      this.#dueMs.set(peer, performance.now() + TICK_MS)
      const answer = await askForGuests(network, peer, signal)
      this.holders.delete(peer)
      if (answer.isClosed) this.#openPeers.delete(peer)
      else this.#openPeers.add(peer)
      if (await this.lists.take(peer, answer)) this.#dueMs.set(peer, performance.now() + REFRESH_MS)
      if (this.lists.isComplete) await this.#options.held.releaseOthers()
      this.review()
    }
    return this.#asking
      .getOrInsertComputed(peer, () => new Mutex())
      .run(ask)
      .catch((error: unknown) => {
        if (error instanceof RequestError && error.message === HELD) this.holders.add(peer)
        log.debug({ err: error, peer }, 'a peer has not named its guests')
      })
      .finally(() => {
        if (this.#asking.get(peer)?.isIdle) this.#asking.delete(peer)
      })
  }
}
