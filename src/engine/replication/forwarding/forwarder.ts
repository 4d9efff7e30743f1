/**
 * The sending side of forwarding. A node that does not propose, such as an observer or an abstaining validator, bundles
 * its users' inputs into signed forwards. A `Delivery` hands each forward to validators, which propose it.
 *
 * A forward names the last ledger that may include it. There are two invariants:
 * - An input is in at most one unexpired forward. It is sent again only after this node has seen that forward expire
 *   without it, so it cannot run twice.
 * - Each user has inputs in only one forward at a time, which keeps them in order whichever validators carry them.
 *
 * A forward without inputs is a presence list. It names the connected users, so that the contract can send to them.
 */

import type { Logger } from 'pino'
import {
  encodeForwardPayload,
  encodeSigned,
  PROPOSAL_LIMITS,
  partHashOf,
  SIGNING_DOMAINS,
  signPayload
} from '../../../base/codec/index.ts'
import type { Signer } from '../../../base/crypto/index.ts'
import type { Hash, Ledger, ProposalUser, PublicKey } from '../../../base/model/index.ts'
import type { PendingInputs } from '../../mempool/pending-inputs.ts'
import type { PendingInput } from '../../mempool/types.ts'
import { indexInputs } from '../driver/forward-book.ts'
import { Delivery, type DeliveryOptions, type OutgoingForward } from './delivery.ts'
import { ValidatorChoice } from './validator-choice.ts'

export interface ForwarderOptions {
  networkId: Hash
  signer: Signer
  log: Logger
  pending: PendingInputs
  /** Returns the connected users. The array stays the same object until the users change. */
  users: () => ProposalUser[]
  /** The limit on a ledger's input bytes. */
  inputBytes: () => number
  /** The number of observers' idle users for which a validator reserves places in a ledger. */
  listeners: () => number
  /** True while this validator's proposals reach no ledger. It then forwards inputs like an observer. */
  abstains: () => boolean
  /** Returns the reachable validators that follow the network, best first. This node is included while it votes. */
  validators: () => PublicKey[]
  /** True if most validators are so far ahead that a new forward would arrive expired. */
  wouldExpire: () => boolean
  send: DeliveryOptions['send']
}

/** A forward is valid for this many ledgers. The rules allow more, which leaves a margin for validators that lag. */
const WINDOW_LEDGERS = 48
/** Limits the forwards with inputs that are in flight. */
const FORWARDS_MAX = 32
/** Limits the bytes in flight. The last forward may exceed the limit. */
const FORWARDS_BYTES_MAX = 16 * 1024 * 1024
/** Inputs that arrive within this time share a forward. */
const GAP_MS = 20
/** Limits the content of a forward. A larger input travels alone. */
const FORWARD_BYTES = 1024 * 1024
/** The list of idle users is renewed this many ledgers before it expires. */
const RENEW_LEDGERS = 16
/** The shortest gap between two lists of idle users. */
const PRESENCE_GAP_LEDGERS = 4
const PRESENCE_GAP_MS = 1000

interface InFlight {
  forward: OutgoingForward
  /** The forward's inputs that are in no ledger yet. */
  missing: Set<Hash>
  delivery: Delivery
}

export class Forwarder {
  readonly #options: ForwarderOptions
  readonly #choice: ValidatorChoice
  readonly #live = new Map<Hash, InFlight>()
  readonly #ending = new Set<Promise<void>>()
  #seq: number
  #unl: readonly PublicKey[]
  /** The last ledger that this node has proposed inputs for itself, or the tip at its start. */
  #proposedSeq: number
  #presence: { live: InFlight | null; users: ProposalUser[]; seq: number; atMs: number } | null = null
  #timer: NodeJS.Timeout | null = null
  #lastTryMs = Number.NEGATIVE_INFINITY
  /** True from a quiet second until the next ledger. */
  #isResting = false
  #stopped = false

  /**
   * @param seq the seq of the last ledger
   * @param unl the validators of the next ledger
   */
  constructor(seq: number, unl: readonly PublicKey[], options: ForwarderOptions) {
    this.#seq = seq
    this.#proposedSeq = seq
    this.#unl = unl
    this.#options = options
    this.#choice = new ValidatorChoice(options.validators)
  }

  /** The number of forwards whose inputs are in no ledger yet. */
  get size(): number {
    return this.#live.size
  }

  /** Notes that the pending inputs go into this node's own proposal for ledger `seq`. */
  proposing(seq: number): void {
    this.#proposedSeq = seq
  }

  inputsWaiting(): void {
    this.#work()
  }

  usersChanged(): void {
    this.#work()
  }

  /** In a quiet network, a second has passed without a ledger. Waits that count ledgers then go by time. */
  noteQuietSecond(): void {
    this.#isResting = true
    for (const { delivery } of this.#live.values()) delivery.noteQuietSecond()
    this.#work()
  }

  validatorFound(validator: PublicKey): void {
    for (const { delivery } of this.#deliveries()) delivery.validatorFound(validator)
    this.#work()
  }

  validatorLost(validator: PublicKey): void {
    for (const { delivery } of this.#deliveries()) delivery.validatorLost(validator)
  }

  /** Call this once the ledger is on disk and its inputs are no longer pending. `unl` decides the next ledger. */
  ledgerClosed({ header: { seq }, inputs, users }: Ledger, unl: readonly PublicKey[]): void {
    this.#seq = seq
    this.#unl = unl
    this.#isResting = false
    const taken = new Set(inputs.filter(({ untilSeq }) => untilSeq > 0).map(({ id }) => id))
    for (const live of [...this.#live.values()]) {
      const before = live.missing.size
      for (const id of live.missing) if (taken.has(id)) live.missing.delete(id)
      // A signed input also leaves the queue when it expires, or reaches a ledger through another node.
      for (const id of live.missing) if (!this.#options.pending.has(id)) live.missing.delete(id)
      if (live.missing.size === 0) this.#end(live)
      else if (live.forward.untilSeq > seq) live.delivery.ledgerClosed(seq, unl, live.missing.size < before)
      else this.#expire(live)
    }
    const presence = this.#presence?.live ?? null
    if (presence !== null) {
      if (presence.forward.untilSeq <= seq || this.#proposes) this.#endPresence()
      else presence.delivery.ledgerClosed(seq, unl, this.#areNamed(users))
    }
    this.#work()
  }

  /** Returns a forward in flight, for a validator that was sent only its hash. */
  forward(hash: Hash): Uint8Array | undefined {
    return this.#deliveries().find(({ forward }) => forward.hash === hash)?.forward.part
  }

  async stop(): Promise<void> {
    this.#stopped = true
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = null
    this.#endPresence()
    for (const live of [...this.#live.values()]) this.#end(live)
    await Promise.all(this.#ending)
  }

  /** True while this node puts its users' inputs into its own proposals, and so forwards nothing. */
  get #proposes(): boolean {
    return this.#unl.includes(this.#options.signer.publicKey) && !this.#options.abstains()
  }

  #deliveries(): InFlight[] {
    const presence = this.#presence?.live ?? null
    return presence === null ? [...this.#live.values()] : [...this.#live.values(), presence]
  }

  /** Sends the forwards that are due, and schedules the rest. */
  #work(): void {
    // A node may begin to abstain before the ledger with its proposal is on disk. Those inputs must not be forwarded too.
    if (this.#stopped || this.#proposes || this.#proposedSeq > this.#seq) return
    const nowMs = performance.now()
    if (this.#isPresenceDue(nowMs) && this.#canSend()) this.#renewPresence(nowMs)
    const { pending } = this.#options
    if (this.#timer !== null || !pending.hasSelectable || this.#isFull()) return
    const waitMs = this.#lastTryMs + GAP_MS - nowMs
    if (waitMs > 0) {
      this.#timer = setTimeout(() => {
        this.#timer = null
        this.#work()
      }, waitMs)
      return
    }
    this.#lastTryMs = nowMs
    if (!this.#canSend()) return
    const { users, inputs } = this.#select()
    if (inputs.length === 0) return
    pending.hold(inputs.map(({ id }) => id))
    const live = this.#send(users, inputs)
    this.#live.set(live.forward.hash, live)
    if (pending.hasSelectable) this.#work()
  }

  #canSend(): boolean {
    return this.#options.validators().length > 0 && !this.#options.wouldExpire()
  }

  #isFull(): boolean {
    const bytes = this.#live.values().reduce((sum, { forward }) => sum + forward.part.length, 0)
    return this.#live.size >= FORWARDS_MAX || bytes > FORWARDS_BYTES_MAX
  }

  #select(): { users: ProposalUser[]; inputs: PendingInput[] } {
    const { pending, inputBytes } = this.#options
    const { users: usersMax, forwardInputs, forwardContentBytes } = PROPOSAL_LIMITS
    const most = Math.min(FORWARD_BYTES, inputBytes())
    // A large input at the head of the queue gets its own forward. Smaller inputs would otherwise starve it.
    let selection = pending.select(Math.min(forwardContentBytes, inputBytes()), [], 1, 1)
    if (!selection.inputs.some(({ content }) => content.length > most)) {
      selection = pending.select(most, [], forwardInputs, usersMax)
    }
    const named = new Set(selection.inputs.map(({ user }) => user))
    return { users: selection.users.filter(({ key }) => named.has(key)), inputs: selection.inputs }
  }

  #isPresenceDue(nowMs: number): boolean {
    const users = this.#options.users()
    const last = this.#presence
    if (last === null) return users.length > 0
    const isOld = this.#seq >= last.seq + WINDOW_LEDGERS - RENEW_LEDGERS
    if (areEqual(last.users, users)) return users.length > 0 && isOld
    const hasGap = this.#isResting || this.#seq >= last.seq + PRESENCE_GAP_LEDGERS
    return hasGap && nowMs >= last.atMs + PRESENCE_GAP_MS
  }

  /** True if the ledger lists as many users of the last presence list as one validator can bring into it. */
  #areNamed(named: readonly PublicKey[]): boolean {
    const keys = new Set(named)
    const listed = this.#presence?.users ?? []
    return listed.filter(({ key }) => keys.has(key)).length >= Math.min(listed.length, this.#options.listeners())
  }

  #renewPresence(nowMs: number): void {
    this.#endPresence()
    const users = this.#options.users()
    const live = this.#send(users.slice(0, PROPOSAL_LIMITS.users), [])
    this.#presence = { live, users, seq: this.#seq, atMs: nowMs }
  }

  #send(users: ProposalUser[], inputs: PendingInput[]): InFlight {
    const { networkId, signer, log, send } = this.#options
    const untilSeq = this.#seq + WINDOW_LEDGERS
    const payload = encodeForwardPayload({ networkId, untilSeq, users, inputs: indexInputs({ users, inputs }) })
    const part = encodeSigned(signPayload(SIGNING_DOMAINS.forward, payload, signer))
    const forward = { hash: partHashOf(part), part, untilSeq }
    const delivery = new Delivery(forward, this.#seq, { log, send, choice: this.#choice })
    return { forward, missing: new Set(inputs.map(({ id }) => id)), delivery }
  }

  /** Releases the inputs of an expired forward, so that they are offered again. */
  #expire(live: InFlight): void {
    const { log, pending } = this.#options
    this.#end(live)
    log.debug(
      `${live.missing.size} inputs were not included in any ledger up to ${live.forward.untilSeq}: they are offered again`
    )
    pending.release(live.missing)
  }

  #end(live: InFlight): void {
    this.#live.delete(live.forward.hash)
    this.#finish(live)
  }

  #endPresence(): void {
    if (this.#presence === null) return
    const { live } = this.#presence
    this.#presence = { ...this.#presence, live: null }
    if (live !== null) this.#finish(live)
    if (this.#proposes) this.#presence = null
  }

  #finish({ delivery }: InFlight): void {
    const ending = delivery.stop().finally(() => this.#ending.delete(ending))
    this.#ending.add(ending)
  }
}

function areEqual(a: readonly ProposalUser[], b: readonly ProposalUser[]): boolean {
  if (a === b) return true
  return a.length === b.length && a.every(({ key, proof }, index) => key === b[index]?.key && proof === b[index]?.proof)
}
