/**
 * Implements `client.send`, which sends an input without waiting for an answer, and returns its ordinal: its number on
 * the connection, by which the node's notices name it. An input takes one of three paths:
 * - Usually it is written to the socket immediately, unsigned.
 * - If earlier requests are pending, it waits behind them in the outbox. A ledger runs a user's unsigned inputs before
 *   the signed ones, so it would otherwise overtake them.
 * - If the network accepts only signed inputs, or the node is untrusted, it becomes a raw signed request. The client learns the former just after the
 *   handshake, so inputs sent before then are kept, and sent again with a signature.
 *
 * A waiting input may end up with another ordinal than `send` has returned. `rename` translates the node's notices back
 * to the ordinals and ids that the caller knows.
 */
import { messageOf } from '../../base/util/thrown.ts'
import type { CallLine } from '../calls/line.ts'
import type { ClientEmitter } from '../client-events.ts'
import { HotPocketClientError } from '../errors.ts'
import { copyMessage } from '../frames.ts'
import type { OpenConnection } from '../handshake.ts'
import type { Notice } from '../messages.ts'
import type { Settings } from '../options.ts'
import { hashInput } from '../requests.ts'
import type { Ending } from '../waiting.ts'
import { OPEN } from '../web-socket.ts'
import type { Executed } from './batch.ts'
import type { Outbox } from './outbox.ts'
import { NOT_TAKEN, RawOutputs } from './raw-inputs.ts'
import { lifeOf, rawResultOf } from './request.ts'
import type { Outgoing } from './request-queue.ts'
import { Terms } from './terms.ts'

/** A node of the prototype never announces whether it needs signatures, so only the first inputs of a connection are kept. */
const EARLY = { inputs: 1024, bytes: 1024 * 1024 }

export interface SendsOptions extends Pick<Settings, 'sign' | 'keepOrder' | 'maxUnsentBytes'> {
  user: string
  emitter: ClientEmitter
  outbox(): Outbox
  connection(): OpenConnection | null
}

/** Sends the inputs of `send`, and assigns the ordinals of all unsigned inputs. */
export class Sends {
  private readonly line: CallLine
  private readonly options: SendsOptions
  /** How many numbers this connection has used up, and how many more are promised to inputs that wait. */
  #used = 0
  #waiting = 0
  /** The node's number or id of an input, and the one that follows from what `send` returned, where they differ. */
  readonly #renamed = new Map<number | string, number | string>()
  /** What was sent unsigned before the node had said its terms, by its number on this connection. */
  #early: Uint8Array[] = []
  #earlyBytes = 0
  /** So many first inputs of this connection were sent again with a signature. */
  #repeated = 0
  readonly #signedOutputs = new RawOutputs((output) => this.options.emitter.emitOutput(output))

  /** It must follow the line before the outbox does, so that repeated inputs keep their place. */
  constructor(line: CallLine, options: SendsOptions) {
    this.line = line
    this.options = options
    line.follow({ up: () => this.#repeatEarly(), ended: () => this.reset() })
  }

  /** Returns the input's number. */
  send(input: string | Uint8Array): number {
    const { sign, keepOrder, outbox } = this.options
    this.checkSocket()
    if (sign === false) return this.write(input)
    if (this.#needsSignature) {
      void this.#post({ payload: copyMessage(input) }, this.#used + this.#waiting)
      return this.#used++ + this.#waiting
    }
    if (this.#waiting > 0 || (keepOrder && outbox().isBusy)) return this.#hold(input)
    if (this.line.calls === null && this.#used === this.#early.length && this.#used < EARLY.inputs) {
      this.#earlyBytes += input.length
      if (this.#earlyBytes <= EARLY.bytes) this.#early.push(copyMessage(input))
    }
    return this.write(input)
  }

  /** Throws unless the connection can take an input. */
  checkSocket(): void {
    const socket = this.options.connection()?.socket
    if (socket === undefined || socket.readyState !== OPEN) {
      throw new HotPocketClientError('not_connected', 'not connected to a node: wait for the event "open"')
    }
    if (socket.bufferedAmount > this.options.maxUnsentBytes) {
      throw new HotPocketClientError('too_much_unsent', `${socket.bufferedAmount} bytes wait to be sent: slow down`)
    }
  }

  /** Hands an unsigned input to the connection immediately. Returns the number that the node gives it. */
  write(input: string | Uint8Array): number {
    const { socket, calls } = this.#connection
    socket.send(input as string | Uint8Array<ArrayBuffer>)
    // UTF-8 needs at most three bytes for a unit of a string. Callers without types may pass an ArrayBuffer or a Blob.
    calls.sent.add(typeof input === 'string' ? 3 * input.length : (input.byteLength ?? new Blob([input as never]).size))
    return this.#used++
  }

  /** True if the notice refuses the unsigned form of an input that is now on its way with a signature. */
  isOutdated({ notice, input }: Notice): boolean {
    return notice === 'input_refused' && input !== undefined && input < this.#repeated
  }

  /** The notice with the numbers and ids that the caller of `send` knows. */
  rename(notice: Notice): Notice {
    if (this.#renamed.size === 0) return notice
    const own = <Name extends number | string>(name: Name) => (this.#renamed.get(name) ?? name) as Name
    const { input, id, ids } = notice
    return {
      ...notice,
      ...(input === undefined ? {} : { input: own(input) }),
      ...(id === undefined ? {} : { id: own(id) }),
      ...(Array.isArray(ids) ? { ids: ids.map(own) } : {})
    }
  }

  /** A new connection numbers its inputs from 0 again. Inputs that still wait were never sent, and go out on it. */
  reset(): void {
    this.#used = 0
    this.#early = []
    this.#earlyBytes = 0
    this.#repeated = 0
    this.#renamed.clear()
  }

  /** Callers have made sure that there is one. */
  get #connection(): OpenConnection {
    return this.options.connection() as OpenConnection
  }

  get #needsSignature(): boolean {
    // Only a receipt can prove the input's output.
    if (this.options.connection()?.calls.isUntrusted) return true
    const terms = this.line.calls && Terms.of(this.line.calls)
    return terms?.signedOnly === true
  }

  #hold(input: string | Uint8Array): number {
    const { user, outbox } = this.options
    outbox().checkRoom()
    const payload = copyMessage(input)
    const promised = { challenge: this.#connection.challenge, ordinal: this.#used + this.#waiting++ }
    let isWritten = false
    const sendUnsigned = async (): Promise<Executed> => {
      isWritten = true
      this.#waiting--
      const ordinal = this.write(typeof input === 'string' ? input : payload)
      const { challenge } = this.#connection
      // An input before it was dropped and has left its number, or the connection is another one.
      if (ordinal !== promised.ordinal || challenge !== promised.challenge) {
        const idOf = (place: typeof promised) => hashInput({ user, content: payload, ...place })
        this.#renamed.set(idOf({ challenge, ordinal }), idOf(promised))
        if (challenge === promised.challenge) this.#renamed.set(ordinal, promised.ordinal)
      }
      return { answer: null }
    }
    void this.#post({ payload, sendUnsigned }, promised.ordinal).then(() => {
      if (isWritten) return
      this.#waiting--
      if (this.#needsSignature) this.#used++
    })
    return promised.ordinal
  }

  #repeatEarly(): void {
    const early = this.#early.splice(0)
    if (!this.#needsSignature || early.length === 0) return
    this.#repeated = early.length
    for (const [ordinal, payload] of [...early.entries()].reverse()) {
      void this.#post({ payload, goesFirst: true }, ordinal)
    }
  }

  async #post(input: Pick<Outgoing, 'payload' | 'sendUnsigned' | 'goesFirst'>, ordinal: number): Promise<void> {
    const { emitter, outbox } = this.options
    const mayWait = input.sendUnsigned !== undefined
    const add = (ending: Ending) =>
      outbox().add({ ...input, isRaw: true, wantsReceipt: false, lifeMs: lifeOf({}, input.payload) }, ending)
    try {
      // The requests before it have their own timeouts.
      const executed = await this.line.withDeadline(mayWait ? { timeoutMs: Number.POSITIVE_INFINITY } : {}, add)
      if (executed.seq !== undefined) this.#signedOutputs.take(rawResultOf(executed, {}))
    } catch (thrown) {
      const error = thrown as HotPocketClientError
      if (NOT_TAKEN.has(error.code) || (mayWait && error.code === 'aborted'))
        emitter.emitNotice({ notice: 'input_refused', input: ordinal, reason: messageOf(error) })
      else if (error.code !== 'aborted') emitter.emit('error', error)
    }
  }
}
