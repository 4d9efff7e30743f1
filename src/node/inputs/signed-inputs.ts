import { BoundedMap } from '../../base/collections/index.js'
import { CodecError, decodeInputContainer, isForged, LIMITS } from '../../codec/index.js'
import { advanceNonces, isStale, type NonceWindow } from '../../consensus/nonces.js'
import { blake3Hex } from '../../crypto/index.js'
import type { Hash, Input, Ledger, PublicKey } from '../../model/index.js'
import { isSigned } from '../../model/inputs/index.js'
import type { InputSource, PendingInputs } from '../../users/index.js'

const UNREPORTED_MAX = 4096

/** HotPocket's clients pass these reasons on to their users. All but the last two are HotPocket's own. */
export type RejectionReason =
  | 'bad_msg_format'
  | 'max_ledger_offset_exceeded'
  | 'max_ledger_expired'
  | 'round_inputs_overflow'
  | 'nonce_expired'
  | 'already_submitted'
  | 'bad_sig'
  | 'validators_not_updated'
  | 'node_stopping'

export type InputStatus =
  { status: 'accepted'; seq: number; hash: Hash } | { status: 'rejected'; reason: RejectionReason }

/** The contract's own limits. Zero leaves only the network's. */
export interface SubmitLimits {
  /** How far beyond the last ledger an input may be valid. */
  maxOffset: number
  /** Input bytes of one user that may wait for a ledger. */
  userBytes: number
}

export interface ChainAtStart extends NonceWindow {
  /** A damaged ledger may hold an input that expires before this seq. Only a lone validator has nobody to catch that. */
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

/** Checks and queues the signed inputs of this node's users, and reports once what became of each. */
export class SignedInputs {
  readonly #pending: PendingInputs
  readonly #onQueued: () => void
  readonly #knownFrom: number
  readonly #waiting = new Map<PublicKey, Waiting>()
  /** Inputs that reached a ledger through other nodes. A client of several nodes expects each to accept its input once. */
  readonly #unreported = new BoundedMap<Hash, InputStatus>(UNREPORTED_MAX)
  readonly #isSupported: () => boolean
  #window: NonceWindow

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
  }

  /** Keeps `container` and `signature` without a copy. @returns false when the input was rejected at once */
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
      submission === null ? 'bad_msg_format' : (this.#findReason(submission, limits) ?? this.#queue(source, submission))
    if (reason !== null) onStatus({ status: 'rejected', reason })
    return reason === null
  }

  /** Call this after the ledger's inputs, and those that a new config forbids, have left `PendingInputs`. */
  ledgerClosed({ header: { seq }, hash, inputs }: Ledger): void {
    this.#window = { seq, nonces: advanceNonces(this.#window.nonces, seq, inputs) }
    const accepted: InputStatus = { status: 'accepted', seq, hash }
    for (const { id } of inputs.filter(isSigned)) this.#unreported.set(id, accepted)
    if (this.#waiting.size === 0) return
    const taken = new Set(inputs.map(({ id }) => id))
    for (const waiting of this.#waiting.values()) {
      for (const submission of waiting.byNonce.values()) {
        const reason = this.#findLateReason(submission)
        if (taken.has(submission.id)) this.#settle(waiting, submission, accepted)
        else if (reason !== null) this.#settle(waiting, submission, { status: 'rejected', reason })
      }
    }
  }

  /** Reports the inputs that a stop has taken out of `PendingInputs`. */
  rejectDropped(): void {
    for (const waiting of this.#waiting.values()) {
      for (const submission of waiting.byNonce.values()) {
        if (!this.#pending.has(submission.id))
          this.#settle(waiting, submission, { status: 'rejected', reason: 'node_stopping' })
      }
    }
  }

  /** The order of the checks is part of the protocol. The costly one comes last. */
  #findReason(submission: Submission, { maxOffset, userBytes }: SubmitLimits): RejectionReason | null {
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

  #findLateReason(submission: Submission): RejectionReason | null {
    if (submission.signed.maxSeq <= this.#window.seq) return 'max_ledger_expired'
    if (isStale(this.#window, submission)) return 'nonce_expired'
    return this.#pending.has(submission.id) ? null : 'round_inputs_overflow'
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

  #settle(waiting: Waiting, { user, id, signed, bytes, onStatus }: Submission, status: InputStatus): void {
    this.#pending.drop(id)
    this.#unreported.delete(id)
    waiting.byNonce.delete(signed.nonce)
    waiting.bytes -= bytes
    if (waiting.byNonce.size === 0) this.#waiting.delete(user)
    onStatus(status)
  }
}

function open(content: Uint8Array, signature: Uint8Array): Omit<Submission, 'user' | 'onStatus'> | null {
  try {
    const { input, nonce, maxSeq } = decodeInputContainer(content)
    return {
      kind: 'signed',
      id: blake3Hex(signature),
      content,
      signed: { signature, nonce, maxSeq },
      bytes: input.length
    }
  } catch (error) {
    if (error instanceof CodecError) return null
    throw error
  }
}
