/**
 * Bounds what refused requests add to the history. A request is stored before the program sees it, so the node can only
 * count refusals afterwards, and then turn their senders away. This is one node's policy, and no rule of consensus.
 *
 * A user is known here once the program has accepted one of its requests, and is then never turned away. All others are
 * strangers, since keys cost nothing. A stranger's request is admitted while
 *
 *     16 × the refused bytes of its address + those of all strangers + the strangers' waiting bytes < capacity
 *
 * Refused bytes fade exponentially, with a time constant of a day. So:
 * - Strangers add one capacity a day in the long run, and one address a seventeenth of it.
 * - The room that a flood leaves shrinks with each further address, but goes first to addresses without refusals. A new
 *   user can thus still begin.
 * - Requests that the program accepts cost nothing once they are answered.
 *
 * The last request may overdraw the capacity by its size. Small and large requests are therefore counted apart, so that
 * a refused photo does not keep anybody from logging in. So are the uploads to an adapted server, which are larger still.
 */

import { isUploadCancel } from '../../../base/codec/upload-steps.ts'
import type { BatchOffer, PublicKey } from '../../../base/model/index.ts'
import { CLOCK_KEY } from '../../../base/model/jobs.ts'
import { BoundedMap } from '../../../base/util/collections/index.ts'
import { siteOf } from '../../../base/util/rates/address.ts'

export const REFUSAL_LIMITS = {
  /** How much more an address's own refusals weigh than those of others. */
  addressWeight: 16,
  /** A request that may add more than this is large. */
  smallBytes: 16 * 1024,
  /** What a ledger stores besides the content: a key, an id and a signature, and for each message a row and an error. */
  bytesOfInput: 256,
  bytesOfMessage: 128,
  /** A request on its own causes two ledgers, with their certificates and records. */
  bytesOfLedgers: 3 * 1024,
  /** A known user becomes a stranger again once this much was refused since its last accepted request. */
  knownBytes: 16 * 1024 * 1024,
  remembered: 65_536
}

const DAY_MS = 86_400_000
const LINE_END = 0x0a

export interface RefusalBudgetOptions {
  /** `pubmaxrefused`. 0 stands for no limit. */
  bytesPerDay: number
  /** True for a user whom the operator has set up. */
  isIntegration(user: PublicKey): boolean
  /** True if a stranger must begin with a request that fits into the share of one address. */
  refusesHuge(): boolean
  now?: () => number
}

/** A proven user. */
export interface Caller {
  user: PublicKey
  address: string
  /** The node has made the user's key, so the address stands for the caller. */
  isOneTime?: boolean | undefined
}

/** A batch or an unsigned input. */
export interface Applicant extends Caller {
  bytes: number
  /** It stands for all steps of an upload, and `bytes` is what they may add at most. */
  isUpload?: true
  /** This decodes the batch, which a known user's requests should not cost. */
  messages(): Uint8Array[]
}

export type BudgetRefusal = NonNullable<ReturnType<Required<BatchOffer>['admit']>>

/** The end of an admitted request. One whose end is unknown counts as refused, or hanging up would evade the bound. */
export type Verdict =
  | { kind: 'not-stored' }
  | { kind: 'accepted' | 'refused'; seq?: number | undefined; answerBytes: number; answerKind?: string | undefined }

/** Must be called exactly once. @param storedBytes what was stored, if that is less than was admitted */
export type Settle = (verdict: Verdict, storedBytes?: number) => void

/** Anybody can sign as the clock, and no handler sees its input. Ticks come from the validators, not through this port. */
const NO_USER: BudgetRefusal = {
  code: 'bad_signature',
  reason: 'this key is reserved for scheduled jobs: use a key of your own'
}

class FadingBytes {
  #bytes = 0
  #atMs = 0

  at(nowMs: number): number {
    return this.#bytes === 0 ? 0 : this.#bytes * Math.exp((this.#atMs - nowMs) / DAY_MS)
  }

  add(nowMs: number, bytes: number): void {
    this.#bytes = this.at(nowMs) + bytes
    this.#atMs = nowMs
  }
}

/** The counts for requests of one size. */
class Lane {
  readonly all = new FadingBytes()
  readonly bySite = new BoundedMap<string, FadingBytes>(REFUSAL_LIMITS.remembered)
  waitingBytes = 0
}

const accountOf = ({ user, address, isOneTime }: Caller): string => (isOneTime ? address : user)

/** The libraries take these from anybody without asking the handler, so their success says nothing about the user. */
const skipsHandler = (message: Uint8Array): boolean =>
  isUploadCancel(message) || message.every((byte) => byte === LINE_END)

export class RefusalBudget {
  readonly #options: RefusalBudgetOptions
  readonly #now: () => number
  readonly #small = new Lane()
  readonly #large = new Lane()
  readonly #uploads = new Lane()
  /** The bytes that were refused since each known user's last accepted request. */
  readonly #known = new BoundedMap<string, number>(REFUSAL_LIMITS.remembered)
  #lastChargedSeq: number | undefined

  constructor(options: RefusalBudgetOptions) {
    this.#options = options
    this.#now = options.now ?? (() => performance.now())
  }

  isStranger(caller: Caller): boolean {
    return !this.#known.has(accountOf(caller)) && !this.#options.isIntegration(caller.user)
  }

  admit(applicant: Applicant): BudgetRefusal | Settle {
    if (applicant.user === CLOCK_KEY) return NO_USER
    const account = accountOf(applicant)
    const { bytes } = applicant
    if (this.#options.bytesPerDay > 0 && this.isStranger(applicant)) return this.#admitStranger(account, applicant)
    return (verdict, storedBytes = bytes) => this.#settleKnown(account, storedBytes, verdict)
  }

  #settleKnown(account: string, bytes: number, verdict: Verdict): void {
    if (verdict.kind === 'accepted') this.#known.set(account, 0)
    if (verdict.kind !== 'refused') return
    const before = this.#known.get(account)
    if (before === undefined) return
    const refused = before + bytes + REFUSAL_LIMITS.bytesOfLedgers + verdict.answerBytes
    if (refused < REFUSAL_LIMITS.knownBytes) this.#known.set(account, refused)
    else this.#known.delete(account)
  }

  #admitStranger(account: string, applicant: Applicant): BudgetRefusal | Settle {
    const messages = applicant.messages()
    const bytes = applicant.bytes + REFUSAL_LIMITS.bytesOfInput + messages.length * REFUSAL_LIMITS.bytesOfMessage
    const laneOfSize = bytes > REFUSAL_LIMITS.smallBytes ? this.#large : this.#small
    const lane = applicant.isUpload ? this.#uploads : laneOfSize
    const site = siteOf(applicant.address)
    const refusal = this.#checkSize(applicant.bytes) ?? this.#checkRoom(lane, site)
    if (refusal !== null) return refusal
    const provesNothing = messages.some(skipsHandler)
    lane.waitingBytes += bytes
    return (verdict, storedBytes = bytes) => {
      lane.waitingBytes -= bytes
      if (verdict.kind === 'not-stored') return
      if (verdict.kind === 'accepted' && !provesNothing) this.#known.set(account, 0)
      else this.#charge(lane, site, storedBytes + verdict.answerBytes, verdict.seq)
    }
  }

  #checkSize(bytes: number): BudgetRefusal | null {
    const most = Math.floor(this.#options.bytesPerDay / REFUSAL_LIMITS.addressWeight)
    if (bytes <= most || !this.#options.refusesHuge()) return null
    const reason = `until the program has accepted a request of this user at this node, a request may have at most ${most} bytes: send a smaller one first, or upload a file`
    return { code: 'too_large', reason }
  }

  #checkRoom(lane: Lane, site: string): BudgetRefusal | null {
    const nowMs = this.#now()
    const capacity = this.#options.bytesPerDay / 2
    const own = lane.bySite.get(site)?.at(nowMs) ?? 0
    const load = REFUSAL_LIMITS.addressWeight * own + lane.all.at(nowMs)
    if (load + lane.waitingBytes < capacity) return null
    if (load < capacity)
      return { code: 'busy', reason: 'too many requests of new users wait at this node: try again in a second' }
    const seconds = Math.floor((DAY_MS / 1000) * Math.log(load / capacity)) + 1
    const whose = own > 0 ? 'from this address' : 'of new users'
    const reason = `the program has refused too many requests ${whose} (pubmaxrefused): try again in ${seconds} s, or at another node`
    return { code: 'too_many', reason, retryAfterMs: 1000 * seconds }
  }

  #charge(lane: Lane, site: string, bytes: number, seq: number | undefined): void {
    const sharesLedger = seq !== undefined && seq === this.#lastChargedSeq
    const total = bytes + (sharesLedger ? 0 : REFUSAL_LIMITS.bytesOfLedgers)
    const nowMs = this.#now()
    this.#lastChargedSeq = seq
    lane.all.add(nowMs, total)
    lane.bySite.touch(site, () => new FadingBytes()).add(nowMs, total)
  }
}
