/**
 * The node's mempool: the inputs that it has accepted from its own users, and that no ledger includes yet. Each user
 * has a FIFO queue. `select` draws the next proposal from the queues round-robin, and `ledgerClosed` removes what a
 * ledger has included.
 *
 * After its handshake, a signed request meets these limits, in this order:
 * - its connection's message size and rate (src/config/user-limits.ts);
 * - the waiters of its address (src/users/requests/service/request-service.ts);
 * - its address's share of the queue's batches and bytes (src/engine/replication/inputs/batch-intake.ts);
 * - the time that the queued work will take (load-shedder.ts, by own-time.ts and src/base/util/rates/cost-book.ts);
 * - the inputs and bytes that may wait, for its user and in all (limits.ts);
 * - on its way into a proposal: the throttle on pipelining (pipelining-throttle.ts), its user's fair share
 *   (fair-share.ts), and the ledger's time (ledger-time.ts).
 *
 * Terms:
 * - A closed-loop user waits for each answer before sending again. A pipelining user does not, and is throttled while
 *   closed-loop users are active (see pipelining-throttle.ts).
 * - An input is held while it is forwarded to a validator. No input of its user is selected meanwhile.
 * - A session is the connection on which an input arrived. A proposal carries one session's proof for each user.
 *
 * Invariants:
 * - Selecting removes nothing. An input leaves exactly once, with one outcome, which is reported to `watchers`.
 * - No queue is empty, and `#free` counts exactly the queues that have no held input.
 *
 * Example: A has queued a1, a2 and a3, and B has queued b1. A proposal with room for three inputs gets a1, b1 and a2.
 * If the ledger includes another validator's proposal instead, all four stay queued and are offered again.
 */

import { inputIdOf } from '../../base/codec/input-id.ts'
import type { Hash, ProposalUser, PublicKey } from '../../base/model/index.ts'
import { hasSession, requestsIn, rulesOf } from '../../base/model/inputs/index.ts'
import { CostBook } from '../../base/util/rates/cost-book.ts'
import { createShareFilter, FAIR_SHARE, type FairShare } from './fair-share.ts'
import { type InputOutcome, InputWatchers } from './input-outcomes.ts'
import { LedgerTime } from './ledger-time.ts'
import { DEFAULT_PENDING_LIMITS, type PendingLimits } from './limits.ts'
import { eventLoopActiveMs } from './own-time.ts'
import { PipeliningThrottle } from './pipelining-throttle.ts'
import { StableUserList } from './stable-user-list.ts'
import type { ClosedInput, InputSource, PendingInput, QueueAdmission, Selection } from './types.ts'
import { type Entry, inputsOfOldestSession, oldestSessionOf, type Session, type UserQueue } from './user-queue.ts'

/** The fair share grows by this factor while no user waits for answers. */
const PIPELINED_FACTOR = 8

/** Up to this many connected users, a proposal's user list is always current. */
const LONG_LIST_USERS = 256
/** Each user's high-water mark once the node's capacity is half used. */
const CROWDED_INPUTS = 16

/** The queues of all users, and the selection of a proposal from them. */
export class PendingInputs {
  readonly costs = new CostBook(() => this.#now())
  readonly time: LedgerTime
  readonly watchers = new InputWatchers()
  #limits: PendingLimits
  /** The first user has waited longest for a ledger, and is served first. */
  readonly #queues = new Map<PublicKey, UserQueue>()
  readonly #entries = new Map<Hash, Entry>()
  /** Counts the queues without held inputs, by how the throttle treats them. It exempts inputs that expire soon. */
  readonly #free = { closedLoop: 0, pipelined: 0, expiring: 0 }
  #bytes = 0
  #closedReason: string | null = null
  #deferred: ReadonlySet<PublicKey> = new Set()
  readonly #share: FairShare
  readonly #now: () => number
  readonly #throttle: PipeliningThrottle
  readonly #isPipelining = (user: PublicKey): boolean => this.#queues.get(user)?.isPipelined === true

  readonly #userList: StableUserList

  /**
   * @param now a monotonic clock, in ms
   * @param active a clock that runs only while the node works
   */
  constructor(
    limits: Partial<PendingLimits> = {},
    share: FairShare = FAIR_SHARE,
    now: () => number = () => performance.now(),
    active: () => number = eventLoopActiveMs
  ) {
    this.#share = share
    this.#now = now
    this.time = new LedgerTime(this.costs, { now, active })
    this.#throttle = new PipeliningThrottle(now)
    this.#userList = new StableUserList(now)
    this.#limits = { ...DEFAULT_PENDING_LIMITS, ...limits }
    for (const [name, value] of Object.entries(this.#limits)) {
      if (!Number.isSafeInteger(value) || value < 1) {
        throw new RangeError(`pending input limit ${name} must be a whole number of at least 1, not ${value}`)
      }
    }
  }

  /** Inputs waiting. */
  get size(): number {
    return this.#entries.size
  }

  /** Content bytes waiting. */
  get bytes(): number {
    return this.#bytes
  }

  /** True when `select` would find an input. */
  get hasSelectable(): boolean {
    return this.#hasUnthrottled || (this.#free.pipelined > 0 && this.#pipelinedWaitMs() === 0)
  }

  /** The time until the throttle lets inputs through, or 0 if the throttle is not what they wait for. */
  get selectableInMs(): number {
    return this.#hasUnthrottled || this.#free.pipelined === 0 ? 0 : this.#pipelinedWaitMs()
  }

  get isClosed(): boolean {
    return this.#closedReason !== null
  }

  /** Lets the node add an input of its own while it stops. */
  evenIfClosed<Result>(add: () => Result): Result {
    const reason = this.#closedReason
    this.#closedReason = null
    try {
      return add()
    } finally {
      this.#closedReason = reason
    }
  }

  /** Refuses all further inputs with this reason. */
  close(reason: string): void {
    this.#closedReason = reason
  }

  has(id: Hash): boolean {
    return this.#entries.has(id)
  }

  /** Queues an input, or returns a reason for the user. `content` is kept without a copy. */
  add(
    source: InputSource,
    content: Uint8Array,
    signature?: Pick<PendingInput<'signed'>, 'kind' | 'id' | 'signed'>
  ): QueueAdmission {
    const { user, sessionId, ordinal } = source
    const named = signature ?? { kind: 'unsigned' as const, id: inputIdOf(user, sessionId, ordinal, content) }
    if (source.address !== undefined) this.costs.arrived(user, source.address)
    return this.addInput({ user, ordinal, content, ...named }, source)
  }

  /** Queues an input that has its id. A batch of requests has no session. */
  addInput(input: PendingInput, session: Session | null): QueueAdmission {
    const { user, id, content } = input
    const reason = this.#closedReason ?? this.#checkRoom(this.#queues.get(user), content.length)
    if (reason !== null) return { taken: false, reason }
    if (this.#entries.has(id)) return { taken: false, reason: 'this input is waiting already' }
    const queue = this.#queues.get(user) ?? this.#createQueue(user, rulesOf(input).expiresSoon)
    const entry: Entry = { input, session, queue, isHeld: false }
    queue.entries.add(entry)
    queue.bytes += content.length
    this.#entries.set(id, entry)
    this.#bytes += content.length
    return { taken: true, id }
  }

  /**
   * Selects inputs for the next proposal, round-robin by user, up to `maxBytes` of content and `maxInputs`. Nothing is
   * removed: inputs that miss the ledger are selected again, in the same order.
   *
   * A proposal carries one proof per user, so only inputs of the user's oldest session are selected. A user whose next
   * input does not fit waits, and moves forward with each ledger that serves others. A user with held inputs waits too,
   * which keeps their inputs in order. `FairShare` and `PipeliningThrottle` apply while several users send.
   *
   * @param connected the connected users, sorted by key; the same array until it changes
   * @param maxUsers limits the users with inputs, preferring those who have waited longest
   * @param maxListed limits the user list, as `StableUserList` describes
   */
  select(
    maxBytes: number,
    connected: ProposalUser[],
    maxInputs = Number.POSITIVE_INFINITY,
    maxUsers = Number.POSITIVE_INFINITY,
    maxListed = maxUsers
  ): Selection {
    const chosen = this.#selectRoundRobin(maxBytes, maxInputs, maxUsers)
    const isLong = connected.length > Math.min(LONG_LIST_USERS, maxListed)
    const users = isLong ? this.#listUsers(connected, chosen, maxListed) : this.#mergeUsers(connected)
    const inputs: PendingInput[] = []
    for (const { key } of users) for (const input of chosen.get(key) ?? []) if (hasSession(input)) inputs.push(input)
    for (const own of chosen.values()) for (const input of own) if (!hasSession(input)) inputs.push(input)
    for (const { id } of inputs) (this.#entries.get(id) as Entry).wasSelected = true
    return { users, inputs }
  }

  /** Excludes forwarded inputs from selection, so that they cannot reach ledgers twice. Unknown ids are ignored. */
  hold(ids: Iterable<Hash>): void {
    for (const id of ids) {
      const entry = this.#entries.get(id)
      if (entry !== undefined) this.#setHeld(entry, true)
    }
  }

  /** Selects no inputs of these users until the next call. Ledgers would leave them out, so they would only take up room. */
  defer(users: ReadonlySet<PublicKey>): void {
    this.#deferred = users
  }

  /** Called when the node stops. Drops the inputs that have never left this node, and returns them. */
  dropUnselected(): PendingInput[] {
    const entries = [...this.#entries.values()].filter(({ wasSelected }) => !wasSelected)
    for (const entry of entries) this.#end(entry, { status: 'dropped', cause: 'stopping' })
    return entries.map(({ input }) => input)
  }

  /** Makes held inputs selectable again, and drops those that exceed the size limit by now. */
  release(ids: Iterable<Hash>): void {
    for (const id of ids) {
      const entry = this.#entries.get(id)
      if (entry?.isHeld !== true) continue
      this.#setHeld(entry, false)
      this.#dropIfTooLarge(entry)
    }
  }

  /**
   * Removes the inputs that a closed ledger holds, and those for which a watcher reports an outcome, such as expiry.
   *
   * @param inputs all inputs of the ledger, including those from other nodes
   * @param beganMs when the ledger was first proposed, by the constructor's clock
   * @returns how many of the ledger's inputs waited here
   */
  ledgerClosed(inputs: readonly ClosedInput[], beganMs = this.#now()): number {
    const authors = inputs.map(({ user }) => user)
    this.#throttle.ledgerClosed(authors, this.#isPipelining, beganMs)
    const taken: PendingInput[] = []
    for (const { id } of inputs) {
      const entry = this.#entries.get(id)
      if (entry === undefined) continue
      this.#remove(entry)
      taken.push(entry.input)
    }
    this.time.ledgerClosed(inputs.length, taken.length)
    for (const user of new Set(taken.map(({ user }) => user))) {
      const queue = this.#queues.get(user)
      if (queue === undefined) continue
      this.#queues.delete(user)
      this.#queues.set(user, queue)
      // Other nodes now believe that this user is closed-loop, and throttle their own pipelined inputs. Leave the user
      // unthrottled for one more ledger, whose several inputs correct that belief.
      if (queue.entries.size > 1 && this.#throttle.seemsClosedLoop(user)) continue
      this.#countFree(queue, -1)
      queue.isPipelined = true
      this.#countFree(queue, 1)
    }
    for (const input of taken) this.watchers.report(input, { status: 'taken' })
    for (const entry of this.#entries.values()) {
      const outcome = this.watchers.findOutcome(entry.input)
      if (outcome !== null) this.#end(entry, outcome)
    }
    return taken.length
  }

  ledgerExecuted(): void {
    this.#throttle.ledgerExecuted()
  }

  /** Notes that the last ledger's users have their answers. Their next inputs do not count as pipelined. */
  usersAnswered(): void {
    this.#throttle.usersAnswered()
  }

  /** True if three or more of the user's inputs wait. */
  hasSeveral(user: PublicKey): boolean {
    return (this.#queues.get(user)?.entries.size ?? 0) > 2
  }

  /** True if the user's queue is above its high-water mark. Reading should pause before inputs have to be refused. */
  isCrowded(user: PublicKey): boolean {
    const queue = this.#queues.get(user)
    if (queue === undefined) return false
    return queue.entries.size > this.#highWaterMark() || queue.bytes > this.#limits.userBytes / 2
  }

  /** True if the user's queue has drained to half of its high-water mark. */
  isRelieved(user: PublicKey): boolean {
    const queue = this.#queues.get(user)
    if (queue === undefined) return true
    return queue.entries.size <= this.#highWaterMark() / 2 && queue.bytes <= this.#limits.userBytes / 4
  }

  /**
   * Changes the size limit of an input, and drops larger inputs. A held input is dropped only on release, because a
   * ledger may still take it.
   */
  setInputBytes(maxBytes: number): void {
    this.#limits = { ...this.#limits, inputBytes: maxBytes }
    const waiting = [...this.#queues.values()].flatMap(({ entries }) => [...entries])
    for (const entry of waiting) if (!entry.isHeld) this.#dropIfTooLarge(entry)
  }

  /** All users with inputs or batches waiting. */
  senders(): Iterable<PublicKey> {
    return this.#queues.keys()
  }

  /** Users with inputs waiting, connected or not, ascending by key, each with the proof of their oldest input. */
  usersWithPending(): ProposalUser[] {
    return this.#withProofs(this.#queues.keys()).sort(compareKeys)
  }

  /** Leaves out the users who have only batches of requests waiting. */
  #withProofs(users: Iterable<PublicKey>): ProposalUser[] {
    const proven: ProposalUser[] = []
    for (const key of users) {
      const session = oldestSessionOf(this.#queues.get(key) as UserQueue)
      if (session !== null) proven.push({ key, proof: session.proof })
    }
    return proven
  }

  #checkRoom(queue: UserQueue | undefined, size: number): string | null {
    const { inputBytes, userInputs, userBytes, inputs, bytes } = this.#limits
    if (size > inputBytes) return `an input may have at most ${inputBytes} bytes`
    if ((queue?.entries.size ?? 0) >= userInputs) return `${userInputs} inputs of this user wait for a ledger already`
    if ((queue?.bytes ?? 0) + size > userBytes)
      return `more than ${userBytes} bytes of this user would wait for a ledger`
    if (this.size >= inputs || this.#bytes + size > bytes) return 'too many inputs wait for a ledger at this node'
    return null
  }

  get #hasUnthrottled(): boolean {
    return this.#free.closedLoop > 0 || this.#free.expiring > 0
  }

  get #factor(): number {
    return this.#free.closedLoop > 0 || this.#throttle.hasClosedLoopUser(this.#isPipelining) ? 1 : PIPELINED_FACTOR
  }

  #pipelinedWaitMs(): number {
    return this.#throttle.waitMs(this.#isPipelining)
  }

  #countFree({ held, isPipelined, expires }: UserQueue, change: 1 | -1): void {
    if (held !== 0) return
    if (!isPipelined) this.#free.closedLoop += change
    else if (expires) this.#free.expiring += change
    else this.#free.pipelined += change
  }

  #highWaterMark(): number {
    const { inputs, bytes, userInputs } = this.#limits
    const isFilling = this.size > inputs / 2 || this.#bytes > bytes / 2
    return isFilling ? Math.min(CROWDED_INPUTS, userInputs / 2) : userInputs / 2
  }

  #selectRoundRobin(maxBytes: number, maxInputs: number, maxUsers: number): Map<PublicKey, PendingInput[]> {
    const chosen = new Map<PublicKey, PendingInput[]>()
    const fits =
      this.#throttle.hasSeveralSenders || this.#queues.size > 1
        ? createShareFilter(this.#share, this.#factor)
        : () => true
    const hasTime = this.time.createFilter(this.#heldRequests(), this.#queues.keys())
    const mustWait = this.#pipelinedWaitMs() > 0
    let bytesLeft = maxBytes
    let inputsLeft = maxInputs
    let turns = [...this.#queues]
      .filter(([, { held, isPipelined, expires }]) => held === 0 && (expires || !(isPipelined && mustWait)))
      .filter(([user]) => !this.#deferred.has(user))
      .slice(0, maxUsers)
      .map(([user, queue]) => ({ user, next: inputsOfOldestSession(queue) }))
    while (turns.length > 0 && inputsLeft > 0) {
      turns = turns.filter(({ user, next }) => {
        const { value: input } = next.next()
        if (input === undefined || input.content.length > bytesLeft || inputsLeft < 1 || !fits(input)) return false
        if (!hasTime(user, requestsIn(input))) return false
        const list = chosen.get(user)
        if (list === undefined) chosen.set(user, [input])
        else list.push(input)
        bytesLeft -= input.content.length
        inputsLeft -= requestsIn(input)
        return true
      })
    }
    return chosen
  }

  *#heldRequests(): Generator<[PublicKey, number]> {
    for (const [user, { held, entries }] of this.#queues) {
      if (held === 0) continue
      for (const { isHeld, input } of entries) if (isHeld) yield [user, requestsIn(input)]
    }
  }

  #listUsers(
    connected: ProposalUser[],
    chosen: ReadonlyMap<PublicKey, PendingInput[]>,
    maxListed: number
  ): ProposalUser[] {
    const senders = new Map(this.#withProofs(chosen.keys()).map((user) => [user.key, user]))
    return this.#userList.update(connected, senders, maxListed)
  }

  /** Merges the connected users with the users who have pending inputs. Pending inputs decide which proof is used. */
  #mergeUsers(connected: ProposalUser[]): ProposalUser[] {
    if (this.#queues.size === 0) return connected
    const users = new Map(connected.map((user) => [user.key, user]))
    let changed = false
    for (const user of this.usersWithPending()) {
      if (users.get(user.key)?.proof === user.proof) continue
      users.set(user.key, user)
      changed = true
    }
    return changed ? [...users.values()].sort(compareKeys) : connected
  }

  #createQueue(user: PublicKey, expires: boolean): UserQueue {
    const queue: UserQueue = {
      entries: new Set(),
      bytes: 0,
      held: 0,
      isPipelined: this.#throttle.isUnanswered(user),
      expires
    }
    this.#queues.set(user, queue)
    this.#countFree(queue, 1)
    return queue
  }

  #dropIfTooLarge(entry: Entry): void {
    if (entry.input.content.length <= this.#limits.inputBytes) return
    this.#end(entry, { status: 'dropped', cause: 'too-large' })
  }

  #end(entry: Entry, outcome: InputOutcome): void {
    this.#remove(entry)
    this.watchers.report(entry.input, outcome)
  }

  #setHeld(entry: Entry, isHeld: boolean): void {
    if (entry.isHeld === isHeld) return
    entry.isHeld = isHeld
    this.#countFree(entry.queue, -1)
    entry.queue.held += isHeld ? 1 : -1
    this.#countFree(entry.queue, 1)
  }

  #remove(entry: Entry): void {
    const { input, queue } = entry
    this.#setHeld(entry, false)
    this.#entries.delete(input.id)
    queue.entries.delete(entry)
    queue.bytes -= input.content.length
    this.#bytes -= input.content.length
    if (queue.entries.size > 0) return
    this.#queues.delete(input.user)
    this.#countFree(queue, -1)
  }
}

function compareKeys(a: ProposalUser, b: ProposalUser): number {
  return a.key < b.key ? -1 : 1
}
