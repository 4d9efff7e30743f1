/**
 * Admits the signed inputs of HotPocket 0.6 clients, which connect on `hpport`. The newer signed requests go through
 * `batch-intake.ts` instead.
 *
 * Such an input has a nonce, which must rise for each user, and the number of the last ledger that may include it. This
 * file checks both against the recent ledgers and queues the input. It reports one status for it, in HotPocket's terms:
 * `accepted` when a ledger includes it, or `rejected` with a reason.
 */

import { decodeInputContainer, isForged, LIMITS, unlessMalformed } from '../../../base/codec/index.ts'
import { blake3Hex } from '../../../base/crypto/index.ts'
import type { Hash, Input, Ledger, PublicKey } from '../../../base/model/index.ts'
import { isSigned } from '../../../base/model/inputs/index.ts'
import { BoundedMap } from '../../../base/util/collections/index.ts'
import { advanceNonces, isStale, type NonceWindow } from '../../../consensus/nonces.ts'
import type { InputStatus, RejectionReason, SubmitLimits } from '../../api/data.ts'
import type { InputOutcome } from '../../mempool/input-outcomes.ts'
import type { PendingInputs } from '../../mempool/pending-inputs.ts'
import type { InputSource } from '../../mempool/types.ts'

const UNREPORTED_MAX = 4096

export interface ChainAtStart extends NonceWindow {
  /**
   * Inputs that expire before this seq are rejected, because a damaged ledger may hold them. It is set only for a lone
   * validator, where no other node would notice the repeat.
   */
  knownFrom?: number
}

interface Submission extends Input<'signed'> {
  /** The size of the message inside the container. */
  bytes: number
  onStatus: (status: InputStatus) => void
}

/** A user's waiting inputs. `PendingInputs` bounds them, because each is queued there too. */
interface Waiting {
  byNonce: Map<bigint, Submission>
  bytes: number
}

export class SignedInputs {
  readonly #pending: PendingInputs
  readonly #onQueued: () => void
  readonly #knownFrom: number
  readonly #waiting = new Map<PublicKey, Waiting>()
  /** Inputs that reached a ledger through other nodes. A client of several nodes expects each to accept its input once. */
  readonly #unreported = new BoundedMap<Hash, InputStatus>(UNREPORTED_MAX)
  readonly #isSupported: () => boolean
  #window: NonceWindow
  /** The hash of the last ledger. It is only read after a ledger has closed and set it. */
  #hash: Hash = ''

  /** @param isSupported whether the wire version in force has signed inputs */
  constructor(
    pending: PendingInputs,
    { seq, nonces, knownFrom = 0 }: ChainAtStart,
    onQueued: () => void,
    isSupported = () => true
  ) {
    this.#isSupported = isSupported
    this.#pending = pending
    this.#window = { seq, nonces }
    this.#knownFrom = knownFrom
    this.#onQueued = onQueued
    pending.watchers.add('signed', {
      findOutcome: (input) => this.#findOutcome(input),
      onOutcome: (input, outcome) => this.#settle(input, outcome)
    })
  }

  /** Keeps `container` and `signature` without a copy. @returns false when the input was rejected immediately */
  submit(
    source: InputSource,
    container: Uint8Array,
    signature: Uint8Array,
    limits: SubmitLimits,
    onStatus: (status: InputStatus) => void
  ): boolean {
    const opened = open(container, signature)
    const submission = opened && { ...opened, user: source.user, onStatus }
    const known = submission && this.#unreported.get(submission.id)
    if (submission && known && !isForged(submission)) {
      this.#unreported.delete(submission.id)
      onStatus(known)
      return true
    }
    const reason =
      submission === null
        ? 'bad_msg_format'
        : (this.#checkSubmission(submission, limits) ?? this.#queue(source, submission))
    if (reason !== null) onStatus({ status: 'rejected', reason })
    return reason === null
  }

  /** Call this before `PendingInputs` hears of the ledger. */
  ledgerClosed({ header: { seq }, hash, inputs }: Ledger): void {
    this.#hash = hash
    this.#window = { seq, nonces: advanceNonces(this.#window.nonces, seq, inputs) }
    const accepted: InputStatus = { status: 'accepted', seq, hash }
    for (const { id } of inputs.filter(isSigned)) this.#unreported.set(id, accepted)
  }

  /** The order of the checks is part of the protocol. The costly one comes last. */
  #checkSubmission(submission: Submission, { maxOffset, userBytes }: SubmitLimits): RejectionReason | null {
    const { user, id, signed, bytes } = submission
    const { seq, nonces } = this.#window
    const waiting = this.#waiting.get(user)
    const offset = Math.min(maxOffset || LIMITS.forwardLedgers, LIMITS.forwardLedgers)
    if (!this.#isSupported()) return 'validators_not_updated'
    if (signed.maxSeq > seq + offset) return 'max_ledger_offset_exceeded'
    if (signed.maxSeq <= seq || signed.maxSeq < this.#knownFrom) return 'max_ledger_expired'
    if (userBytes > 0 && (waiting?.bytes ?? 0) + bytes > userBytes) return 'round_inputs_overflow'
    const earlier = isStale(this.#window, submission) ? nonces.get(user) : waiting?.byNonce.get(signed.nonce)
    if (earlier !== undefined) return earlier.id === id ? 'already_submitted' : 'nonce_expired'
    return isForged(submission) ? 'bad_sig' : null
  }

  #findOutcome(input: Input<'signed'>): InputOutcome | null {
    if (input.signed.maxSeq <= this.#window.seq) return { status: 'expired', cause: 'life' }
    return isStale(this.#window, input) ? { status: 'expired', cause: 'nonce' } : null
  }

  #queue(source: InputSource, submission: Submission): RejectionReason | null {
    const { user, id, content, signed, bytes } = submission
    if (this.#pending.isClosed) return 'node_stopping'
    if (!this.#pending.add(source, content, { kind: 'signed', id, signed }).taken) return 'round_inputs_overflow'
    const waiting = this.#waiting.get(user) ?? { byNonce: new Map(), bytes: 0 }
    waiting.byNonce.set(signed.nonce, submission)
    waiting.bytes += bytes
    this.#waiting.set(user, waiting)
    this.#onQueued()
    return null
  }

  #settle({ user, id, signed }: Input<'signed'>, outcome: InputOutcome): void {
    const waiting = this.#waiting.get(user)
    const submission = waiting?.byNonce.get(signed.nonce)
    if (waiting === undefined || submission === undefined) return
    this.#unreported.delete(id)
    waiting.byNonce.delete(signed.nonce)
    waiting.bytes -= submission.bytes
    if (waiting.byNonce.size === 0) this.#waiting.delete(user)
    submission.onStatus(this.#statusOf(outcome))
  }

  #statusOf(outcome: InputOutcome): InputStatus {
    switch (outcome.status) {
      case 'taken':
        return { status: 'accepted', seq: this.#window.seq, hash: this.#hash }
      case 'expired':
        return { status: 'rejected', reason: outcome.cause === 'life' ? 'max_ledger_expired' : 'nonce_expired' }
      case 'dropped':
        return { status: 'rejected', reason: outcome.cause === 'stopping' ? 'node_stopping' : 'round_inputs_overflow' }
    }
  }
}

function open(content: Uint8Array, signature: Uint8Array): Omit<Submission, 'user' | 'onStatus'> | null {
  const container = unlessMalformed(() => decodeInputContainer(content))
  if (container === undefined) return null
  const { input, nonce, maxSeq } = container
  return {
    kind: 'signed',
    id: blake3Hex(signature),
    content,
    signed: { signature, nonce, maxSeq },
    bytes: input.length
  }
}
