/**
 * The receiving side of forwarding: a validator's queue of the forwards (signed bundles of inputs) that observers have
 * sent. A forward stays here, and is offered for every proposal, until ledgers have included all its inputs or it has
 * expired. A forward without inputs is a presence list of an observer's connected users, and replaces the previous one.
 *
 * Anybody can be an observer, so memory is limited per observer and in total. When the inbox is full, the observer with
 * the largest load loses its newest forwards. Proposals are filled round-robin by observer.
 */

import type { Logger } from 'pino'
import { CodecError, LIMITS, PROPOSAL_LIMITS, partHashOf } from '../../../base/codec/index.ts'
import type { Hash, Input, Ledger, ProposalInput, PublicKey } from '../../../base/model/index.ts'
import { isBatch, isSigned, isUnsigned } from '../../../base/model/inputs/index.ts'
import { BEING_UPGRADED } from '../../../base/model/wire.ts'
import { SetMap } from '../../../base/util/collections/index.ts'
import type { LedgerTip } from '../../../consensus/close-ledger.ts'
import { knowsLiveBatches } from '../../../consensus/dedup-log.ts'
import { isPremature, isStale } from '../../../consensus/nonces.ts'
import { findObstacle } from '../../../consensus/request-batches.ts'
import type { Clock } from '../../api/data.ts'
import { type Forward, type ForwardBook, isInTime, type OpenedForward } from '../driver/forward-book.ts'
import { type ForwardRoom, ForwardSelection } from './forward-selection.ts'
import type { ForwardAnswer, ForwardRequest } from './wire.ts'

/** How much may wait for a ledger. */
const DEFAULT_INBOX_LIMITS = {
  observerForwards: 64,
  observerBytes: 32 * 1024 * 1024,
  observerUsers: PROPOSAL_LIMITS.forwardUserEntries,
  forwards: 1024,
  bytes: 128 * 1024 * 1024,
  /** User entries: a user who is in several forwards counts in each. */
  users: 8 * PROPOSAL_LIMITS.forwardUserEntries,
  /** Large forwards that are being fetched at one time. */
  fetches: 8,
  /** Simultaneous fetches from one source. */
  sourceFetches: 2
}

export type InboxLimits = typeof DEFAULT_INBOX_LIMITS

export interface InboxOptions {
  clock?: Clock | undefined
  book: ForwardBook
  log: Logger
  limits?: Partial<InboxLimits>
  /** True while this node is a validator whose proposals reach the ledgers. */
  proposes: () => boolean
  /** True if the wire version in force has no such input. */
  isTooNew?: (input: Input) => boolean
  /** True if ledgers take only signed inputs. */
  refusesUnsigned?: () => boolean
  tip: () => LedgerTip
  /**
   * Forwards that expire before this seq are refused. A ledger that is damaged or missing here may hold their inputs.
   */
  knownFrom: number
  /** The limit on a ledger's input bytes. */
  inputBytes: () => number
  /** Gets a forward that an observer has named; rejects when it does not come. */
  fetch: (observer: PublicKey, hash: Hash, bytes: number) => Promise<Uint8Array>
  /** Returns the observer's network origin. Keys cost an attacker nothing, but origins are scarce. */
  sourceOf: (observer: PublicKey) => string
  /** Called when there are new inputs to propose. */
  onInputs: () => void
  /** Reports a forward that no honest observer would send. */
  onBadForward: (observer: PublicKey, detail: string) => void
}

interface Waiting {
  forward: Forward
  /** The forward's inputs that are in no ledger yet. */
  missing: Set<Hash>
}

interface Observer {
  /** In order of arrival. */
  forwards: Map<Hash, Waiting>
  /** The observer's newest list of idle users. */
  presence: Waiting | null
  load: Load
}

interface Load {
  forwards: number
  bytes: number
  users: number
}

const NO_LOAD: Load = { forwards: 0, bytes: 0, users: 0 }

function loadOf({ part, users }: Forward): Load {
  return { forwards: 1, bytes: part.length, users: users.length }
}

function sum(a: Load, b: Load, sign: 1 | -1 = 1): Load {
  return { forwards: a.forwards + sign * b.forwards, bytes: a.bytes + sign * b.bytes, users: a.users + sign * b.users }
}

const NO_PROPOSALS = 'this node is not a validator, or does not vote now'
const TAKEN: ForwardAnswer = { verdict: 'taken', reason: '' }
const KNOWN: ForwardAnswer = { verdict: 'known', reason: '' }

function refuse(reason: string): ForwardAnswer {
  return { verdict: 'refused', reason }
}

function hasJustExpired(tip: LedgerTip, input: ProposalInput, nowMs: number): boolean {
  return isBatch(input) && input.batch.expiryMs > tip.timeMs && input.batch.expiryMs <= nowMs
}

/** True for a batch of requests that the next ledger will not take. */
function isFutile(tip: LedgerTip, input: ProposalInput, nowMs: number): boolean {
  return isBatch(input) && findObstacle(tip, Math.max(tip.timeMs + 1, nowMs), input) !== null
}

export class ForwardInbox {
  /** True if a forwarded batch has expired since the last ledger. Only the next ledger's time proves that to its user. */
  hasSeenExpiry = false
  readonly #options: InboxOptions
  readonly #clock: Clock
  readonly #limits: InboxLimits
  /** The first observer has waited longest for its turn. */
  readonly #observers = new Map<PublicKey, Observer>()
  #hasSelected = false
  /** For each input that is in no ledger yet, the forwards that contain it. */
  readonly #missing = new SetMap<Hash, Waiting>()
  /** Observers whose forwards are being fetched, with their sources. */
  readonly #fetching = new Map<PublicKey, string>()
  #load = NO_LOAD

  constructor(options: InboxOptions) {
    this.#options = options
    this.#clock = options.clock ?? Date
    this.#limits = { ...DEFAULT_INBOX_LIMITS, ...options.limits }
  }

  /** Forwards that wait. */
  get size(): number {
    return this.#load.forwards
  }

  /** The number of user entries in all forwards. */
  get users(): number {
    return this.#load.users
  }

  /** True when an input waits. */
  get hasInputs(): boolean {
    return this.#missing.size > 0
  }

  /** Handles a forward, or the hash of a large forward, that came directly from `observer`. */
  async receive(observer: PublicKey, request: ForwardRequest): Promise<ForwardAnswer> {
    if (!this.#options.proposes()) return refuse(NO_PROPOSALS)
    try {
      const part = 'forward' in request ? request.forward : await this.#fetch(observer, request)
      return part === null ? refuse('too many large forwards are on their way here') : await this.#take(observer, part)
    } catch (error) {
      if (!(error instanceof CodecError)) throw error
      this.#options.onBadForward(observer, error.message)
      return refuse(error.message)
    }
  }

  /**
   * Selects forwards for ledger `seq`, round-robin by observer, as long as they fit. Lists of idle users come last.
   * Nothing is removed.
   */
  select(seq: number, room: ForwardRoom, isSameTurn = false): Forward[] {
    if (this.#hasSelected && !isSameTurn) this.#rotate()
    this.#hasSelected = true
    const selection = new ForwardSelection(seq, room)
    let turns = [...this.#observers.values()].map(({ forwards }) => forwards.values())
    while (turns.length > 0) {
      turns = turns.filter((waiting) => {
        const { value } = waiting.next()
        if (value !== undefined) selection.add(value.forward)
        return value !== undefined
      })
    }
    for (const { presence } of this.#observers.values()) if (presence !== null) selection.add(presence.forward)
    return selection.forwards
  }

  /** Drops the forwards that the ledger has taken, and the forwards that have expired. */
  ledgerClosed({ header: { seq }, inputs }: Ledger): void {
    this.hasSeenExpiry = false
    for (const { id } of [...inputs, ...this.#staleInputs()]) {
      for (const waiting of this.#missing.get(id) ?? []) {
        waiting.missing.delete(id)
        if (waiting.missing.size === 0) this.#drop(waiting)
      }
      this.#missing.delete(id)
    }
    for (const { forwards, presence } of this.#observers.values()) {
      for (const waiting of forwards.values()) if (waiting.forward.untilSeq <= seq) this.#drop(waiting)
      if (presence !== null && presence.forward.untilSeq <= seq) this.#drop(presence)
    }
  }

  /** No ledger can take these signed inputs, so they must not trigger further ledgers. */
  *#staleInputs(): Generator<ProposalInput> {
    const tip = this.#options.tip()
    for (const { forwards } of this.#observers.values()) {
      for (const { forward } of forwards.values())
        yield* forward.inputs.filter((input) => isStale(tip, input) || isFutile(tip, input, this.#clock.now()))
    }
  }

  async #fetch(observer: PublicKey, request: { hash: Hash; bytes: number }): Promise<Uint8Array | null> {
    if (request.bytes > PROPOSAL_LIMITS.forwardBytes) {
      throw new CodecError('too-large', `forward: ${request.bytes} bytes`)
    }
    const known = this.#observers.get(observer)?.forwards.get(request.hash)
    if (known !== undefined) return known.forward.part
    if (this.#fetching.has(observer) || this.#fetching.size >= this.#limits.fetches) return null
    const source = this.#options.sourceOf(observer)
    // One slow source could otherwise occupy all fetch slots.
    const ofSource = [...this.#fetching.values()].filter((other) => other === source)
    if (ofSource.length >= this.#limits.sourceFetches) return null
    this.#fetching.set(observer, source)
    try {
      const part = await this.#options.fetch(observer, request.hash, request.bytes)
      if (partHashOf(part) !== request.hash) throw new CodecError('malformed', 'forward: not the one named')
      return part
    } finally {
      this.#fetching.delete(observer)
    }
  }

  /** Cheap checks run before the signature checks, and again afterwards because ledgers may close meanwhile. */
  async #take(observer: PublicKey, part: Uint8Array): Promise<ForwardAnswer> {
    const { book, onInputs } = this.#options
    const opened = book.open(part)
    if (opened.signed.key !== observer) {
      throw new CodecError('malformed', 'forward: signed by a node other than the one that sends it')
    }
    if (this.#observers.get(observer)?.forwards.has(opened.hash) === true) return KNOWN
    const before = this.#reasonToRefuse(observer, opened)
    if (before !== null) return refuse(before)
    const forward = await book.check(opened)
    const reason = this.#reasonToRefuse(observer, opened, forward.bytes) ?? this.#reasonToRefuseInputs(forward)
    if (reason !== null) return refuse(reason)
    if (forward.inputs.length === 0) return this.#addPresence(observer, forward)
    if (this.#observers.get(observer)?.forwards.has(forward.hash) === true) return KNOWN
    const tip = this.#options.tip()
    const { forwarded } = tip
    this.hasSeenExpiry ||= forward.inputs.some((input) => hasJustExpired(tip, input, this.#clock.now()))
    const useful = forward.inputs.filter((input) => !isFutile(tip, input, this.#clock.now()))
    const missing = useful.map(({ id }) => id).filter((id) => !forwarded.has(id))
    if (missing.length === 0) return KNOWN
    const waiting: Waiting = { forward, missing: new Set(missing) }
    for (const id of missing) this.#missing.add(id, waiting)
    const of = this.#observerOf(observer)
    this.#evictFor(observer, forward)
    of.forwards.set(forward.hash, waiting)
    this.#count(of, forward, 1)
    onInputs()
    return TAKEN
  }

  #addPresence(observer: PublicKey, forward: Forward): ForwardAnswer {
    const of = this.#observerOf(observer)
    if (of.presence !== null) {
      if (of.presence.forward.untilSeq > forward.untilSeq || of.presence.forward.hash === forward.hash) return KNOWN
      this.#drop(of.presence)
    }
    // An empty list only cancels the previous list, and needs no place in proposals.
    if (forward.users.length > 0) {
      this.#evictFor(observer, forward)
      const kept = this.#observerOf(observer)
      kept.presence = { forward, missing: new Set() }
      this.#count(kept, forward, 1)
    } else this.#forgetIdle(observer)
    return TAKEN
  }

  #reasonToRefuse(observer: PublicKey, { part, forward }: OpenedForward, contentBytes = 0): string | null {
    const { tip, inputBytes, proposes, knownFrom } = this.#options
    const { seq } = tip()
    const limits = this.#limits
    const of = this.#observers.get(observer)
    if (!proposes()) return NO_PROPOSALS
    if (forward.untilSeq <= seq) return `ledger ${forward.untilSeq}, the last that might take it, is closed: ${seq} is`
    if (!isInTime(forward, seq + 1)) {
      return `ledger ${forward.untilSeq} is too far ahead of ${seq}: at most ${LIMITS.forwardLedgers} ledgers`
    }
    if (forward.untilSeq < knownFrom && forward.inputs.length > 0) {
      return `a ledger that is damaged or missing here may have it: only what may wait until ledger ${knownFrom} is taken`
    }
    if (contentBytes > inputBytes()) return `more than the ${inputBytes()} bytes of inputs that fit in a ledger`
    if (
      (of?.forwards.size ?? 0) >= limits.observerForwards ||
      (of?.load.bytes ?? 0) + part.length > limits.observerBytes ||
      (of?.load.users ?? 0) + forward.users.length > limits.observerUsers
    ) {
      return 'too much of this observer waits for a ledger here'
    }
    const load = { forwards: 1, bytes: part.length, users: forward.users.length }
    return this.#planEvictions(observer, load) === null ? 'too much of all observers waits for a ledger here' : null
  }

  /**
   * Refuses inputs that no ledger would include. They would trigger new ledgers and fill proposals until their forward
   * expires.
   */
  #reasonToRefuseInputs({ inputs }: Forward): string | null {
    const { tip, knownFrom, isTooNew, refusesUnsigned } = this.#options
    if (isTooNew && inputs.some(isTooNew)) return BEING_UPGRADED
    if (inputs.some(isBatch) && !knowsLiveBatches(tip()))
      return 'this validator does not know yet which signed requests were taken'
    if (refusesUnsigned?.() && inputs.some(isUnsigned)) return 'this network takes only signed inputs'
    if (inputs.some((input) => isSigned(input) && input.signed.maxSeq < knownFrom)) {
      return 'a ledger that is damaged or missing here may have its signed inputs'
    }
    return inputs.some((input) => isPremature(tip(), input)) ? 'a signed input is valid for too long' : null
  }

  /**
   * Returns the forwards to evict so that `more` fits, or null if it cannot fit. Evictions hit the heaviest observer, as
   * long as it stays ahead of the sender. A few observers therefore cannot shut out the rest. Observers offer evicted
   * forwards again.
   *
   * FairQueue cannot do this: it counts items, while a forward weighs by its bytes and users too.
   */
  #planEvictions(key: PublicKey, more: Load): Waiting[] | null {
    const own = this.#observers.get(key)
    const after = this.#shareOf(sum(own?.load ?? NO_LOAD, more))
    const evicted: Waiting[] = []
    let all = sum(this.#load, more)
    if (this.#shareOf(all) <= 1) return evicted
    const others = [...this.#observers.values()]
      .filter((of) => of !== own && this.#shareOf(of.load) > after)
      .map((of) => ({
        load: of.load,
        waiting: [of.presence, ...of.forwards.values()].filter((each) => each !== null)
      }))
    while (this.#shareOf(all) > 1) {
      others.sort((a, b) => this.#shareOf(b.load) - this.#shareOf(a.load))
      const [most] = others
      const last = most?.waiting.pop()
      if (most === undefined || last === undefined || this.#shareOf(most.load) <= after) return null
      evicted.push(last)
      most.load = sum(most.load, loadOf(last.forward), -1)
      all = sum(all, loadOf(last.forward), -1)
    }
    return evicted
  }

  #evictFor(observer: PublicKey, forward: Forward): void {
    for (const waiting of this.#planEvictions(observer, loadOf(forward)) ?? []) this.#drop(waiting)
  }

  /** Returns the largest fraction that a load takes of any total limit. */
  #shareOf({ forwards, bytes, users }: Load): number {
    const limits = this.#limits
    return Math.max(forwards / limits.forwards, bytes / limits.bytes, users / limits.users)
  }

  #observerOf(key: PublicKey): Observer {
    const known = this.#observers.get(key)
    if (known !== undefined) return known
    const observer: Observer = { forwards: new Map(), presence: null, load: NO_LOAD }
    this.#observers.set(key, observer)
    return observer
  }

  #count(observer: Observer, forward: Forward, sign: 1 | -1): void {
    observer.load = sum(observer.load, loadOf(forward), sign)
    this.#load = sum(this.#load, loadOf(forward), sign)
  }

  #drop(waiting: Waiting): void {
    const { forward, missing } = waiting
    const observer = this.#observers.get(forward.observer)
    if (observer === undefined) return
    for (const id of missing) this.#missing.remove(id, waiting)
    if (observer.presence === waiting) observer.presence = null
    else observer.forwards.delete(forward.hash)
    this.#count(observer, forward, -1)
    this.#forgetIdle(forward.observer)
  }

  #forgetIdle(key: PublicKey): void {
    const observer = this.#observers.get(key)
    if (observer !== undefined && observer.presence === null && observer.forwards.size === 0) {
      this.#observers.delete(key)
    }
  }

  /** Lets another observer come first in the next proposal, in case not all forwards fit. */
  #rotate(): void {
    for (const [key, observer] of this.#observers) {
      this.#observers.delete(key)
      this.#observers.set(key, observer)
      return
    }
  }
}
